/* history_name.c - how a member learns and stores the name of its lineage; see history.h.
 *
 *     young ── the first elected entry commits, and holds a name ──► named
 *       │                                                              ▲
 *       └── it is empty ──► nameless ── hears the name from its leader or a follower,
 *                                       or leads and has heard from every member that it has none
 *
 * "Young" means that the lineage is still uncommitted. A forced start replaces the name without an
 * entry, so new members get that name with a snapshot.
 *
 * The entry with the name is a Range request for the key "pintle/history/NAME/ORIGIN". That form is
 * safe in a mixed cluster, because every version of etcd skips a Range entry that no client waits
 * for. The first entry of each later term has the same form, with the key "pintle/term/ID".
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "raft/member/internal.h"
#include "raft/member/stamp.h"
#include "wal/note.h"

#define KEY_PREFIX "pintle/history/"
#define HEX_DIGITS 16u
#define KEY_BYTES (sizeof(KEY_PREFIX) + 2 * HEX_DIGITS) /* the second slash takes the NUL's place */
#define TERM_KEY_PREFIX "pintle/term/"
#define TERM_KEY_BYTES (sizeof(TERM_KEY_PREFIX) - 1 + HEX_DIGITS)
/* in the entry: after two tags and two lengths */
#define KEY_OFFSET 4u
#define RANGE_TAG 0x1au /* field 3 of InternalRaftRequest */

/* --- the first entry --- */

static struct buf *range_encode(char *key)
{
    Etcdserverpb__RangeRequest range = ETCDSERVERPB__RANGE_REQUEST__INIT;
    range.key = (ProtobufCBinaryData){strlen(key), (uint8_t *)key};
    /* etcd expects a header in every request, even an empty one. */
    Etcdserverpb__RequestHeader header = ETCDSERVERPB__REQUEST_HEADER__INIT;
    Etcdserverpb__InternalRaftRequest request = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    request.range = &range;
    request.header = &header;
    struct buf *data = buf_create(etcdserverpb__internal_raft_request__get_packed_size(&request));
    etcdserverpb__internal_raft_request__pack(&request, data->data);
    return data;
}

static struct buf *entry_encode(struct history history)
{
    char key[KEY_BYTES + 1];
    (void)snprintf(key, sizeof(key), KEY_PREFIX "%016" PRIx64 "/%016" PRIx64, history.name,
                   history.origin);
    return range_encode(key);
}

bool history_entry_decode(struct slice data, struct history *out)
{
    if (data.len < KEY_OFFSET + KEY_BYTES) {
        return false;
    }
    char key[KEY_BYTES + 1] = "";
    memcpy(key, data.data + KEY_OFFSET, KEY_BYTES);
    const char *name = key + strlen(KEY_PREFIX);
    struct history found = {.name = strtoull(name, NULL, 16),
                            .origin = strtoull(name + HEX_DIGITS + 1, NULL, 16)};
    /* A name and an origin have exactly one encoding, so encoding them again and comparing checks
     * all the other bytes. */
    struct buf *again = entry_encode(found);
    bool names = found.name != 0 && slice_eq(buf_slice(again), data);
    buf_unref(&again);
    if (names) {
        *out = found;
    }
    return names;
}

/* Whether `data` begins as a Range request whose key has `prefix` and at least `key_bytes`. */
static bool is_range_of(struct slice data, const char *prefix, size_t key_bytes)
{
    return data.len >= KEY_OFFSET + key_bytes && data.data[0] == RANGE_TAG &&
           memcmp(data.data + KEY_OFFSET, prefix, strlen(prefix)) == 0;
}

uint64_t history_term_id(struct slice data)
{
    const char *prefix = is_range_of(data, TERM_KEY_PREFIX, TERM_KEY_BYTES) ? TERM_KEY_PREFIX
                         : is_range_of(data, KEY_PREFIX, KEY_BYTES)         ? KEY_PREFIX
                                                                            : NULL;
    if (prefix == NULL) {
        return 0;
    }
    char digits[HEX_DIGITS + 1] = "";
    memcpy(digits, data.data + KEY_OFFSET + strlen(prefix), HEX_DIGITS);
    return strtoull(digits, NULL, 16);
}

const struct raft_entry *history_first_elected(const struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    for (uint64_t i = status.first_index; i <= status.last_index; i++) {
        if (raft_term_of(m->raft, i) > RAFT_FOUNDING_TERM) {
            return raft_entry_at(m->raft, i);
        }
    }
    return NULL;
}

/* --- learning the name --- */

/* Draws a new name, which has to be unique but not secret. It is a hash of the clocks, so that a
 * run of the simulator is repeatable. It is odd, because even names mark forced starts. */
static uint64_t draw_name(const struct member *m)
{
    const uint64_t parts[] = {clock_wall_ns(m->cfg.clock), clock_now_ns(m->cfg.clock),
                              m->cfg.member_id};
    return hash64(parts, sizeof(parts)) | 1u;
}

