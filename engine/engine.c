/* engine.c - opening and closing, counters, pins. */
#include <stdlib.h>

#include "base/budget.h"
#include "base/rare.h"
#include "engine/auth.h"
#include "engine/capacity.h"
#include "engine/engine_internal.h"
#include "engine/membership.h"

/* --- pins
 * ------------------------------------------------------------------------------------------- */

void pins_init(struct pins *p)
{
    int rc = pthread_mutex_init(&p->lock, NULL);
    ASSERT(rc == 0);
    p->first = NULL;
    p->n = 0;
    p->n_forced = 0;
}

void pins_deinit(struct pins *p)
{
    ASSERT(p->n == 0);
    pthread_mutex_destroy(&p->lock);
}

static bool add_pin(struct pins *p, struct pin *pin, int64_t revision, uint64_t now_ms)
{
    atomic_init(&pin->lost, false);
    pin->revision = revision;
    pin->since_ms = now_ms;
    pin->prev = NULL;
    pthread_mutex_lock(&p->lock);
    bool room = pin->is_forced || p->n - p->n_forced < ENGINE_PINS_MAX;
    if (room) {
        pin->next = p->first;
        if (p->first != NULL) {
            p->first->prev = pin;
        }
        p->first = pin;
        p->n++;
        p->n_forced += pin->is_forced;
    }
    pthread_mutex_unlock(&p->lock);
    return room;
}

bool pins_add(struct pins *p, struct pin *pin, int64_t revision, uint64_t now_ms)
{
    pin->is_forced = false;
    return add_pin(p, pin, revision, now_ms);
}

void pins_force(struct pins *p, struct pin *pin, int64_t revision, uint64_t now_ms)
{
    pin->is_forced = true;
    ASSERT(add_pin(p, pin, revision, now_ms));
}

void pins_remove(struct pins *p, struct pin *pin)
{
    pthread_mutex_lock(&p->lock);
    if (pin->prev != NULL) {
        pin->prev->next = pin->next;
    } else {
        p->first = pin->next;
    }
    if (pin->next != NULL) {
        pin->next->prev = pin->prev;
    }
    p->n--;
    p->n_forced -= pin->is_forced;
    pthread_mutex_unlock(&p->lock);
}

bool pins_clear(struct pins *p, int64_t revision, uint64_t now_ms)
{
    bool clear = true;
    pthread_mutex_lock(&p->lock);
    for (struct pin *pin = p->first; pin != NULL; pin = pin->next) {
        if (pin->revision >= revision ||
            atomic_load_explicit(&pin->lost, memory_order_relaxed)) {
            continue;
        }
        if (now_ms > pin->since_ms && now_ms - pin->since_ms > ENGINE_PIN_MS_MAX) {
            RARE("a slow reader loses its pin");
            atomic_store_explicit(&pin->lost, true, memory_order_release);
        } else {
            RARE("a pin holds back a compaction");
            clear = false;
        }
    }
    pthread_mutex_unlock(&p->lock);
    return clear;
}

void pins_lose(struct pins *p)
{
    pthread_mutex_lock(&p->lock);
    for (struct pin *pin = p->first; pin != NULL; pin = pin->next) {
        atomic_store_explicit(&pin->lost, true, memory_order_release);
    }
    pthread_mutex_unlock(&p->lock);
}

void engine_note_time(struct engine *e, uint64_t now_ms)
{
    uint64_t known = atomic_load_explicit(&e->now_ms, memory_order_relaxed);
    while (known < now_ms &&
           !atomic_compare_exchange_weak_explicit(&e->now_ms, &known, now_ms, memory_order_relaxed,
                                                  memory_order_relaxed)) {
    }
}

/* --- metrics
 * ------------------------------------------------------------------------------------------ */

static double value_file_bytes(void *arg)
{
    return (double)engine_backend_stats(arg).file_bytes;
}

static double value_plain_bytes(void *arg)
{
    return (double)backend_plain_bytes(engine_backend_stats(arg));
}

static double value_db_size(void *arg)
{
    return (double)backend_db_size(engine_backend_stats(arg));
}

static double value_in_use_bytes(void *arg)
{
    return (double)backend_db_size_in_use(engine_backend_stats(arg));
}

static double value_pending_bytes(void *arg)
{
    return (double)engine_pending_bytes(arg);
}

static double value_open_reads(void *arg)
{
    return (double)engine_backend_stats(arg).open_reads;
}

static double value_keys(void *arg)
{
    const struct engine *e = arg;
    lock_read(e);
    int64_t n = index_live_keys(e->index);
    unlock(e);
    return (double)n;
}

static double value_revision(void *arg)
{
    return (double)engine_revision(arg);
}

static double value_compact_revision(void *arg)
{
    return (double)engine_compact_revision(arg);
}

