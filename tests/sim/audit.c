/* audit.c - see audit.h. */
#include "tests/sim/audit.h"

#include <inttypes.h>

#include "engine/engine_internal.h"
#include "engine/usage.h"
#include "raft/core/internal.h"
#include "raft/member/internal.h"
#include "tests/sim/keyspace.h"

#define REST_NS_MAX (120000u * MS)

#define EXPECT(n, condition) expect(n, condition, #condition)
#define EXPECT_EQUAL(n, got, wanted) expect_equal(n, (uint64_t)(got), (uint64_t)(wanted), #got)

static void expect(const struct node *n, bool holds, const char *condition)
{
    if (!holds) {
        sim_violation(n->sim, "audit", "%s: %s does not hold", n->name, condition);
    }
}

static void expect_equal(const struct node *n, uint64_t got, uint64_t wanted, const char *what)
{
    if (got != wanted) {
        sim_violation(n->sim, "audit", "%s: %s is %" PRIu64 " instead of %" PRIu64, n->name, what,
                      got, wanted);
    }
}

/* --- after each turn --- */

static void audit_proposals(const struct node *n)
{
    const struct member *m = n->m;
    size_t n_waiters = 0, bytes = 0, n_bound = 0, kept_bytes = 0, held_bytes = 0;
    for (const struct member_op *op = m->proposals.first; op != NULL; op = op->list_next) {
        n_waiters++;
        bytes += op->n_bytes;
        n_bound += op->bound;
        kept_bytes += op->bound ? buf_slice(op->data).len : 0;
        EXPECT(n, op->n_bytes > 0 && op->deadline_ms > m->last_tick_ms);
        EXPECT(n, !op->queued || m->batch_ops[op->wait_index] == op);
    }
    EXPECT_EQUAL(n, m->n_waiters, n_waiters);
    EXPECT_EQUAL(n, m->waiter_bytes, bytes);
    EXPECT_EQUAL(n, m->flight.n_bound, n_bound);
    EXPECT_EQUAL(n, m->flight.kept_bytes, kept_bytes);
    EXPECT(n, kept_bytes <= MEMBER_KEPT_BYTES_MAX);
    for (size_t i = 0; i < m->n_held_proposals; i++) {
        const struct raft_message *held = m->held_proposals[i].message;
        for (size_t k = 0; k < held->n_entries; k++) {
            held_bytes += buf_slice(held->entries[k].data).len;
        }
    }
    EXPECT_EQUAL(n, m->held_proposal_bytes, held_bytes);
    EXPECT(n, m->n_held_proposals <= MEMBER_HELD_PROPOSALS_MAX);
}

static void audit_queues(const struct node *n)
{
    const struct member *m = n->m;
    size_t n_batches = 0;
    for (const struct log_batch *b = m->first_batch; b != NULL; b = b->next) {
        n_batches++;
    }
    EXPECT_EQUAL(n, m->n_log_inflight, n_batches);
    EXPECT(n, n_batches <= MEMBER_LOG_INFLIGHT_MAX);
    EXPECT_EQUAL(n, m->n_messages, 0);
    EXPECT_EQUAL(n, m->n_out + m->n_turn_batches, 0);
    for (size_t i = 1; i < m->n_positions; i++) {
        EXPECT(n, m->positions[i - 1].index < m->positions[i].index);
    }
    const struct engine *e = m->engine;
    EXPECT_EQUAL(n, e->pending_bytes, e->unsealed_bytes + e->seal.bytes);
    EXPECT(n, e->pending_bytes >= (e->tail.published - e->tail.head) * RECORD_OVERHEAD_BYTES);
    EXPECT_EQUAL(n, e->is_applying, m->work.job.is_paused && m->work.op == NULL);
    EXPECT_EQUAL(n, e->entry_rows.bytes, 0);
    EXPECT(n, e->is_applying || e->entry_bytes + e->n_changes == 0);
    EXPECT(n, !m->work.job.is_paused || !m->installing);
}

static void audit_follower(const struct node *n, const struct raft_progress *p)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < p->window.count; i++) {
        const struct raft_inflight *sent = &p->window.ring[(p->window.start + i) % p->window.cap];
        EXPECT(n, p->match < sent->index && sent->index < p->next);
        EXPECT(n, bytes < n->m->budgets.inflight_bytes);
        bytes += sent->bytes;
    }
    EXPECT_EQUAL(n, p->window.bytes, bytes);
    EXPECT(n, p->window.count <= (p->state == RAFT_REPLICATE ? RAFT_INFLIGHT : 0));
    EXPECT(n, p->match < p->next);
}

static void audit_raft(const struct node *n)
{
    const struct raft *r = n->m->raft;
    const struct raft_log *log = &r->log;
    uint64_t bytes = 0, applying_bytes = 0;
    for (size_t i = 0; i < log->n; i++) {
        bytes += buf_slice(log->e[log->head + i].data).len;
    }
    for (size_t i = 0; i < log->n_batches; i++) {
        applying_bytes += log->batches[log->batch_head + i].entry_bytes;
    }
    EXPECT_EQUAL(n, log->bytes, bytes);
    EXPECT_EQUAL(n, log->applying_bytes, applying_bytes);
    EXPECT(n, log->applied <= log->applying && log->applying <= log->committed);
    EXPECT(n, log->durable_next <= log->in_progress_next);
    for (size_t i = 0; r->role == RAFT_LEADER && i < r->tracker.n; i++) {
        audit_follower(n, &r->tracker.p[i]);
    }
}