struct buf *history_draw_term_entry(const struct member *m)
{
    char key[TERM_KEY_BYTES + 1];
    (void)snprintf(key, sizeof(key), TERM_KEY_PREFIX "%016" PRIx64, draw_name(m));
    return range_encode(key);
}

static void announce_name(struct member *m)
{
    char name[HEX_DIGITS + 1];
    char labels[sizeof(name) + 8];
    (void)snprintf(name, sizeof(name), "%016" PRIx64, m->history.known.name);
    (void)snprintf(labels, sizeof(labels), "name=\"%s\"", name);
    log_info(m->cfg.log, "history named", F_STR("history", name));
    gauge_set(metrics_gauge(m->cfg.metrics, "pintle_history_info",
                            "The name of this member's history.", labels),
              1);
}

/* Combines two records of a lineage. The name is that of `first`, if it has one. The result is
 * mixed if either is. */
static struct history merged(struct history first, struct history second)
{
    struct history history = first.name != 0 ? first : second;
    history.mixed = first.mixed || second.mixed;
    return history;
}

static void learn(struct member *m, struct history news)
{
    struct member_history *h = &m->history;
    bool was_named = h->known.name != 0;
    h->known = merged(h->known, news);
    if (!history_eq(h->known, engine_history_name(m->engine))) {
        engine_set_history_name(m->engine, h->known);
        if (m->store.kick != NULL) {
            m->store.kick(m->store.arg, true);
        }
    }
    if (!was_named && h->known.name != 0) {
        h->young = false;
        if (m->raft != NULL) { /* before that, a forced start may still replace the name */
            announce_name(m);
        }
    }
}

struct history history_draw_forced(const struct member *m)
{
    return history_forced(m->history.known.name, m->cfg.member_id, draw_name(m));
}

void history_rename(struct member *m, struct history history)
{
    m->history.known = (struct history){0};
    learn(m, history);
}

void history_settle(struct member *m)
{
    const struct raft_entry *first = m->history.young ? history_first_elected(m) : NULL;
    if (first == NULL) {
        return;
    }
    struct raft_status status;
    raft_status(m->raft, &status);
    if (first->index > status.hard_state.commit) {
        return;
    }
    m->history.young = false;
    m->history.first_index = first->index;
    struct history named;
    if (history_entry_decode(buf_slice(first->data), &named)) {
        learn(m, named);
    }
}

bool history_is_durable(const struct member *m)
{
    return !m->history.young && m->durable_index >= m->history.first_index;
}

static struct history history_of_stamp(const struct raft_stamp *stamp)
{
    return (struct history){stamp->name, stamp->origin, stamp_has(stamp, STAMP_MIXED)};
}

static void note_nameless(struct member_history *h, uint64_t id, uint64_t term)
{
    if (h->nameless_term != term) {
        h->nameless_term = term;
        h->nameless.n = 0;
    }
    if (h->nameless.n < RAFT_MEMBERS_MAX) {
        raft_ids_add(&h->nameless, id);
    }
}

/* Whether `message` is from this member's current leader or, on a leader, from one of its
 * followers. Only those may pass on a name, because a deposed leader may have drawn one that its
 * successor has never heard of. */
static bool is_from_partner(const struct member *m, const struct raft_message *message)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    bool orders = message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT;
    bool answers = message->type == RAFT_MSG_APP_RESP || message->type == RAFT_MSG_HEARTBEAT_RESP;
    return message->term == status.hard_state.term &&
           (status.role == RAFT_LEADER ? answers : orders && message->from == status.leader);
}

void history_received(struct member *m, const struct raft_message *message)
{
    struct member_history *h = &m->history;
    const struct raft_stamp *stamp = &message->stamp;
    bool stamped = stamp_has(stamp, STAMP_PRESENT);
    bool mixed = !stamped || stamp_has(stamp, STAMP_MIXED);
    if ((h->known.name != 0 && (h->known.mixed || !mixed)) || !is_from_partner(m, message)) {
        return;
    }
    history_settle(m);
    if (!stamped) {
        learn(m, (struct history){.mixed = true});
    } else if (stamp->name == 0) {
        note_nameless(h, message->from, message->term);
    } else if (stamp_is_named(stamp) && (!h->young || stamp->origin == HISTORY_ORIGIN_UNKNOWN)) {
        /* A member whose lineage is uncommitted takes a name from a header only if the name was
         * drawn late, and so is in no entry. Any other name reaches it with the first elected entry
         * or with a snapshot. */
        learn(m, history_of_stamp(stamp));
    }
}

