/* duties_lease.c - what a leader does for leases: letting them expire, and writing down what is left of long ones. */
#include "raft/member/internal.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/lease.h"
#include "raft/member/stuck_leases.h"

#define LEASE_CHECKPOINT_MS 300000u /* how often remaining times are written down, as in etcd */
#define LEASE_CHECKPOINTS_MAX THRESHOLD(1000u, 3u) /* in one entry, as in etcd */

/* A full batch of revocations was applied, so more leases may be due. */
static void on_batch_revoked(struct member_op *op)
{
    if (op->err == OK) {
        RARE("leases expire in several batches");
        duty_member(op)->lease_scan_at_ms = 0;
    }
    duty_forget(op);
}

static void report_stuck_leases(struct member *m)
{
    int64_t id = 0;
    gauge_set(m->stuck_leases, (double)lease_count_stuck(engine_leases(m->engine), &id));
    atomic_store_explicit(&m->stuck_lease, id, memory_order_relaxed);
}

int64_t member_stuck_lease(const struct member *m)
{
    return atomic_load_explicit(&m->stuck_lease, memory_order_relaxed);
}

static void expire_leases(struct member *m)
{
    int64_t ids[MEMBER_LEASE_REVOKE_MAX];
    /* Deadlines were rounded down to the millisecond. */
    size_t n = lease_expired(engine_leases(m->engine), m->now_ms - 1, m->request_timeout_ms, ids, ARRAY_LEN(ids));
    int64_t weighed_bytes = m->weighed_bytes;
    for (size_t i = 0; i < n; i++) {
        int64_t bytes = 0;
        bool fits = room_admit_expiry(m, ids[i], &bytes);
        lease_set_stuck(engine_leases(m->engine), ids[i], !fits);
        if (!fits) {
            continue; /* it is reported again after a request timeout */
        }
        m->weighed_bytes += bytes;
        counter_add(m->lease_expired, 1);
        Etcdserverpb__LeaseRevokeRequest revoke = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
        revoke.id = ids[i];
        Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
        r.lease_revoke = &revoke;
        duty_propose(m, &r, i + 1 == ARRAY_LEN(ids) ? on_batch_revoked : duty_forget);
    }
    m->weighed_bytes = weighed_bytes;
    report_stuck_leases(m);
}

/* Remaining times are written down now and then, so that a new leader does not give every lease its whole time again. */
struct checkpointing {
    struct member *member;
    size_t n;
    Etcdserverpb__LeaseCheckpoint items[LEASE_CHECKPOINTS_MAX];
    Etcdserverpb__LeaseCheckpoint *list[LEASE_CHECKPOINTS_MAX];
};

static void propose_checkpoints(struct member *m, Etcdserverpb__LeaseCheckpoint **list, size_t n)
{
    Etcdserverpb__LeaseCheckpointRequest request = ETCDSERVERPB__LEASE_CHECKPOINT_REQUEST__INIT;
    request.n_checkpoints = n;
    request.checkpoints = list;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.lease_checkpoint = &request;
    if (n > 0) {
        duty_propose(m, &r, duty_forget);
    }
}

static void add_checkpoint(struct checkpointing *c, int64_t id, int64_t remaining_s)
{
    Etcdserverpb__LeaseCheckpoint *item = &c->items[c->n];
    etcdserverpb__lease_checkpoint__init(item);
    item->id = id;
    item->remaining_ttl = remaining_s;
    c->list[c->n++] = item;
    if (c->n == LEASE_CHECKPOINTS_MAX) {
        RARE("checkpoints of leases take several entries");
        propose_checkpoints(c->member, c->list, c->n);
        c->n = 0;
    }
}

static void checkpoint_one(void *arg, int64_t id)
{
    struct checkpointing *c = arg;
    struct lease_info info;
    if (lease_lookup(engine_leases(c->member->engine), id, c->member->now_ms, &info) == OK && info.remaining_s > LEASE_CHECKPOINT_MIN_S &&
        info.ttl_s > LEASE_CHECKPOINT_MIN_S) {
        add_checkpoint(c, id, info.remaining_s + 1); /* it was rounded down */
    }
}

/* By default etcd never clears a checkpoint, and renews a lease only for that time. Below version 3.6 a
 * restart forgets checkpoints, so that member would not clear those that the others remember. */
static bool may_checkpoint(const struct member *m)
{
    struct raft_peer peers[RAFT_MEMBERS_MAX];
    size_t n = raft_peers(m->raft, peers, ARRAY_LEN(peers));
    for (size_t i = 0; i < n; i++) {
        if (flight_support(m, peers[i].id) != PEER_PROPOSALS_RESENT) {
            return false;
        }
    }
    return lease_checkpoints_are_stored(m->engine);
}

static void checkpoint_leases(struct member *m)
{
    struct checkpointing *c = xcalloc(1, sizeof(*c));
    c->member = m;
    lease_each(engine_leases(m->engine), NULL, checkpoint_one, c);
    propose_checkpoints(m, c->list, c->n);
    free(c);
}

void duties_clear_checkpoint(struct member *m, int64_t id)
{
    Etcdserverpb__LeaseCheckpoint item = ETCDSERVERPB__LEASE_CHECKPOINT__INIT;
    item.id = id;
    propose_checkpoints(m, (Etcdserverpb__LeaseCheckpoint *[]){&item}, 1);
}

void duties_answer_lease_waits(struct member *m)
{
    const struct lease_table *leases = engine_leases(m->engine);
    struct member_op *next;
    for (struct member_op *op = m->lease_waits.first; op != NULL; op = next) {
        next = op->list_next;
        if (!lease_exists(leases, op->lease_id) || lease_is_stuck(leases, op->lease_id)) {
            op_list_remove(&m->lease_waits, op);
            member_complete(m, op, ERR_LEASE_NOT_FOUND);
        }
    }
}

void duties_lease_role(struct member *m, bool is_leader)
{
    if (!is_leader && m->promoted) {
        m->promoted = false;
        lease_demote(engine_leases(m->engine));
        report_stuck_leases(m);
        member_complete_list(m, &m->renewals, ERR_NOT_LEADER); /* a successor has not seen them */
    }
}

void duties_lease_turn(struct member *m)
{
    if (!m->promoted) {
        m->promoted = true;
        m->lease_scan_at_ms = m->now_ms;
        m->checkpoint_at_ms = m->now_ms + LEASE_CHECKPOINT_MS;
        m->checkpoint_index = 0;
        lease_promote(engine_leases(m->engine), m->now_ms, m->cfg.election_ms);
    }
    renew_turn(m);
    /* Expiry rests on this leader's view of the renewals. Its entries go into the log at once, in
     * this term. If they waited, they could be forwarded to a successor that knows better. */
    struct raft_status status;
    raft_status(m->raft, &status);
    bool removed = !raft_ids_has(&raft_conf(m->raft)->voters, m->cfg.member_id);
    if (status.leader != m->cfg.member_id || status.transferee != RAFT_NONE || removed) {
        return;
    }
    if (m->now_ms >= m->lease_scan_at_ms) {
        m->lease_scan_at_ms = m->now_ms + MEMBER_LEASE_SCAN_MS;
        expire_leases(m);
    }
    bool checkpoints = m->now_ms >= m->checkpoint_at_ms && m->renewals.first == NULL;
    if (checkpoints) {
        m->checkpoint_at_ms = m->now_ms + LEASE_CHECKPOINT_MS;
        if (may_checkpoint(m)) {
            checkpoint_leases(m);
        }
    }
    ops_propose(m);
    if (checkpoints) {
        raft_status(m->raft, &status);
        m->checkpoint_index = status.last_index;
    }
}
