/* recover.c - from what is on disk to a member that may run.
 *
 * The log says what was decided, the store holds the state up to its applied index and remembers a witness: index, term and chain
 * hash of a log entry that was durable when it was applied. On open the two are checked against each other, always: a log that
 * ends before the store's applied index, or whose chain differs at the witness, has lost or changed acknowledged entries, and a
 * member must not run on it. salvage.c replaces such a log.
 */
#include "raft/member/compression.h"
#include "raft/member/internal.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/large_reply.h"
#include "engine/own_alarm.h"
#include "engine/lease.h"

struct replay {
    struct raft_entry *entries; /* contiguous; first index is base + 1 */
    size_t n, cap;
    bool any;
    uint64_t base;
    uint64_t keep_above; /* entries at or below are not kept: the store has them, and no follower will ask for them */
    uint64_t base_term;  /* term of the entry at `base` */
    struct wal_hard_state hs;
    uint64_t first_index;
    uint64_t last_index, rewritten_to; /* for struct catch_up */
    uint64_t witness_index, witness_chain;
    bool witness_seen, witness_differs;
    uint64_t installed_index, installed_term; /* the store came as a snapshot of these, and the log may not follow yet */
    bool installed_seen; /* the log holds that very entry */
};

static void drop_from(struct replay *r, uint64_t index)
{
    while (r->n > 0 && r->entries[r->n - 1].index >= index) {
        buf_unref(&r->entries[r->n - 1].data);
        r->n--;
    }
}

static enum err on_entry(void *arg, const struct wal_entry *e, uint64_t chain)
{
    struct replay *r = arg;
    if (!r->any) {
        r->any = true;
        r->first_index = e->index;
    }
    if (e->index <= r->last_index && r->last_index > r->rewritten_to) {
        r->rewritten_to = r->last_index;
    }
    r->last_index = e->index;
    if (e->index == r->witness_index) {
        /* An overwritten entry shows up again later; the last one counts. */
        r->witness_seen = true;
        r->witness_differs = chain != r->witness_chain;
    }
    if (e->index <= r->installed_index) {
        r->installed_seen = e->index == r->installed_index && e->term == r->installed_term;
    }
    drop_from(r, e->index);
    if (e->index <= r->keep_above) {
        r->base = e->index;
        r->base_term = e->term;
        return OK;
    }
    if (r->n == r->cap) {
        r->cap = r->cap == 0 ? 1024 : 2 * r->cap;
        r->entries = xrealloc(r->entries, r->cap * sizeof(*r->entries));
    }
    r->entries[r->n++] = (struct raft_entry){.index = e->index, .term = e->term, .type = (enum raft_entry_type)e->type,
                                             .data = e->data == NULL ? NULL : buf_ref(e->data)};
    return OK;
}

static enum err on_hard_state(void *arg, const struct wal_hard_state *hs)
{
    ((struct replay *)arg)->hs = *hs;
    return OK;
}

/* --- a new cluster --------------------------------------------------------------------------------------- */

/* The member as etcd writes it into the context of the entry that adds it. */
static struct buf *founding_entry(const struct member_peer *p)
{
    struct bytes context = {0};
    change_context(&context, p->id, p->name, p->peer_urls, false, -1);
    struct buf *out = change_entry(RAFT_CONF_ADD_NODE, p->id, 0, bytes_slice(&context));
    bytes_deinit(&context);
    return out;
}

/* The founding members as entries 1..n of term 1, committed from the start: into an empty log. */
static enum err bootstrap(struct member *m, struct wal *w, struct err_ctx *ec)
{
    size_t n = m->cfg.n_initial;
    ASSERT(n > 0);
    struct wal_entry *entries = xcalloc(n, sizeof(*entries));
    for (size_t i = 0; i < n; i++) {
        entries[i] = (struct wal_entry){.index = i + 1, .term = 1, .type = RAFT_ENTRY_CONF_CHANGE,
                                        .data = founding_entry(&m->cfg.initial[i])};
    }
    bool certain = n == 1 || m->cfg.doubt_if_empty == RAFT_DOUBT_NONE;
    uint64_t vote = certain ? RAFT_NONE : raft_doubt_vote(m->cfg.doubt_if_empty);
    struct wal_batch batch = {.has_hard_state = true, .hard_state = {1, vote, n}, .entries = entries, .n_entries = n};
    enum err e = wal_append(w, &batch, NULL, ec);
    for (size_t i = 0; i < n; i++) {
        buf_unref(&entries[i].data);
    }
    free(entries);
    return e;
}

