/* read.c - linearizable reads without the log (thesis, 6.4).
 *
 * A read is good at the commit index of the moment it came, once a majority confirms that this
 * leader still leads after that moment. Reads are numbered by arrival within the term; a heartbeat
 * carries the number of the youngest one, its answer acknowledges all up to there, and what both
 * majorities have acknowledged is answered. So one round of heartbeats serves every read that waits
 * when it starts. A new leader knows the true commit index only after its first commit: reads wait
 * until then. A sole voter is its own majority and answers at once.
 *
 * With saves_messages, a follower's question carries its term, and counts as its answer to a
 * heartbeat for that one read. raft/README.md, "Why the asker counts", has the argument.
 */
#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "base/rare.h"
#include "raft/core/defer.h"
#include "raft/core/internal.h"

/* Takes the read's context. */
static void push(struct raft_reads *q, struct raft_read read)
{
    if (q->head + q->n == q->cap) {
        if (q->head > 0) {
            RARE("waiting reads move to the front of their array");
            memmove(q->v, q->v + q->head, q->n * sizeof(q->v[0]));
            q->head = 0;
        } else {
            q->cap = q->cap == 0 ? 16 : q->cap * 2;
            q->v = xrealloc(q->v, q->cap * sizeof(q->v[0]));
        }
    }
    q->v[q->head + q->n++] = read;
}

static struct raft_read pop(struct raft_reads *q)
{
    struct raft_read read = q->v[q->head];
    q->head++;
    q->n--;
    if (q->n == 0) {
        q->head = 0;
    }
    return read;
}

static void clear(struct raft_reads *q)
{
    while (q->n > 0) {
        struct raft_read read = pop(q);
        buf_unref(&read.context);
    }
}

void raft_reads_deinit(struct raft_reads *q)
{
    clear(q);
    free(q->v);
    q->v = NULL;
}

void raft_reset_reads(struct raft *r)
{
    clear(&r->pending_reads);
    clear(&r->reads);
    r->confirmed_reads = 0;
}

void raft_add_read_state(struct raft *r, uint64_t index, struct slice context)
{
    if (context.len > RAFT_CONTEXT_BYTES_MAX) {
        return; /* not one of ours: raft_read_index makes none so long */
    }
    if (r->n_read_states == r->read_states_cap) {
        r->read_states_cap = r->read_states_cap == 0 ? 16 : r->read_states_cap * 2;
        r->read_states = xrealloc(r->read_states, r->read_states_cap * sizeof(r->read_states[0]));
    }
    struct raft_read_state *s = &r->read_states[r->n_read_states++];
    *s = (struct raft_read_state){.index = index, .context_len = (uint8_t)context.len};
    if (context.len > 0) {
        memcpy(s->context, context.data, context.len);
    }
}

static void respond(struct raft *r, uint64_t from, uint64_t index, struct buf *context)
{
    if (from == RAFT_NONE || from == r->id) {
        raft_add_read_state(r, index, buf_slice(context));
        return;
    }
    struct raft_message *m = raft_message_create(RAFT_MSG_READ_INDEX_RESP, 1);
    m->to = from;
    m->index = index;
    m->entries[0].data = context == NULL ? NULL : buf_ref(context);
    raft_send(r, m);
}

static bool committed_in_term(const struct raft *r)
{
    return raft_term_of(r, r->log.committed) == r->term;
}

bool raft_read_position(const struct raft *r, uint64_t *out)
{
    if (r->reads.n == 0) {
        return false;
    }
    *out = r->confirmed_reads + r->reads.n;
    return true;
}

uint64_t raft_question_term(const struct raft *r, const struct raft_message *question)
{
    /* The term of a member that may have lost data says nothing about its votes. */
    bool is_sound = r->doubt.kind == RAFT_DOUBT_NONE && !r->positions.asks && r->lost_index == 0;
    bool is_own = question->from == RAFT_NONE;
    return r->config.saves_messages && is_sound && is_own ? r->term : 0;
}

static bool is_joint(const struct raft *r)
{
    return r->tracker.conf.voters_outgoing.n > 0;
}

static uint64_t next_position(const struct raft *r)
{
    return r->confirmed_reads + r->reads.n + 1;
}

/* One read, for the count of those who have confirmed it. Only voters are asked about. */
struct poll {
    const struct raft *raft;
    uint64_t position;
    uint64_t asker; /* the read's confirming_asker */
};

static enum raft_ballot has_confirmed(const void *arg, uint64_t id)
{
    const struct poll *poll = arg;
    const struct raft *r = poll->raft;
    bool is_asker = id == poll->asker && !is_joint(r);
    bool has_answered = raft_tracker_get(&r->tracker, id)->read_ack >= poll->position;
    return id == r->id || is_asker || has_answered ? RAFT_BALLOT_YES : RAFT_BALLOT_NONE;
}