static void create_callbacks(struct engine *e, struct metrics *m)
{
    static const struct {
        const char *name;
        const char *help;
        double (*value)(void *arg);
    } gauges[] = {
        {"etcd_mvcc_db_total_size_in_bytes",
         "Bytes that the quota counts: the store's file, or an eighth of its plain size if that is more.", value_db_size},
        {"etcd_mvcc_db_total_size_in_use_in_bytes",
         "Bytes that the quota counts, less the file's free pages.", value_in_use_bytes},
        {"pintle_store_file_size_bytes", "Bytes in the store's file, including free pages.", value_file_bytes},
        {"pintle_store_pending_bytes", "Bytes of changes that are applied, and not yet in the store's file.", value_pending_bytes},
        {"pintle_store_plain_size_bytes", "Bytes that the store would use without compression.", value_plain_bytes},
        {"etcd_mvcc_db_open_read_transactions", "Readers that hold a view of the store.",
         value_open_reads},
        {"etcd_debugging_mvcc_keys_total", "Keys that exist at the latest revision.", value_keys},
        {"etcd_debugging_mvcc_current_revision", "The latest revision that this member has applied.", value_revision},
        {"etcd_debugging_mvcc_compact_revision", "The revision below which history has been discarded.",
         value_compact_revision},
    };
    for (size_t i = 0; i < ARRAY_LEN(gauges); i++) {
        metrics_callback(m, gauges[i].name, gauges[i].help, NULL, 0, gauges[i].value, e);
    }
}

static void create_compaction_metrics(struct engine_metrics *x, struct metrics *m)
{
    x->compacted_keys = metrics_counter(m, "etcd_debugging_mvcc_db_compaction_keys_total",
                                        "Old versions of keys that compactions have removed.", NULL);
    x->compact_last = metrics_gauge(m, "etcd_debugging_mvcc_db_compaction_last",
                                    "When a compaction last finished, in seconds since 1970; 0 if none has since the start.", NULL);
    x->compact_pause =
        metrics_histogram(m, "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
                          "Milliseconds that one step of a compaction spent scanning the store.", NULL, 1, 2, 13);
    x->compact_total =
        metrics_histogram(m, "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
                          "Milliseconds from the start of a compaction to its end.", NULL, 100, 2, 14);
    x->index_pause = metrics_histogram(
        m, "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
        "Milliseconds for one step of compacting the in-memory key index.", NULL, 0.5, 2, 14);
}

static void create_metrics(struct engine *e, struct metrics *m)
{
    struct engine_metrics *x = &e->metrics;
    if (m == NULL) {
        return;
    }
    x->ranges = metrics_counter(m, "etcd_mvcc_range_total",
                                "Reads of a key or a range.", NULL);
    x->puts = metrics_counter(m, "etcd_mvcc_put_total", "Writes of a key, including those in transactions.",
                              NULL);
    x->deletes = metrics_counter(m, "etcd_mvcc_delete_total",
                                 "Deletions of a key or a range.", NULL);
    x->txns = metrics_counter(m, "etcd_mvcc_txn_total", "Writes that combined more than one operation.",
                              NULL);
    x->put_bytes = metrics_gauge(m, "etcd_debugging_mvcc_total_put_size_in_bytes",
                                 "Bytes of keys and values written since this member started.", NULL);
    x->leases_granted = metrics_counter(m, "etcd_debugging_lease_granted_total",
                                        "Leases that were created.", NULL);
    x->leases_revoked = metrics_counter(m, "etcd_debugging_lease_revoked_total",
                                        "Leases that have ended, on request or by expiry.", NULL);
    x->lease_ttl = metrics_histogram(m, "etcd_debugging_lease_ttl_total",
                                     "Seconds to live that new leases were given.", NULL, 1, 2, 24);
    x->commit = metrics_histogram(m, "etcd_disk_backend_commit_duration_seconds",
                                  "Seconds to commit a batch of changes to the store.", NULL,
                                  0.001, 2, 14);
    x->defrag =
        metrics_histogram(m, "etcd_disk_backend_defrag_duration_seconds",
                          "Seconds to defragment the store.", NULL, 0.1, 2, 13);
    x->hash =
        metrics_histogram(m, "etcd_mvcc_hash_duration_seconds",
                          "Seconds to hash the whole store for a Hash call.", NULL, 0.01, 2, 15);
    x->hash_rev = metrics_histogram(
        m, "etcd_mvcc_hash_rev_duration_seconds",
        "Seconds to hash the keys and their history up to a revision.", NULL, 0.01, 2, 15);
    x->defrag_inflight = metrics_gauge(
        m, "etcd_disk_defrag_inflight",
        "1 while the store is being defragmented.", NULL);
    create_compaction_metrics(x, m);
    create_callbacks(e, m);
}

/* --- opening
 * -------------------------------------------------------------------------------------------- */