/* --- log and store against each other ---------------------------------------------------------------------- */

static enum err check(struct member *m, const struct replay *r, uint64_t applied, struct err_ctx *ec)
{
    const char *dir = m->cfg.wal_dir;
    uint64_t last = wal_last(m->wal).index;
    uint64_t first = r->any ? r->first_index : last + 1; /* a log may hold no entry, and yet know where it stands */
    if (first > applied + 1) {
        return err_set(ec, ERR_CORRUPT, "log in %s begins at entry %" PRIu64 ", but the store ends at entry %" PRIu64, dir, first, applied);
    }
    if (last < applied) {
        return err_set(ec, ERR_CORRUPT, "log in %s ends at entry %" PRIu64 ", but entry %" PRIu64 " was applied: acknowledged entries are lost",
                       dir, last, applied);
    }
    if (r->witness_seen && r->witness_differs) {
        return err_set(ec, ERR_CORRUPT, "log in %s differs at entry %" PRIu64 " from what was applied", dir, r->witness_index);
    }
    return OK;
}

static void copy_ids(struct raft_ids *out, const uint64_t *ids, size_t n)
{
    static_assert(ENGINE_CONF_MAX <= RAFT_MEMBERS_MAX, "every configuration of the engine fits into raft's");
    out->n = n;
    memcpy(out->id, ids, n * sizeof(*ids));
}

void member_engine_conf(const struct member *m, struct raft_conf_state *out)
{
    struct engine_conf *c = xcalloc(1, sizeof(*c));
    engine_conf(m->engine, c);
    copy_ids(&out->voters, c->voters, c->n_voters);
    copy_ids(&out->learners, c->learners, c->n_learners);
    copy_ids(&out->voters_outgoing, c->voters_outgoing, c->n_voters_outgoing);
    copy_ids(&out->learners_next, c->learners_next, c->n_learners_next);
    out->auto_leave = c->auto_leave;
    free(c);
}

static enum err create_raft(struct member *m, const struct replay *r, uint64_t applied, struct err_ctx *ec)
{
    /* What was applied was committed, though the log may know of an older commit index. */
    struct raft_hard_state hs = {r->hs.term, r->hs.vote, r->hs.commit < applied ? applied : r->hs.commit};
    /* A store that came as a snapshot may be of a later term than the log had heard of. */
    if (engine_applied_term(m->engine) > hs.term && applied > 0) {
        hs.term = engine_applied_term(m->engine);
        hs.vote = raft_doubt_of_vote(hs.vote) == RAFT_DOUBT_NONE ? RAFT_NONE : hs.vote;
    }
    struct raft_config *rc = xcalloc(1, sizeof(*rc));
    rc->id = m->cfg.member_id;
    rc->heartbeat_ticks = 1;
    rc->election_ticks = m->cfg.election_ms / m->cfg.heartbeat_ms;
    rc->max_append_bytes = RAFT_APPEND_BYTES;
    rc->max_inflight = RAFT_INFLIGHT;
    rc->max_inflight_bytes = m->budgets.inflight_bytes;
    rc->max_uncommitted_bytes = m->budgets.uncommitted_bytes;
    rc->pre_vote = m->cfg.pre_vote;
    rc->check_quorum = true;
    rc->detects_loss = true;
    rc->saves_messages = true;
    rc->has_run = suspect_has_run(m);
    rc->apply_before_durable = true; /* enough others hold it; engine_log_durable keeps the store behind the log */
    rc->seed = m->cfg.member_id ^ clock_wall_ns(m->cfg.clock);
    rc->hard_state = hs;
    rc->snapshot_index = r->base;
    rc->snapshot_term = r->base_term;
    rc->applied = applied;
    member_engine_conf(m, &rc->conf);
    rc->entries = r->entries;
    rc->n_entries = r->n;
    enum err e = raft_create(rc, &m->raft, ec);
    free(rc);
    if (e == OK) {
        raft_suspect(m->raft, m->suspect.loss.term, m->suspect.loss.index);
        history_start(m);
        forks_draw(m);
    }
    return err_wrap(ec, e, "log in %s", m->cfg.wal_dir);
}