static bool is_confirmed(const struct raft *r, uint64_t position, uint64_t asker)
{
    const struct poll poll = {r, position, asker};
    const struct raft_conf_state *conf = &r->tracker.conf;
    return raft_joint_vote(&conf->voters, &conf->voters_outgoing,
                           (struct raft_ballots){&poll, has_confirmed}) == RAFT_VOTE_WON;
}

/* Whether `p` is a voter that no heartbeat has asked about the youngest read. */
static bool is_unasked(const struct raft *r, const struct raft_progress *p)
{
    uint64_t position = 0;
    return raft_read_position(r, &position) && p->id != r->id && !p->is_learner &&
           p->read_asked < position;
}

/* Asks as many voters as the youngest read still needs. It takes those that last answered in time,
 * so that a slow or silent one delays one read, and not each. */
static void ask_majority(struct raft *r, uint64_t asker)
{
    const struct raft_ids *voters = &r->tracker.conf.voters;
    const struct poll poll = {r, next_position(r) - 1, asker};
    size_t n_sure = 0;
    for (size_t i = 0; i < voters->n; i++) {
        n_sure += has_confirmed(&poll, voters->id[i]) == RAFT_BALLOT_YES;
    }
    for (size_t n = n_sure; n <= voters->n / 2; n++) {
        struct raft_progress *best = NULL;
        for (struct raft_progress *p = r->tracker.p; p < r->tracker.p + r->tracker.n; p++) {
            if (is_unasked(r, p) && p->id != asker &&
                (best == NULL || p->read_helped > best->read_helped)) {
                best = p;
            }
        }
        ASSERT(best != NULL);
        raft_send_heartbeat(r, best);
    }
}

/* Answers the read if that needs no heartbeats, or else queues it and returns true. Takes its
 * context. */
static bool begin_read(struct raft *r, struct raft_read read)
{
    read.index = r->log.committed;
    if (r->config.lease_reads || is_confirmed(r, next_position(r), read.confirming_asker)) {
        respond(r, read.from, read.index, read.context);
        buf_unref(&read.context);
        return false;
    }
    push(&r->reads, read);
    return true;
}

static void answer_confirmed(struct raft *r)
{
    while (r->reads.n > 0 &&
           is_confirmed(r, r->confirmed_reads + 1, r->reads.v[r->reads.head].confirming_asker)) {
        struct raft_read read = pop(&r->reads);
        r->confirmed_reads++;
        respond(r, read.from, read.index, read.context);
        buf_unref(&read.context);
    }
}

enum err raft_lead_read(struct raft *r, const struct raft_message *m)
{
    /* A leader that has become the sole voter gets no answers, which would empty a full queue. */
    if (r->pending_reads.n + r->reads.n >= RAFT_READS_MAX) {
        answer_confirmed(r);
    }
    if (r->pending_reads.n + r->reads.n >= RAFT_READS_MAX) {
        RARE("too many reads wait at the leader");
        return ERR_BUSY;
    }
    raft_expect_commits(r, m->from, true);
    struct buf *context = m->entries[0].data;
    const struct raft_read read = {
        .from = m->from,
        .confirming_asker =
            r->config.saves_messages && m->log_term == r->term ? m->from : RAFT_NONE,
        .context = context == NULL ? NULL : buf_ref(context),
    };
    if (!committed_in_term(r)) {
        RARE("a read waits for the leader's first commit");
        push(&r->pending_reads, read);
    } else if (!begin_read(r, read)) {
        return OK;
    } else if (r->config.saves_messages && !is_joint(r)) {
        ask_majority(r, read.confirming_asker);
    } else {
        raft_broadcast_heartbeat(r);
    }
    return OK;
}

void raft_release_pending_reads(struct raft *r)
{
    bool round = false;
    while (r->pending_reads.n > 0 && committed_in_term(r)) {
        round = begin_read(r, pop(&r->pending_reads)) || round;
    }
    if (round) {
        raft_broadcast_heartbeat(r);
    }
}

void raft_confirm_reads(struct raft *r, struct raft_progress *p, uint64_t position)
{
    if (position >= next_position(r)) { /* nobody was asked for more; a broken peer may say so */
        position = next_position(r) - 1;
    }
    if (position > p->read_ack) {
        p->read_ack = position;
        p->read_helped = position > r->confirmed_reads ? position : p->read_helped;
    }
    answer_confirmed(r);
}

bool raft_defers_heartbeats(const struct raft *r)
{
    for (size_t i = 0; i < r->tracker.n; i++) {
        if (is_unasked(r, &r->tracker.p[i])) {
            return true;
        }
    }
    return false;
}

void raft_send_heartbeats(struct raft *r)
{
    for (size_t i = 0; i < r->tracker.n; i++) {
        if (is_unasked(r, &r->tracker.p[i])) {
            RARE("a read asks the other voters too");
            raft_send_heartbeat(r, &r->tracker.p[i]);
        }
    }
}