static struct engine *create(const struct engine_config *cfg, struct home *home)
{
    struct engine *e = xcalloc(1, sizeof(*e));
    e->member_id = cfg->member_id;
    e->durable_index = UINT64_MAX;
    pthread_rwlockattr_t attr;
    int rc = pthread_rwlockattr_init(&attr);
    ASSERT(rc == 0);
    /* Readers come in a steady stream; the member loop must get in between them. */
    rc = pthread_rwlockattr_setkind_np(&attr, PTHREAD_RWLOCK_PREFER_WRITER_NONRECURSIVE_NP);
    ASSERT(rc == 0);
    rc = pthread_rwlock_init(&e->lock, &attr);
    ASSERT(rc == 0);
    pthread_rwlockattr_destroy(&attr);
    pins_init(&e->pins);
    hashes_init(&e->hashes);
    e->home = home_ref(home);
    e->quota_bytes = cfg->quota_bytes;
    engine_enforce_quota(e, cfg->quota_bytes);
    size_t sort_bytes = budget_of(cfg->memory_bytes, BUDGET_CALLS, ENGINE_SORT_BYTES_MAX);
    e->sort_bytes_max = sort_bytes > ENGINE_SORT_BYTES_MIN ? sort_bytes : ENGINE_SORT_BYTES_MIN;
    e->compaction_batch_limit =
        cfg->compaction_batch_limit > 0 ? cfg->compaction_batch_limit : 1000;
    e->compaction_pause_ms = cfg->compaction_pause_ms;
    e->events = cfg->events;
    e->events_arg = cfg->events_arg;
    e->clock = cfg->clock;
    e->index = index_create();
    e->leases = lease_table_create(cfg->min_lease_ttl_s);
    e->auth = auth_create();
    e->scratch = arena_create(ENGINE_SCRATCH_FIRST, ENGINE_SCRATCH_MAX);
    atomic_init(&e->revision, 1);
    atomic_init(&e->compact_revision, -1);
    atomic_init(&e->compact_finished, -1);
    atomic_init(&e->hashes_compactions, true);
    atomic_init(&e->compresses, cfg->compresses);
    atomic_init(&e->n_snapshots, 0);
    atomic_init(&e->generation, 0);
    e->index_target = -1;
    e->compacted_here = -1;
    return e;
}

static void finish_opening(struct engine *e, const struct engine_config *cfg)
{
    struct backend_stats store = engine_backend_stats(e);
    atomic_store_explicit(&e->db_size_bytes, backend_db_size(store), memory_order_relaxed);
    e->start.revision = e->mark.revision;
    if (!e->start.from_saved_index) {
        saved_index_reset(&e->saved, saved_scan_bytes(store.n_records, (uint64_t)store.in_use_bytes));
    }
    create_metrics(e, cfg->metrics);
}

enum err engine_open_on(const struct engine_config *cfg, struct home *home, struct engine **out,
                        struct err_ctx *ec)
{
    ASSERT(cfg->quota_bytes > 0);
    struct engine *e = create(cfg, home);
    enum err err = engine_restore(e, cfg->index_threads, ec);
    if (err != OK) {
        engine_close(&e);
        return err_wrap(ec, err, "load the store");
    }
    finish_opening(e, cfg);
    *out = e;
    return OK;
}

/* NULL: there is no saved index, or *why says what is wrong. Then its file is gone. */
static struct engine *open_with_saved_index(const struct engine_config *cfg, struct home *home,
                                            struct err_ctx *why)
{
    struct engine *e = create(cfg, home);
    saved_index_init(&e->saved, cfg);
    enum err err = saved_index_open(&e->saved, engine_backend_stats(e).fingerprint, why);
    if (err == ERR_NOT_FOUND) {
        *why = (struct err_ctx){{0}};
    } else if (err == OK && (err = engine_restore(e, 0, why)) == OK) {
        finish_opening(e, cfg);
        return e;
    } else {
        (void)err_wrap(why, err, SAVED_INDEX_NAME);
        engine_drop_saved_index(e);
    }
    engine_close(&e);
    return NULL;
}

enum err engine_open(const struct engine_config *cfg, struct engine **out, struct err_ctx *ec)
{
    ASSERT(cfg->backend != NULL);
    struct home *home = home_create(cfg->backend);
    struct err_ctx why = {{0}};
    struct engine *e = cfg->saved_index_dir != NULL ? open_with_saved_index(cfg, home, &why) : NULL;
    enum err err = OK;
    if (e == NULL && (err = engine_open_on(cfg, home, &e, ec)) == OK) {
        saved_index_init(&e->saved, cfg);
        e->start.rejection = why;
    }
    home_unref(&home); /* the engine has its own */
    if (err == OK) {
        *out = e;
    }
    return err;
}