static void replay_deinit(struct replay *r)
{
    drop_from(r, 0);
    free(r->entries);
    *r = (struct replay){0};
}

/* How many of the applied entries stay in memory, for followers that are a little behind. */
static uint64_t catch_up(const struct member *m)
{
    struct engine_conf *c = xcalloc(1, sizeof(*c));
    engine_conf(m->engine, c);
    bool alone = c->n_voters + c->n_learners <= 1;
    free(c);
    return alone ? 0 : m->cfg.catch_up_entries;
}

/* Make *r begin at an entry whose term is known. */
static void find_base(struct member *m, struct replay *r, uint64_t applied)
{
    if (r->n > 0 && r->entries[0].index == r->base + 1 && (r->base_term != 0 || r->base == 0)) {
        return; /* at what was seen last, or at the log's very beginning */
    }
    if (r->n > 0 && r->entries[0].index <= applied) {
        RARE("a start takes its first entry as the log's base");
        r->base = r->entries[0].index; /* the oldest entry that is there */
        r->base_term = r->entries[0].term;
        buf_unref(&r->entries[0].data);
        memmove(r->entries, r->entries + 1, (r->n - 1) * sizeof(*r->entries));
        r->n--;
        return;
    }
    r->base = applied;
    r->base_term = applied == 0 ? 0 : engine_applied_term(m->engine);
}

/* Open the log and read it into *r. */
static enum err replay_log(struct member *m, const struct wal_config *wc, struct replay *r, struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(m->engine);
    uint64_t keep = catch_up(m);
    *r = (struct replay){.keep_above = applied > keep ? applied - keep : 0};
    uint64_t witness_term = 0;
    engine_witness(m->engine, &r->witness_index, &witness_term, &r->witness_chain);
    (void)engine_installed(m->engine, &r->installed_index, &r->installed_term);
    struct wal_visitor v = {.entry = on_entry, .hard_state = on_hard_state, .arg = r};
    struct wal_identity id = {0, 0};
    enum err e = wal_open(wc, &v, &m->wal, &id, ec);
    if (e == OK && (id.cluster_id != m->cfg.cluster_id || id.member_id != m->cfg.member_id)) {
        e = err_set(ec, ERR_FOREIGN, "log in %s belongs to member %" PRIx64 " of cluster %" PRIx64, m->cfg.wal_dir, id.member_id, id.cluster_id);
    }
    return e;
}

static enum err replay_again(struct member *m, const struct wal_config *wc, struct replay *r, struct err_ctx *ec)
{
    wal_close(&m->wal);
    replay_deinit(r);
    return replay_log(m, wc, r, ec);
}

static enum err create_log(struct member *m, const struct wal_config *wc, struct err_ctx *ec)
{
    struct wal *w = NULL;
    enum err e = wal_create(wc, (struct wal_identity){m->cfg.cluster_id, m->cfg.member_id}, 1, &w, ec);
    wal_close(&w);
    return e;
}

/* --- a snapshot was installed, and then the power went ------------------------------------------------------- */

static bool log_follows(const struct member *m, const struct replay *r)
{
    if (r->installed_index == 0 || r->installed_seen) {
        return true;
    }
    /* A log that begins even later has followed long ago: the store is an older copy. */
    return (r->any ? r->first_index : wal_last(m->wal).index + 1) > r->installed_index;
}

static enum err let_log_follow(struct member *m, const struct wal_config *wc, struct replay *r, struct err_ctx *ec)
{
    log_info(m->cfg.log, "starting the log again behind an installed snapshot", F_UINT("snapshot-index", r->installed_index));
    struct wal_batch batch = {.restart_at = r->installed_index + 1};
    enum err e = wal_append(m->wal, &batch, NULL, ec);
    return e == OK ? replay_again(m, wc, r, ec) : e;
}

/* --- opening --------------------------------------------------------------------------------------------------- */

