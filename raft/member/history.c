/* history.c - adding the lineage header to messages, and dropping those of another lineage; see
 * history.h. */
#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "raft/member/internal.h"
#include "raft/member/stamp.h"

void history_members_changed(struct member *m)
{
    size_t n = 0;
    struct member_info *members = engine_members(m->engine, &n);
    m->history.ran.n = 0;
    for (size_t i = 0; i < n && m->history.ran.n < RAFT_MEMBERS_MAX; i++) {
        if (members[i].client_urls[0] != NULL) {
            raft_ids_add(&m->history.ran, members[i].id);
        }
    }
    free(members);
    if (m->raft != NULL && raft_ids_has(&m->history.ran, m->cfg.member_id)) {
        raft_doubt_published(m->raft);
    }
}

/* This member's lineage header, as it is sent to `receiver`. */
static struct raft_stamp stamp_for(struct member *m, uint64_t receiver)
{
    history_settle(m);
    const struct member_history *h = &m->history;
    struct history own = h->known;
    unsigned flags = STAMP_PRESENT | (raft_ids_has(&h->ran, receiver) ? STAMP_RAN : 0);
    const struct raft_entry *first = h->young ? history_first_elected(m) : NULL;
    if (first != NULL && !history_entry_decode(buf_slice(first->data), &own)) {
        /* The first leader was etcd, or the log is from before data format 3, so its first entry has no name. */
        flags |= STAMP_MIXED;
    } else if (h->young) {
        flags |= STAMP_UNCOMMITTED;
        own.origin = h->origin;
    }
    flags |= h->known.mixed ? STAMP_MIXED : 0;
    return (struct raft_stamp){own.name, own.origin, (uint8_t)flags};
}

void history_stamp(struct member *m, struct raft_message *message)
{
    message->stamp = stamp_for(m, message->to);
}

/* --- members of other lineages --- */

static size_t find_foreign_peer(const struct member_history *h, uint64_t id)
{
    size_t i = 0;
    while (i < h->n_foreign_peers && h->foreign_peers[i].id != id) {
        i++;
    }
    return i;
}

bool history_is_foreign_peer(const struct member *m, uint64_t id)
{
    return find_foreign_peer(&m->history, id) < m->history.n_foreign_peers;
}

static void note_foreign_peer(struct member *m, const struct raft_stamp *own,
                              const struct raft_message *message)
{
    struct member_history *h = &m->history;
    size_t i = find_foreign_peer(h, message->from);
    if (i == ARRAY_LEN(h->foreign_peers)) {
        return;
    }
    h->foreign_peers[i].heard_ms = m->now_ms;
    if (i < h->n_foreign_peers) {
        return;
    }
    h->foreign_peers[h->n_foreign_peers++].id = message->from;
    char ours[STAMP_TEXT_BYTES];
    char theirs[STAMP_TEXT_BYTES];
    stamp_describe(own, ours);
    stamp_describe(&message->stamp, theirs);
    repair_step(m->cfg.repairs, REPAIR_HISTORY, "other-history",
                "member %" PRIx64 " holds %s, and this member holds %s. They ignore each other and "
                "keep their data. Check that every member has its volume, and that all were "
                "restored together. To give up a history, move its members' data directories away "
                "and start them with --initial-cluster-state existing",
                message->from, theirs, ours);
}

static void forget_foreign_peer(struct member *m, size_t i)
{
    struct member_history *h = &m->history;
    h->foreign_peers[i] = h->foreign_peers[--h->n_foreign_peers];
    if (h->n_foreign_peers == 0) {
        repair_done(m->cfg.repairs, REPAIR_HISTORY, "no member of another history is heard");
    }
}

static void drop_stale_entries(struct member *m)
{
    struct raft_status status;
    raft_status(m->raft, &status);
    if (status.applied >= m->history.stale_index) {
        raft_compact(m->raft, m->history.stale_index);
        m->history.stale_index = 0;
    }
}

void history_turn(struct member *m)
{
    if (m->history.stale_index != 0) {
        drop_stale_entries(m);
    }
    history_name_late(m);
    uint64_t silence_ms = (uint64_t)HISTORY_FOREIGN_TIMEOUTS * m->cfg.election_ms;
    for (size_t i = m->history.n_foreign_peers; i-- > 0;) {
        if (m->now_ms >= m->history.foreign_peers[i].heard_ms + silence_ms) {
            forget_foreign_peer(m, i);
        }
    }
}

/* --- incoming messages --- */

static bool is_from_leader(const struct raft_message *message)
{
    return message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT ||
           message->type == RAFT_MSG_SNAP || message->type == RAFT_MSG_TIMEOUT_NOW;
}

/* The highest term of an entry that `message` names and that this member's log has too, by index
 * and term. Raft would take both logs for equal up to that entry. 0: there is none. */