const struct engine_start *engine_start(const struct engine *e)
{
    return &e->start;
}

void engine_close(struct engine **ep)
{
    struct engine *e = *ep;
    *ep = NULL;
    if (e == NULL) {
        return;
    }
    ASSERT(!e->is_applying);
    tail_deinit(&e->tail);
    rows_deinit(&e->rows);
    seal_deinit(&e->seal);
    removals_deinit(&e->compaction.list);
    saved_index_deinit(&e->saved);
    rows_deinit(&e->entry_rows);
    for (size_t i = 0; i < e->n_changes; i++) {
        buf_unref(&e->changes[i].kv);
    }
    free(e->changes);
    membership_deinit(e);
    index_destroy(&e->index);
    lease_table_destroy(&e->leases);
    auth_destroy(&e->auth);
    arena_destroy(&e->scratch);
    bytes_deinit(&e->reply);
    ASSERT(atomic_load(&e->n_snapshots) == 0);
    home_unref(&e->home);
    engine_close(&e->replaced);
    pins_deinit(&e->pins);
    hashes_deinit(&e->hashes);
    pthread_rwlock_destroy(&e->lock);
    free(e);
}

/* --- small questions
 * -------------------------------------------------------------------------------------- */

void engine_set_witness(struct engine *e, uint64_t index, uint64_t term, uint64_t chain)
{
    lock_write(e);
    ASSERT(index <= e->mark.index);
    e->mark.witness = (struct witness){index, term, chain};
    unlock(e);
}

void engine_log_durable(struct engine *e, uint64_t index)
{
    atomic_store(&e->durable_index, index);
}

void engine_witness(const struct engine *e, uint64_t *index, uint64_t *term, uint64_t *chain)
{
    *index = e->witness_at_open.index;
    *term = e->witness_at_open.term;
    *chain = e->witness_at_open.chain;
}

struct lease_table *engine_leases(struct engine *e)
{
    return e->leases;
}

struct auth *engine_auth(struct engine *e)
{
    return e->auth;
}

size_t engine_pending_bytes(const struct engine *e)
{
    return atomic_load_explicit(&e->pending_bytes, memory_order_relaxed);
}

int64_t engine_revision(const struct engine *e)
{
    return atomic_load_explicit(&e->revision, memory_order_acquire);
}

int64_t engine_physical_compact_revision(const struct engine *e)
{
    return atomic_load_explicit(&e->compact_finished, memory_order_acquire);
}

int64_t engine_compact_revision(const struct engine *e)
{
    return atomic_load_explicit(&e->compact_revision, memory_order_acquire);
}

uint64_t engine_applied_index(const struct engine *e)
{
    return atomic_load_explicit(&e->applied_index, memory_order_acquire);
}

uint64_t engine_applied_term(const struct engine *e)
{
    return atomic_load_explicit(&e->applied_term, memory_order_acquire);
}

struct backend_stats engine_backend_stats(const struct engine *e)
{
    lock_read(e);
    struct backend *b = e->home->backend;
    struct backend_stats stats = b->ops->stats(b);
    unlock(e);
    return stats;
}

void engine_enforce_quota(struct engine *e, int64_t quota_bytes)
{
    atomic_store_explicit(&e->enforced_quota_bytes, quota_bytes, memory_order_relaxed);
}

int64_t engine_quota_bytes(const struct engine *e)
{
    return e->quota_bytes;
}

/* Uncommitted values count at their best compression, so that they raise no false alarm. Values that
 * do not compress can therefore exceed the quota by one commit. */
static int64_t pending_quota_bytes(const struct engine *e)
{
    int64_t n_bytes = (int64_t)engine_pending_bytes(e);
    return engine_compresses(e) ? n_bytes / BACKEND_PLAIN_PARTS : n_bytes;
}

int64_t engine_quota_used_bytes(const struct engine *e)
{
    return backend_db_size(engine_backend_stats(e)) + pending_quota_bytes(e);
}

/* An empty store has 36 KiB here and 20 KiB in etcd, whose small buckets lie inside the page that names them: the difference does not count
 * towards the quota, so that one of a few pages holds as much. What is pending counts too: it will be in the file in a moment. */
#define EMPTY_EXTRA_BYTES (16 << 10)

bool engine_quota_fits(const struct engine *e, int64_t cost)
{
    int64_t quota_bytes = atomic_load_explicit(&e->enforced_quota_bytes, memory_order_relaxed);
    if (cost == 0 || quota_bytes == INT64_MAX) {
        return true;
    }
    int64_t stored = atomic_load_explicit(&e->db_size_bytes, memory_order_relaxed) - EMPTY_EXTRA_BYTES;
    int64_t size = (stored > 0 ? stored : 0) + pending_quota_bytes(e);
    return size < quota_bytes && cost < quota_bytes - size;
}
