/* duties_disk.c - the member loop's decisions about full and hung disks.
 *
 *     AMPLE ◄──► LOW: hands leadership over ◄──► FULL: takes SPACE_LAST_BYTES more, then stalls
 *
 * Followers report their state with each answer to a heartbeat. The leader raises the NOSPACE alarm
 * only when the members with room are no quorum, and clears it when they are one again. To raft, a
 * stalled follower looks like one whose appends get lost.
 */
#include <inttypes.h>

#include "base/assert.h"
#include "raft/member/internal.h"

#define ENTRY_EXTRA_BYTES 256 /* a generous figure for an entry's framing in the log */

static uint64_t own_troubles(const struct member *m)
{
    return (m->disk.level != SPACE_AMPLE ? DISK_SHORT : 0u) |
           (m->disk.hung_since_ms != 0 ? DISK_HUNG : 0u);
}

/* --- the other members --- */

static const struct disk_report *recent_report(const struct member *m, uint64_t id)
{
    for (size_t i = 0; i < ARRAY_LEN(m->disk.reports); i++) {
        const struct disk_report *r = &m->disk.reports[i];
        if (r->id == id) {
            return m->now_ms <= r->at_ms + m->cfg.election_ms ? r : NULL;
        }
    }
    return NULL;
}

/* A new sender takes the place of the oldest report. */
static void note_report(struct member *m, const struct raft_message *message)
{
    struct disk_report *place = &m->disk.reports[0];
    for (size_t i = 1; i < ARRAY_LEN(m->disk.reports) && place->id != message->from; i++) {
        struct disk_report *r = &m->disk.reports[i];
        if (r->id == message->from || r->at_ms < place->at_ms) {
            place = r;
        }
    }
    uint64_t troubles = message->vote & (DISK_SHORT | DISK_HUNG);
    *place = (struct disk_report){message->from, m->now_ms, troubles};
}

static struct space_census take_census(const struct member *m)
{
    const struct raft_ids *voters = &raft_conf(m->raft)->voters;
    const struct disk_report own = {.troubles = own_troubles(m)};
    struct space_census c = {.n_voters = voters->n,
                             .complete = m->now_ms > m->elected_ms + m->cfg.election_ms};
    for (size_t i = 0; i < voters->n; i++) {
        uint64_t id = voters->id[i];
        const struct disk_report *r = id == m->cfg.member_id ? &own : recent_report(m, id);
        c.n_short += r != NULL && (r->troubles & DISK_SHORT) != 0;
        c.n_ample += r != NULL && (r->troubles & DISK_SHORT) == 0;
    }
    return c;
}

/* The voter with a sound disk and the longest log; RAFT_NONE: there is none. */
static uint64_t choose_successor(const struct member *m)
{
    struct raft_peer peers[RAFT_MEMBERS_MAX];
    size_t n = raft_peers(m->raft, peers, ARRAY_LEN(peers));
    const struct raft_peer *best = NULL;
    for (const struct raft_peer *p = peers; p < peers + n; p++) {
        const struct disk_report *r = recent_report(m, p->id);
        if (r != NULL && r->troubles == 0 && !p->is_learner && p->state == RAFT_REPLICATE &&
            (best == NULL || p->match > best->match)) {
            best = p;
        }
    }
    return best != NULL ? best->id : RAFT_NONE;
}

/* --- a leader's duties --- */

static bool alarm_is_raised(const struct member *m)
{
    if (!engine_alarm_active(m->engine, ETCDSERVERPB__ALARM_TYPE__NOSPACE)) {
        return false;
    }
    struct alarm alarms[ENGINE_ALARMS_MAX];
    size_t n = engine_alarms(m->engine, alarms, ARRAY_LEN(alarms));
    for (size_t i = 0; i < n; i++) {
        if (alarms[i].member_id == SPACE_ALARM_ID &&
            alarms[i].type == ETCDSERVERPB__ALARM_TYPE__NOSPACE) {
            return true;
        }
    }
    return false;
}

static void on_alarm_answered(struct member_op *op)
{
    struct member *m = duty_member(op);
    m->disk.alarm_proposed = false;
    m->disk.alarm_at_ms = m->now_ms + MEMBER_DUTY_RETRY_MS;
    duty_forget(op);
}

static void mind_alarm(struct member *m)
{
    if (m->disk.alarm_proposed || m->now_ms < m->disk.alarm_at_ms) {
        return;
    }
    const struct space_census census = take_census(m);
    bool raised = m->disk.read_only;
    if (space_alarm(&census, raised) == raised) {
        return;
    }
    Etcdserverpb__AlarmRequest alarm = ETCDSERVERPB__ALARM_REQUEST__INIT;
    alarm.action = raised ? ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__DEACTIVATE
                          : ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    alarm.memberid = SPACE_ALARM_ID;
    alarm.alarm = ETCDSERVERPB__ALARM_TYPE__NOSPACE;
    Etcdserverpb__InternalRaftRequest request = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    request.alarm = &alarm;
    m->disk.alarm_proposed = true;
    duty_propose(m, &request, on_alarm_answered);
}

static void hand_over(struct member *m)
{
    struct member_disk *d = &m->disk;
    if (own_troubles(m) == 0 || m->now_ms < d->hand_over_at_ms) {
        return;
    }
    uint64_t successor = choose_successor(m);
    if (successor == RAFT_NONE) {
        return;
    }
    d->hand_over_at_ms = m->now_ms + (uint64_t)DISK_HAND_OVER_ELECTIONS * m->cfg.election_ms;
    bool hung = d->hung_since_ms != 0;
    repair_step(m->cfg.repairs, hung ? REPAIR_DISK : REPAIR_SPACE, "hand-over",
                "the disk %s; leadership goes to %" PRIx64, hung ? "hangs" : "is nearly full",
                successor);
    raft_transfer_leader(m->raft, successor);
}