/* All members of a world add to the same metrics. */
static struct model_counts read_counters(const struct engine *e)
{
    return (struct model_counts){.puts = counter_value(e->metrics.puts),
                                 .put_bytes = (uint64_t)gauge_value(e->metrics.put_bytes),
                                 .deletes = counter_value(e->metrics.deletes),
                                 .txns = counter_value(e->metrics.txns),
                                 .grants = counter_value(e->metrics.leases_granted),
                                 .revocations = counter_value(e->metrics.leases_revoked)};
}

static void audit_counters(const struct node *n, const struct audit_point *before)
{
    const struct model_counts *from = &node_model(n)->log[before->applied].counts;
    const struct model_counts *to = &node_model(n)->log[n->m->engine->applied_index].counts;
    struct model_counts was = before->counters, is = read_counters(n->m->engine);
    EXPECT_EQUAL(n, is.puts - was.puts, to->puts - from->puts);
    EXPECT_EQUAL(n, is.put_bytes - was.put_bytes, to->put_bytes - from->put_bytes);
    EXPECT_EQUAL(n, is.deletes - was.deletes, to->deletes - from->deletes);
    EXPECT_EQUAL(n, is.txns - was.txns, to->txns - from->txns);
    EXPECT_EQUAL(n, is.grants - was.grants, to->grants - from->grants);
    EXPECT_EQUAL(n, is.revocations - was.revocations, to->revocations - from->revocations);
}

struct audit_point audit_before_turn(const struct node *n)
{
    const struct engine *e = n->m->engine;
    return (struct audit_point){e->applied_index, n->n_restores, index_stats(e->index).keys,
                                read_counters(e), e->is_applying};
}

void audit_after_turn(const struct node *n, const struct audit_point *before)
{
    if (!SIM_TINY || n->doomed || n->sim->violated) {
        return;
    }
    audit_proposals(n);
    audit_queues(n);
    audit_raft(n);
    if (n->n_restores == before->n_restores && !before->is_applying && !n->m->engine->is_applying) {
        audit_counters(n, before);
    }
    if (index_stats(n->m->engine->index).keys != before->n_keys) {
        index_check(n->m->engine->index);
    }
}

/* --- at rest --- */

/* What the member is still doing, or NULL. */
static const char *activity(const struct node *n)
{
    const struct member *m = n->m;
    const struct engine *e = m->engine;
    const struct {
        bool goes_on;
        const char *what;
    } activities[] = {
        {n->ops != NULL, "a request has no answer"},
        {e->applied_index != node_model(n)->n, "an entry is not applied"},
        {e->pending_bytes > 0 || e->stored.index != e->applied_index, "an entry is not stored"},
        {e->compact_finished != e->compact_revision, "the store is not compacted"},
        {e->index_compacting || e->index_target != e->compact_revision,
         "the index is not compacted"},
        {e->pins.n > 0, "a revision is pinned"},
        {e->n_snapshots > 0 || m->staging || e->replaced != NULL, "a snapshot is under way"},
        {e->installed.index != 0, "the store says that the log does not follow it"},
        {m->n_waiters + m->n_held_proposals + m->shed.waiting_bytes > 0 || m->weighed_bytes != 0,
         "a proposal waits"},
        {m->raft->uncommitted_bytes + m->raft->log.applying_bytes > 0, "raft counts open entries"},
        {m->catch_up.n_feeds > 0, "a follower is fed from the log"},
        {m->failover.running || m->leader == RAFT_NONE, "an election is under way"},
        {m->no_leader_since_ms != 0 || member_outage(m) != OUTAGE_NONE, "it reports an outage"},
        {m->disk.paused || m->disk.hung_since_ms != 0 || m->disk.stalled, "it reports a fault"},
        {!m->published || !m->ready_told, "it is not ready"},
    };
    for (size_t i = 0; i < ARRAY_LEN(activities); i++) {
        if (activities[i].goes_on) {
            return activities[i].what;
        }
    }
    return NULL;
}

static const struct node *find_active(const struct sim *s)
{
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->state == NODE_UP && activity(n) != NULL) {
            return n;
        }
    }
    return NULL;
}

struct census {
    uint64_t keys, live_keys, live_bytes, records;
};

/* What the last compaction must have left. */
static struct census take_census(const struct sim *s, const struct model *m)
{
    struct census c = {0};
    struct bytes live = {0};
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        uint64_t n_records = 0;
        size_t at = m->last[key];
        for (; at != 0 && m->events[at - 1].revision > m->compacted; n_records++) {
            at = m->events[at - 1].before;
        }
        const struct model_event *oldest = at == 0 ? NULL : &m->events[at - 1];
        n_records += oldest != NULL && (!oldest->deleted || oldest->revision == m->compacted);
        c.records += n_records;
        c.keys += n_records > 0;
        if (model_at(m, key, m->revision) != NULL) {
            keyspace_encode(s, model_at(m, key, m->revision), KEYSPACE_BARE, &live);
            c.live_keys++;
        }
    }
    c.live_bytes = live.len;
    bytes_deinit(&live);
    return c;
}