void history_name_late(struct member *m)
{
    struct member_history *h = &m->history;
    if (h->young || h->known.name != 0) {
        return;
    }
    struct raft_status status;
    raft_status(m->raft, &status);
    note_nameless(h, m->cfg.member_id, status.hard_state.term);
    struct raft_peer peers[RAFT_MEMBERS_MAX];
    bool all = status.role == RAFT_LEADER && engine_applied_term(m->engine) == h->nameless_term;
    size_t n = all ? raft_peers(m->raft, peers, ARRAY_LEN(peers)) : 0;
    for (size_t i = 0; i < n; i++) {
        all = all && raft_ids_has(&h->nameless, peers[i].id);
    }
    if (all) {
        learn(m, (struct history){draw_name(m), HISTORY_ORIGIN_UNKNOWN, true});
    }
}

/* --- snapshots --- */

struct history history_of_snapshot(const struct raft_message *message)
{
    if (!stamp_has(&message->stamp, STAMP_PRESENT)) {
        return (struct history){.mixed = true};
    }
    /* If the snapshot includes an elected entry, the name in the header is committed, even if the
     * header does not say so yet. */
    bool elected = message->snapshot->term > RAFT_FOUNDING_TERM;
    return elected ? history_of_stamp(&message->stamp) : (struct history){0};
}

void history_installed(struct member *m, const struct raft_message *message)
{
    struct member_history *h = &m->history;
    h->young = h->young && message->snapshot->term <= RAFT_FOUNDING_TERM;
    h->origin = message->stamp.origin;
    learn(m, history_of_snapshot(message));
    history_offer_name(m);
    history_members_changed(m);
}

/* --- the file HISTORY beside the log --- */

void history_note(struct member *m)
{
    struct history now = engine_history_name(m->engine);
    if (history_eq(now, m->history.noted)) {
        return;
    }
    const uint64_t numbers[WAL_NOTE_HISTORY_NUMBERS] = {now.name, now.origin, now.mixed};
    /* After a failure the store still has the name, and the next commit tries again. */
    if (wal_note_write(m->history.vfs, m->cfg.wal_dir, WAL_NOTE_HISTORY, numbers,
                       ARRAY_LEN(numbers), NULL) == OK) {
        m->history.noted = now;
    }
}

/* Checks that the log belongs to a store that has applied no elected entry, and so has no name to
 * compare. The origin that is noted beside the log must then be that of the store. An empty store
 * passes, because it may be the replacement of a damaged one. */
static enum err check_origin(const struct member *m, struct err_ctx *ec)
{
    const struct member_history *h = &m->history;
    if (engine_applied_index(m->engine) == 0 || h->noted.origin == HISTORY_ORIGIN_UNKNOWN ||
        h->noted.origin == h->origin) {
        return OK;
    }
    return err_set(ec, ERR_FOREIGN,
                   "the store is newly restored or founded, but the log in %s belongs to history "
                   "%016" PRIx64 ", which began with other data: mount the volumes that belong "
                   "together, or move both away",
                   m->cfg.wal_dir, h->noted.name);
}

enum err history_open(struct member *m, struct err_ctx *ec)
{
    struct member_history *h = &m->history;
    uint64_t numbers[WAL_NOTE_HISTORY_NUMBERS] = {0};
    h->vfs = m->cfg.vfs;
    /* An unreadable file is no error, because the next commit of the store writes it again. */
    if (wal_note_read(h->vfs, m->cfg.wal_dir, WAL_NOTE_HISTORY, numbers, ARRAY_LEN(numbers),
                      NULL) == OK) {
        h->noted = (struct history){numbers[0], numbers[1], numbers[2] != 0};
    }
    struct history stored = engine_history_name(m->engine);
    struct history noted = h->noted;
    bool renamed = force_open(m, &stored, &noted);
    if (stored.name != 0 && noted.name != 0 && stored.name != noted.name) {
        return err_set(ec, ERR_FOREIGN,
                       "the store belongs to history %016" PRIx64 ", but the log in %s to history "
                       "%016" PRIx64 ": mount the volumes that belong together, or move both away",
                       stored.name, m->cfg.wal_dir, noted.name);
    }
    h->young = engine_applied_term(m->engine) <= RAFT_FOUNDING_TERM;
    enum err e = h->young ? engine_origin(m->engine, &h->origin, ec) : OK;
    if (e == OK && h->young && !renamed) {
        e = check_origin(m, ec);
    }
    if (e == OK) {
        learn(m, merged(stored, noted));
        history_members_changed(m);
    }
    return e;
}

void history_start(struct member *m)
{
    struct member_history *h = &m->history;
    if (h->known.name != 0) {
        announce_name(m);
    }
    /* After a forced start, the first elected entry still has the old name, which a new member
     * would adopt. So it has to leave raft's memory, and new members get a snapshot. */
    const struct raft_entry *first =
        history_is_forced(h->known.name) ? history_first_elected(m) : NULL;
    h->stale_index = first != NULL ? first->index : 0;
    history_offer_name(m);
}

void history_offer_name(struct member *m)
{
    struct member_history *h = &m->history;
    if (h->young) {
        struct buf *entry =
            entry_encode((struct history){.name = draw_name(m), .origin = h->origin});
        raft_set_first_entry(m->raft, entry);
        buf_unref(&entry);
    }
}