/* --- this member's disk --- */

static void report_space(const struct member *m, int64_t disk_bytes)
{
    struct repairs *r = m->cfg.repairs;
    if (m->disk.level == SPACE_FULL) {
        repair_step(r, REPAIR_SPACE, "full", "the disk is full and the reserve is used up");
    } else if (m->disk.read_only) {
        repair_step(r, REPAIR_SPACE, "read-only",
                    "too few members have disk space; only reads, deletes and compactions work");
    } else if (m->disk.level == SPACE_LOW) {
        repair_step(r, REPAIR_SPACE, "low", "the disk has %" PRId64 " MiB left, reserve included",
                    disk_bytes / SPACE_MIB);
    } else {
        repair_done(r, REPAIR_SPACE, "there is enough disk space again");
    }
}

static void mind_space(struct member *m)
{
    struct member_disk *d = &m->disk;
    bool measured = atomic_load(&d->measured);
    const struct space s = {.disk_bytes = atomic_load(&d->disk_bytes),
                            .reusable_bytes = atomic_load(&d->reusable_bytes),
                            .pending_bytes = (int64_t)engine_pending_bytes(m->engine)};
    enum space_level level = measured ? space_level(&s, d->level) : SPACE_AMPLE;
    bool read_only = alarm_is_raised(m);
    if (level == d->level && read_only == d->read_only) {
        return;
    }
    d->level = level;
    d->read_only = read_only;
    if (level != SPACE_FULL) {
        d->taken_bytes = 0;
        atomic_store(&d->stalled, false);
    }
    report_space(m, s.disk_bytes);
}

static void mind_hang(struct member *m)
{
    struct member_disk *d = &m->disk;
    uint64_t commit_ms = atomic_load(&d->commit_since_ms);
    uint64_t limit_ms = (uint64_t)DISK_COMMIT_HANG_ELECTIONS * m->cfg.election_ms;
    bool log_hangs = follow_disk_hangs(m);
    if (!log_hangs && (commit_ms == 0 || m->now_ms < commit_ms + limit_ms)) {
        if (d->hung_since_ms != 0) {
            repair_done(m->cfg.repairs, REPAIR_DISK, "the disk answers again");
        }
        d->hung_since_ms = 0;
        d->hang_reported = false;
    } else if (d->hung_since_ms == 0) {
        d->hung_since_ms = m->now_ms;
    } else if (!d->hang_reported && m->now_ms >= d->hung_since_ms + DISK_HANG_REPORT_MS) {
        d->hang_reported = true;
        repair_step(m->cfg.repairs, REPAIR_DISK, "hung", "a write to the %s does not return",
                    log_hangs ? "log" : "store");
    }
}

/* Whether the log may take one more entry. */
static bool take_room(struct member_disk *d, const struct buf *data)
{
    if (d->level != SPACE_FULL) {
        return true;
    }
    if (d->taken_bytes >= SPACE_LAST_BYTES) {
        return false;
    }
    d->taken_bytes += ENTRY_EXTRA_BYTES + (data != NULL ? (int64_t)data->len : 0);
    return true;
}

/* The requests that the alarm refuses when they are applied. They need not fill the log first. */
static bool grows_store(const struct buf *data)
{
    Etcdserverpb__InternalRaftRequest *r =
        etcdserverpb__internal_raft_request__unpack(NULL, data->len, data->data);
    bool grows = r != NULL && (r->put != NULL || r->lease_grant != NULL ||
                               (r->txn != NULL && engine_txn_cost(r->txn) > 0));
    etcdserverpb__internal_raft_request__free_unpacked(r, NULL);
    return grows;
}

/* --- public --- */

void disk_turn(struct member *m)
{
    mind_space(m);
    if (m->cfg.self_heal) {
        mind_hang(m);
    }
    if (atomic_load_explicit(&m->is_leader, memory_order_relaxed)) {
        mind_alarm(m);
        hand_over(m);
    }
}

enum err disk_admit(struct member *m, const struct member_op *op)
{
    if (op->kind == MEMBER_READ_INDEX && atomic_load(&m->disk.stalled)) {
        return ERR_NO_LEADER; /* clients then try another member */
    }
    if (op->kind != MEMBER_PROPOSE) {
        return OK;
    }
    bool read_only = m->disk.read_only || m->disk.level == SPACE_FULL;
    bool refused = (read_only && grows_store(op->data)) || !take_room(&m->disk, op->data);
    return refused ? ERR_NO_SPACE : OK;
}

bool disk_receive(struct member *m, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_HEARTBEAT_RESP) {
        note_report(m, message);
    }
    bool append = message->type == RAFT_MSG_APP;
    if (m->disk.level != SPACE_FULL || !(append || message->type == RAFT_MSG_PROP)) {
        return true;
    }
    bool fits = true;
    for (size_t i = 0; i < message->n_entries && fits; i++) {
        fits = take_room(&m->disk, message->entries[i].data);
    }
    if (!fits && append && !atomic_exchange(&m->disk.stalled, true)) {
        repair_step(m->cfg.repairs, REPAIR_SPACE, "stalled",
                    "the disk is full; this member follows the leader again when there is room");
    }
    return fits;
}

void disk_stamp(const struct member *m, struct raft_message *message)
{
    if (message->type == RAFT_MSG_HEARTBEAT_RESP) {
        message->vote |= own_troubles(m);
    }
}

bool disk_is_troubled(const struct member *m, uint64_t id)
{
    const struct disk_report *r = recent_report(m, id);
    return r != NULL && r->troubles != 0;
}