static uint64_t count_rows(struct engine *e, enum bucket bucket)
{
    struct store_read read = {0};
    struct backend_cursor *cursor = NULL;
    ASSERT(store_read_begin(e, &read, NULL) == OK);
    const struct backend_ops *ops = store_read_ops(&read);
    ASSERT(ops->cursor_open(read.read, bucket, (struct slice){0}, &cursor, NULL) == OK);
    uint64_t n_rows = 0;
    for (struct slice key, value; ops->cursor_next(cursor, &key, &value) == OK;) {
        n_rows++;
    }
    ops->cursor_close(&cursor);
    store_read_end(&read);
    return n_rows;
}

static void audit_usage(const struct node *n, const struct census *census)
{
    const Pintlepb__UsageRequest query = PINTLEPB__USAGE_REQUEST__INIT;
    struct usage *usage = NULL;
    ASSERT(usage_create(&query, &usage, NULL) == OK);
    while (engine_usage_step(n->m->engine, usage)) {
    }
    const Pintlepb__UsageResponse *report = usage_finish(usage);
    EXPECT_EQUAL(n, report->total->keys, census->live_keys);
    EXPECT_EQUAL(n, report->total->live_bytes, census->live_bytes);
    EXPECT_EQUAL(n, report->total->old_versions, census->records - census->live_keys);
    usage_destroy(&usage);
}

static void audit_leases(const struct node *n)
{
    const struct model *m = node_model(n);
    struct engine *e = n->m->engine;
    size_t n_leases = 0;
    for (size_t i = 0; i < SIM_LEASES; i++) {
        n_leases += m->lease_alive[i];
    }
    EXPECT_EQUAL(n, lease_count(e->leases), n_leases);
    EXPECT_EQUAL(n, count_rows(e, BUCKET_LEASE), n_leases);
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        const struct model_event *kv = model_at(m, key, m->revision);
        struct slice name = slice_pb(keys_name(&n->sim->keys, key));
        EXPECT_EQUAL(n, lease_of_key(e->leases, name), kv == NULL ? 0 : kv->lease);
    }
}

static void audit_store(const struct node *n)
{
    struct engine *e = n->m->engine;
    struct census census = take_census(n->sim, node_model(n));
    struct index_stats index = index_stats(e->index);
    index_check(e->index);
    EXPECT_EQUAL(n, index.keys, census.keys);
    EXPECT_EQUAL(n, index.live_keys, census.live_keys);
    EXPECT_EQUAL(n, index.keys + index.old_versions, census.records);
    EXPECT_EQUAL(n, count_rows(e, BUCKET_KEY), census.records);
    EXPECT_EQUAL(n, e->tail.head, e->tail.end);
    EXPECT_EQUAL(n, engine_backend_stats(e).open_reads, 0);
    EXPECT_EQUAL(n, e->db_size_bytes, backend_db_size(engine_backend_stats(e)));
    audit_usage(n, &census);
    audit_leases(n);
}

static void audit_agreement(const struct node *n, const struct node *leader)
{
    struct member_status status = member_status(n->m);
    const struct model *m = node_model(n);
    EXPECT_EQUAL(n, status.leader, leader->id);
    EXPECT_EQUAL(n, status.is_leader, n == leader);
    EXPECT_EQUAL(n, status.committed_index, m->n);
    EXPECT_EQUAL(n, status.term, m->log[m->n].term);
    for (size_t i = 0; i < m->n_members; i++) {
        EXPECT(n, m->members[i].id != n->id || status.is_learner != m->members[i].voter);
    }
    const struct digest *own = &n->m->engine->digest;
    size_t newest = (size_t)m->revision % DIGEST_LEVEL_POINTS;
    EXPECT_EQUAL(n, own->compacted, m->compacted);
    EXPECT_EQUAL(n, own->points[newest].revision, m->revision);
    EXPECT_EQUAL(n, own->points[newest].sum, leader->m->engine->digest.points[newest].sum);
    const struct digest_point *tables = n->m->engine->tables_digest.points;
    newest = m->n % DIGEST_LEVEL_POINTS;
    EXPECT_EQUAL(n, tables[newest].revision, m->n);
    EXPECT_EQUAL(n, tables[newest].sum, leader->m->engine->tables_digest.points[newest].sum);
}

void audit_at_rest(struct sim *s)
{
    uint64_t until = s->now + REST_NS_MAX;
    while (!s->violated && s->now < until && find_active(s) != NULL) {
        sim_run_until(s, s->now + 20u * MS);
    }
    const struct node *active = find_active(s);
    if (active != NULL) {
        sim_violation(s, "audit", "%s does not come to rest: %s", active->name, activity(active));
    }
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS && !s->violated; n++) {
        if (n->state == NODE_UP) {
            audit_store(n);
            audit_agreement(n, sim_leader(s));
        }
    }
}