/* A log that is there and empty, with nothing applied: the member was stopped before it was founded. One that joins stays empty
 * until the leader sends, and so does a log that has replaced a damaged one. */
static enum err found(struct member *m, const struct wal_config *wc, struct replay *r, struct err_ctx *ec)
{
    if (m->cfg.joining || m->cfg.n_initial == 0 || r->hs.term != 0 || r->hs.vote != RAFT_NONE) {
        return OK;
    }
    enum err e = bootstrap(m, m->wal, ec);
    return e == OK ? replay_again(m, wc, r, ec) : e;
}

/* Open the log, or begin one. ERR_CORRUPT: it cannot be used, and *r holds what could be read. */
static enum err load_log(struct member *m, const struct wal_config *wc, struct replay *r,
                         struct err_ctx *ec)
{
    uint64_t applied = engine_applied_index(m->engine);
    bool exists = false;
    enum err e = wal_exists(m->cfg.vfs, m->cfg.wal_dir, &exists, ec);
    if (e == OK && !exists) {
        e = salvage_check_absent(m, ec);
    }
    if (e == OK && !exists) {
        m->cfg.force_new_cluster = false; /* there is no cluster to leave yet */
        e = create_log(m, wc, ec);
    }
    if (e == OK) {
        struct wal_config first = *wc;
        first.is_new = !exists;
        e = replay_again(m, &first, r, ec);
    }
    if (e == OK && !r->any && applied == 0 && wal_last(m->wal).index == 0) {
        e = found(m, wc, r, ec);
    }
    if (e == OK && !log_follows(m, r)) {
        RARE("a start lets the log follow an installed snapshot");
        e = let_log_follow(m, wc, r, ec);
    }
    return e == OK ? check(m, r, applied, ec) : e;
}

/* Readable entries above the applied one are kept if the log agrees with the store about it. */
static struct salvage salvage_of(const struct member *m, const struct replay *r)
{
    uint64_t applied = engine_applied_index(m->engine);
    struct salvage s = {.hard_state = r->hs,
                        .contradicts_store = m->wal != NULL && r->witness_differs};
    if (r->n == 0 || r->entries[0].index > applied + 1 || r->entries[r->n - 1].index <= applied) {
        return s;
    }
    size_t skip = (size_t)(applied + 1 - r->entries[0].index);
    uint64_t term = skip > 0 ? r->entries[skip - 1].term : r->base_term;
    if (!r->witness_differs && (applied == 0 || term == engine_applied_term(m->engine))) {
        s.entries = r->entries + skip;
        s.n_entries = r->n - skip;
    }
    return s;
}

static enum err open_log(struct member *m, struct err_ctx *ec)
{
    struct wal_config wc = {.vfs = m->cfg.vfs, .dir = m->cfg.wal_dir, .segment_bytes = m->cfg.segment_bytes, .no_sync = m->cfg.no_sync};
    uint64_t applied = engine_applied_index(m->engine);
    struct replay r = {0};
    enum err e = load_log(m, &wc, &r, ec);
    if (e == ERR_CORRUPT) {
        RARE("a start salvages a damaged log");
        struct salvage readable = salvage_of(m, &r);
        e = salvage_log(m, &wc, &readable, ec);
        e = e == OK ? load_log(m, &wc, &r, ec) : e;
    }
    e = e == OK ? force_resume(m, ec) : e;
    if (e == OK && m->cfg.force_new_cluster) {
        e = force_append(m, &(struct force_log){r.entries, r.n, r.hs}, ec);
        e = e == OK ? replay_again(m, &wc, &r, ec) : e;
    }
    if (e == OK) {
        e = salvage_settle(m, &wc, &r.hs, ec);
    }
    e = e == OK ? force_finish(m, ec) : e;
    if (e == OK) {
        if (r.installed_index != 0) {
            engine_log_follows(m->engine);
        }
        m->positions[0] = wal_last(m->wal);
        m->durable_index = m->positions[0].index;
        m->catch_up.vfs = wc.vfs;
        uint64_t n_segments = wal_stats(m->wal).n_segments;
        m->catch_up.found_bytes = n_segments > 3 ? (n_segments - 3) * wc.segment_bytes : 0;
        m->catch_up.durable_index = m->catch_up.log_end = m->durable_index;
        m->catch_up.rewritten_to = r.rewritten_to;
        engine_log_durable(m->engine, m->durable_index);
        m->n_positions = m->positions[0].term != 0 ? 1 : 0;
        find_base(m, &r, applied);
        e = create_raft(m, &r, applied, ec);
    }
    replay_deinit(&r);
    return e;
}