static uint64_t matching_term(const struct member *m, const struct raft_message *message)
{
    if (message->type == RAFT_MSG_SNAP) {
        const struct raft_snapshot *s = message->snapshot;
        return s != NULL && raft_term_of(m->raft, s->index) == s->term ? s->term : 0;
    }
    if (message->type != RAFT_MSG_APP ||
        raft_term_of(m->raft, message->index) != message->log_term) {
        return 0;
    }
    uint64_t term = message->log_term;
    for (size_t i = 0; i < message->n_entries; i++) {
        if (raft_term_of(m->raft, message->entries[i].index) != message->entries[i].term) {
            break;
        }
        term = message->entries[i].term;
    }
    return term;
}

/* Whether the sender comes from another bootstrap than this member, whose own first entry is not
 * committed yet. Different names alone do not show that: rival first leaders of one bootstrap have
 * different terms, and raft replaces the loser's entry. But if the names differ although the logs
 * agree on the index and term of an elected entry, there were two bootstraps. */
static bool is_rival_founding(const struct member *m, const struct raft_stamp *own,
                              const struct raft_message *message)
{
    return stamp_has(own, STAMP_UNCOMMITTED) && own->name != 0 &&
           message->stamp.name != own->name && matching_term(m, message) > RAFT_FOUNDING_TERM;
}

/* Whether this member is empty, the sender's lineage began with a restore, and raft would take
 * their logs for matching. The founding entries of both look alike, but the restored data is in no
 * entry, so this member needs a snapshot. */
static bool lacks_restored_state(const struct member *m, const struct raft_stamp *own,
                                 const struct raft_message *message)
{
    return stamp_is_blank(own) && message->stamp.origin > HISTORY_ORIGIN_EMPTY &&
           matching_term(m, message) != 0;
}

/* Whether this member has run in the sender's lineage and has been emptied since, without knowing
 * that it has lost data. Raft cannot notice that once the member has voted in another bootstrap,
 * because voting ends the state RAFT_DOUBT_FOUNDER. The member does know of its loss if it is lost,
 * or has noted the end of its own damaged log. A log end that it has only heard of does not count,
 * because that may be another lineage's. */
static bool has_begun_anew(const struct member *m, const struct raft_stamp *own,
                           const struct raft_stamp *peer)
{
    return stamp_is_blank(own) && stamp_has(peer, STAMP_RAN) && own->name != peer->name &&
           raft_doubt(m->raft) < RAFT_DOUBT_LOST && m->suspect.loss.index == 0;
}

/* Rejects the append with the hint 0. The leader then looks for a match before its first entry,
 * finds none, and sends a snapshot. */
static void ask_for_snapshot(struct member *m, const struct raft_message *append)
{
    struct raft_message *answer = raft_message_create(RAFT_MSG_APP_RESP, 0);
    answer->to = append->from;
    answer->from = m->cfg.member_id;
    answer->term = append->term;
    answer->index = append->index;
    answer->reject = true;
    act_send(m, answer);
}

/* Whether to let a foreign leader's message through, so that raft stops this member as forked
 * (raft/core/doubt.h). That is done if this member is the sole voter of a lineage that did not
 * begin with a restore: it has probably bootstrapped by mistake, and serves an empty store. A
 * restored member keeps running. */
static bool must_stop(const struct member *m, const struct raft_stamp *own,
                      const struct raft_message *message)
{
    const struct raft_conf_state *conf = raft_conf(m->raft);
    struct raft_status status;
    raft_status(m->raft, &status);
    return own->origin <= HISTORY_ORIGIN_EMPTY && status.role == RAFT_LEADER &&
           conf->voters.n == 1 && conf->voters_outgoing.n == 0 &&
           conf->voters.id[0] == m->cfg.member_id &&
           (message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT);
}

bool history_admits(struct member *m, struct raft_message *message)
{
    if (force_is_applying(m)) {
        return false;
    }
    const struct raft_stamp *peer = &message->stamp;
    bool same = stamp_is_named(peer) && peer->name == m->history.known.name;
    if (same && history_is_foreign_peer(m, message->from)) {
        forget_foreign_peer(m, find_foreign_peer(&m->history, message->from));
    }
    if (same || !stamp_has(peer, STAMP_PRESENT)) {
        return true;
    }
    struct raft_stamp own = stamp_for(m, message->from);
    /* An emptied member recovers as one that has lost its log. But if it has a first entry of
     * another bootstrap, that entry may be committed, so it keeps its data and treats the sender as
     * foreign. */
    bool anew = has_begun_anew(m, &own, peer);
    if (stamp_is_foreign(&own, peer) || is_rival_founding(m, &own, message) ||
        (anew && own.name != 0)) {
        note_foreign_peer(m, &own, message);
        return must_stop(m, &own, message);
    }
    if (anew) {
        raft_doubt_contradicted(m->raft, message);
    }
    if (stamp_outranks(&own, peer)) {
        if (message->type == RAFT_MSG_PRE_VOTE || message->type == RAFT_MSG_VOTE) {
            /* Raft still sees the request, but refuses it because the candidate's log now looks
             * empty. */
            message->index = 0;
            message->log_term = 0;
        }
        return !is_from_leader(message);
    }
    if (lacks_restored_state(m, &own, message)) {
        if (message->type == RAFT_MSG_APP) {
            ask_for_snapshot(m, message);
        }
        return false;
    }
    return true;
}