static void create_metrics(struct member *m)
{
    struct metrics *x = m->cfg.metrics;
    m->measure = measure_create(x);
    m->proposals_failed = metrics_counter(x, "etcd_server_proposals_failed_total", "Proposals that were refused, timed out or were lost in a change of leader.", NULL);
    m->leader_changes = metrics_counter(x, "etcd_server_leader_changes_seen_total", "Times that this member learned of a new leader.", NULL);
    m->proposals_pending = metrics_gauge(x, "etcd_server_proposals_pending", "Proposals from this member that are waiting for their result.", NULL);
    m->heartbeat_failures = metrics_counter(x, "etcd_server_heartbeat_send_failures_total",
                                            "Times that this member, as leader, stalled for more than three heartbeat intervals.", NULL);
    m->slow_reads = metrics_counter(x, "etcd_server_slow_read_indexes_total",
                                    "Times that a read index was requested again because no answer came in time.", NULL);
    m->lease_expired = metrics_counter(x, "etcd_debugging_server_lease_expired_total", "Leases that this member, as leader, found expired and proposed to revoke.", NULL);
    m->stuck_leases = metrics_gauge(x, "pintle_stuck_leases", "Expired leases that this member, as leader, lacks the disk space or memory to revoke.", NULL);
}

/* Contexts of reads are never used again, not after a restart either: a late answer to a question of the life before must not
 * answer one of this. So they begin at a place that depends on everything that differs. */
static uint64_t first_read_context(const struct member *m)
{
    struct raft_status rs;
    raft_status(m->raft, &rs);
    const uint64_t parts[] = {clock_wall_ns(m->cfg.clock), clock_now_ns(m->cfg.clock), m->cfg.member_id, rs.last_index, rs.hard_state.term};
    return (m->cfg.member_id & 0xffffu) << 48 | (hash64(parts, sizeof(parts)) & 0xffffff000000u);
}

enum err member_open(const struct member_config *cfg, struct member **out, struct err_ctx *ec)
{
    struct member *m = xcalloc(1, sizeof(*m));
    m->cfg = *cfg;
    m->budgets = member_budgets_of(cfg->memory_bytes);
    m->request_timeout_ms = MEMBER_REQUEST_BASE_MS + 2u * cfg->election_ms;
    create_metrics(m);
    queue_init(&m->inbox, MEMBER_INBOX_MAX, NULL, NULL);
    m->now_ms = clock_now_ms(cfg->clock);
    uint64_t wall_ms = clock_wall_ns(cfg->clock) / 1000000u;
    atomic_store(&m->next_id, (cfg->member_id & 0xffffu) << 48 | (wall_ms & 0xffffffffffu) << 8);
    atomic_store(&m->no_leader_since_ms, m->now_ms);
    uint32_t election_ticks = cfg->election_ms / cfg->heartbeat_ms;
    uint64_t min_ttl_ms = (uint64_t)(3u * election_ticks / 2u) * cfg->heartbeat_ms;
    m->engine_cfg = (struct engine_config){
        .backend = cfg->backend,
        .cluster_id = cfg->cluster_id,
        .member_id = cfg->member_id,
        .quota_bytes = cfg->quota_bytes,
        .memory_bytes = cfg->memory_bytes,
        .min_lease_ttl_s = (int64_t)((min_ttl_ms + 999u) / 1000u),
        .compaction_batch_limit = cfg->compaction_batch_limit * (cfg->compaction_pause_ms == 0 ? COMPACTION_BATCHES_PER_COMMIT : 1u),
        .index_threads = cfg->index_threads,
        .saved_index_dir = cfg->saved_index_dir,
        .vfs = cfg->vfs,
        .no_sync = cfg->no_sync,
        .compaction_pause_ms = cfg->compaction_pause_ms,
        .metrics = cfg->metrics,
        .events = &member_engine_events,
        .events_arg = m,
        .clock = cfg->clock,
    };
    enum err e = engine_open(&m->engine_cfg, &m->engine, ec);
    m->engine_cfg.backend = NULL;
    if (e == OK) {
        announce_saved_index(m);
        engine_set_max_learners(m->engine, cfg->max_learners);
        m->former_plain_bytes = cfg->former_plain_bytes;
        member_want_compression(m, cfg->compresses);
        quota_review(m);
        duties_bounded_open(m);
        m->compacted_to = engine_physical_compact_revision(m->engine);
        m->rewrite.compacted_at_ms = clock_now_ms(cfg->clock);
        m->rewrite.compacted = cfg->quota_alarm_clears && engine_has_own_alarm(m->engine); /* the last run may have ended before its rewrite */
        e = history_open(m, ec);
    }
    if (e == OK) {
        e = engine_load_terms(m->engine, &m->terms, ec);
    }
    if (e == OK) {
        e = open_log(m, ec);
    }
    if (e != OK) {
        member_close(&m);
        return e;
    }
    m->read_last_ctx = first_read_context(m);
    *out = m;
    return OK;
}

void member_connect(struct member *m, const struct member_log *log, const struct member_store *store)
{
    m->log = *log;
    m->store = *store;
}

struct wal *member_take_wal(struct member *m)
{
    struct wal *w = m->wal;
    ASSERT(w != NULL);
    m->wal = NULL;
    return w;
}

/* What others left in the inbox after the last turn. */
static void drain(struct member *m)
{
    struct qnode *node = queue_take_all(&m->inbox);
    while (node != NULL) {
        struct qnode *next = node->next;
        struct inbox_head *head = (struct inbox_head *)(void *)node;
        if (head->kind > MEMBER_NEWS_LOG) {
            struct news *n = CONTAINER_OF(head, struct news, head);
            if (n->message != NULL) {
                raft_message_destroy(&n->message);
            }
            free(n);
        }
        node = next;
    }
}

static void free_waiting(struct member *m)
{
    while (m->first_batch != NULL) { /* durable too late to be heard of, or never */
        struct log_batch *b = m->first_batch;
        m->first_batch = b->next;
        log_batch_free(b);
    }
    if (m->install_batch != NULL) {
        log_batch_free(m->install_batch);
    }
    if (m->install != NULL) { /* put in place or not, it was not answered */
        member_stage_discard(m, &m->install->staged);
        raft_message_destroy(&m->install->message);
    }
    if (m->work.install != NULL) {
        member_stage_discard(m, &m->work.install->staged);
        raft_message_destroy(&m->work.install->message);
    }
    paced_job_deinit(&m->work.job); /* it is paused only if the member ends without a last turn */
    buf_unref(&m->apply.result.body);
    large_reply_close(&m->apply.result.large);
    for (size_t i = 0; i < m->n_turn_batches; i++) {
        event_batch_unref(&m->turn_batches[i]);
    }
    apply_drop(m, UINT64_MAX);
    for (size_t i = 0; i < m->n_out; i++) {
        raft_message_destroy(&m->out[i]);
    }
    for (size_t i = 0; i < m->n_held_proposals; i++) {
        raft_message_destroy(&m->held_proposals[i].message);
    }
}

void member_close(struct member **mp)
{
    struct member *m = *mp;
    if (m == NULL) {
        return;
    }
    *mp = NULL;
    ASSERT(m->threads == NULL);
    drain(m);
    free_waiting(m);
    catch_up_deinit(&m->catch_up);
    raft_destroy(&m->raft);
    wal_close(&m->wal);
    engine_close(&m->engine);
    queue_deinit(&m->inbox);
    bytes_deinit(&m->terms);
    free(m->apply.v);
    cold_deinit(&m->apply.cold);
    free(m->out);
    free(m->held_proposals);
    free(m->batch);
    free(m->batch_ops);
    free(m->turn_batches);
    auto_compact_deinit(&m->auto_compact);
    duties_bounded_close(m);
    measure_destroy(&m->measure);
    quota_deinit(&m->quota);
    free(m);
}
