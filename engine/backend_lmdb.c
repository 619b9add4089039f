/* backend_lmdb.c - the backend on LMDB.
 *
 * Files in the directory, which is locked with flock as long as the backend is open:
 *
 *     store.mdb, store.mdb-lock             the environment
 *     store.mdb.new, store.mdb.new-lock     one being made, by creation or defragmentation
 *     store.mdb.incoming, ...-lock          one being made of a snapshot (store_place_lmdb)
 *
 * A new environment is opened under its temporary name, filled, synced, and then renamed together
 * with its lock file; it works on through its open descriptors. So two environments that are open
 * at the same time never share a lock file, and a crash at any point leaves store.mdb whole, with
 * at most files named store.mdb.new* that the next open removes. (A stale store.mdb-lock is set up
 * anew by LMDB.)
 *
 * Readers     A read is lent from a pool of reset transactions that keep their slots in LMDB's
 *             reader table; to renew one takes no system call. Each holds a reference to its
 *             environment: the one that defragmentation replaced is closed by its last user.
 * Writer      An error while storing is final: `failed` answers every later begin. Trying again
 *             after a failed sync would corrupt the file. A transaction may be large: beyond 131,071
 *             dirty pages LMDB spills by itself, but the engine's flushes stay far below.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "base/condition.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/backend_lmdb_internal.h"
#include "engine/capacity.h"
#include "engine/install.h"
#include "engine/stored_record.h"

#define STORE_NAME "store.mdb"
#define STORE_LOCK STORE_NAME "-lock"
#define NEW_NAME STORE_NAME ".new"
#define NEW_LOCK NEW_NAME "-lock"
#define INCOMING_NAME STORE_NAME ".incoming"
#define INCOMING_LOCK INCOMING_NAME "-lock"

/* Before 0.9.30, LMDB chose where to split a page by a rule for pages of 4 KiB (ITS#9806). */
#define SPLIT_FIX_PATCH 30
#define OLD_SPLIT_PAGE_BYTES 4096u

#define READS_MAX                                                                                  \
    (LMDB_READERS_MAX - 8u) /* a few slots stay for free-page walks and foreign tools */
/* with more lists than this, free pages are counted once a second */
#define FREE_LISTS_EVERY_COMMIT THRESHOLD(4096u, 16u)
/* Rewriting fewer bytes of the lists of free pages is an ordinary cost of a commit. */
#define SEARCH_BYTES_MIN THRESHOLD(64 << 10, 256)
/* A search passes over so many numbers of pages in the time that a defragmentation takes for a byte. */
#define SEARCH_STEPS_PER_BYTE 4
#define DISK_FULL_BYTES (1u << 20) /* with less room left, a failed write is the disk's fullness   \
                                    */

static bool key_fits(struct slice key)
{
    return key.len > 0 && key.len <= BACKEND_KEY_BYTES_MAX;
}

/* --- environments in use
 * --------------------------------------------------------------------------- */

static void lock(struct lmdb *l)
{
    (void)pthread_mutex_lock(&l->lock);
}

static void unlock(struct lmdb *l)
{
    (void)pthread_mutex_unlock(&l->lock);
}

static bool add_pages(void *arg, const size_t *pages, size_t n)
{
    (void)pages;
    *(uint64_t *)arg += n;
    return true;
}

static bool free_lists_are_short(const struct lmdb_env *env)
{
    MDB_txn *txn = NULL;
    MDB_stat st = {0};
    if (mdb_txn_begin(env->mdb, NULL, MDB_RDONLY, &txn) != MDB_SUCCESS) {
        return false;
    }
    bool is_short =
        mdb_stat(txn, 0, &st) == MDB_SUCCESS && st.ms_entries <= FREE_LISTS_EVERY_COMMIT;
    RARE_IF(!is_short, "LMDB's free lists are too long to count at each commit");
    mdb_txn_abort(txn);
    return is_short;
}

/* Writer's thread. Sizes are news, not state: when free pages cannot be counted the last number
 * stays. */
void lmdb_measure(struct lmdb *l, bool always)
{
    struct timespec now = {0};
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    /* Of a copy, only the file's size is needed. */
    if (!l->is_copy &&
        (always || now.tv_sec > l->counted_at.tv_sec + 1 || free_lists_are_short(l->current))) {
        uint64_t n = 0;
        struct err_ctx ec;
        if (lmdb_free_lists(l->current, add_pages, &n, &ec) == OK) {
            l->free_pages = n;
        }
        l->counted_at = now;
    }
    MDB_envinfo info;
    (void)mdb_env_info(l->current->mdb, &info); /* fails only for a NULL argument */
    uint64_t pages = (uint64_t)info.me_last_pgno + 1;
    uint64_t used = pages > l->free_pages ? pages - l->free_pages : 0;
    uint32_t page_bytes = l->current->page_bytes;
    atomic_store_explicit(&l->file_bytes, (int64_t)(pages * page_bytes), memory_order_relaxed);
    atomic_store_explicit(&l->in_use_bytes, (int64_t)(used * page_bytes), memory_order_relaxed);
}

/* --- writing
 * ------------------------------------------------------------------------------------------ */

/* LMDB reports a write that was cut short as EIO. */
enum err lmdb_or_full(const struct lmdb *l, enum err e, struct err_ctx *ec)
{
    struct statvfs st;
    bool full = e == ERR_IO && statvfs(l->dir, &st) == 0 &&
                (uint64_t)st.f_bavail * st.f_frsize < DISK_FULL_BYTES;
    return full ? err_wrap(ec, ERR_NO_DISK, "the disk is full") : e;
}

enum err lmdb_failed_write(struct lmdb *l, int rc, const char *what, struct err_ctx *ec)
{
    enum err e = lmdb_or_full(l, lmdb_fail(ec, rc, what), ec);
    l->failed = e;
    return err_wrap(ec, e, "store in %s", l->dir);
}

static enum err l_begin(struct backend *b, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn == NULL);
    if (l->failed != OK) {
        return err_set(ec, l->failed, "store in %s: failed before", l->dir);
    }
    enum err e = lmdb_sums_load(l->current, &l->sums, ec);
    if (e != OK) {
        return e;
    }
    if (l->committed.commit != 0 && memcmp(l->sums.of, l->committed.of, sizeof(l->sums.of)) != 0) {
        return err_set(ec, ERR_CORRUPT, "store in %s: the last commit is gone", l->dir);
    }
    /* A reader that was killed, such as mdb_copy, would keep freed pages from being used again. */
    (void)mdb_reader_check(l->current->mdb, NULL); /* tried again at the next write */
    int rc = mdb_txn_begin(l->current->mdb, NULL, 0, &l->txn);
    return rc == MDB_SUCCESS ? OK : lmdb_failed_write(l, rc, "begin", ec);
}

/* Take the pair of this key out of its bucket's sum. After an error the write fails as well. */
static void subtract(struct lmdb *l, enum bucket k, struct slice key)
{
    MDB_val mk = val_of(key);
    MDB_val old;
    if (mdb_get(l->txn, l->current->dbis[k], &mk, &old) == MDB_SUCCESS) {
        l->sums.of[k] -= lmdb_pair_hash(k, key, slice_of_val(old));
        if (k == BUCKET_KEY) {
            record_count_savings(&l->savings, -1, slice_of_val(old));
        }
    }
}

/* LMDB splits a page of many rows in the middle, unless the new row exceeds a sixteenth of a page.
 * If one half has only tiny rows, the new one may not fit the other: MDB_PAGE_FULL. Roles and users
 * can be that tiny, so a placeholder of that size makes room for them first. */
static int make_room(struct lmdb *l, enum bucket k, MDB_val key)
{
    MDB_val placeholder = {.mv_size = l->current->page_bytes / 16};
    bool is_needed = k == BUCKET_AUTH_ROLES || k == BUCKET_AUTH_USERS;
    return is_needed ? mdb_put(l->txn, l->current->dbis[k], &key, &placeholder, MDB_RESERVE)
                     : MDB_SUCCESS;
}

static enum err l_put(struct backend *b, enum bucket k, struct slice key, struct slice value1,
                      struct slice value2, bool append, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn != NULL);
    if (!key_fits(key)) {
        return err_set(ec, ERR_LIMIT, "key of %zu bytes in %s", key.len, bucket_name(k));
    }
    if (!append) {
        subtract(l, k, key);
    }
    MDB_val mk = val_of(key);
    MDB_val mv = {.mv_size = value1.len + value2.len};
    int rc = append ? MDB_SUCCESS : make_room(l, k, mk);
    if (rc == MDB_SUCCESS) {
        rc = mdb_put(l->txn, l->current->dbis[k], &mk, &mv,
                     MDB_RESERVE | (append ? MDB_APPEND : 0u));
    }
    if (rc != MDB_SUCCESS) {
        return lmdb_failed_write(l, rc, "put", ec);
    }
    uint8_t *p = mv.mv_data;
    if (value1.len > 0) {
        memcpy(p, value1.data, value1.len);
    }
    if (value2.len > 0) {
        memcpy(p + value1.len, value2.data, value2.len);
    }
    l->sums.of[k] += lmdb_pair_hash(k, key, slice_of_val(mv));
    if (k == BUCKET_KEY && record_is_compressed(slice_of_val(mv))) {
        record_count_savings(&l->savings, 1, slice_of_val(mv));
    }
    backend_copy_note(&l->copy, k, key, mv.mv_size);
    return OK;
}

enum err lmdb_del(struct backend *b, enum bucket k, struct slice key, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn != NULL);
    if (!key_fits(key)) {
        return OK; /* such a key is never there */
    }
    subtract(l, k, key);
    backend_copy_note(&l->copy, k, key, 0);
    MDB_val mk = val_of(key);
    int rc = mdb_del(l->txn, l->current->dbis[k], &mk, NULL);
    return rc == MDB_SUCCESS || rc == MDB_NOTFOUND ? OK : lmdb_failed_write(l, rc, "del", ec);
}

/* Commit, and note what LMDB's searches for adjacent free pages have cost. For each list that a search
 * loads, it passes over all pages that it has loaded so far. */
static int commit_and_count_search(struct lmdb *l, MDB_txn *txn)
{
    MDB_txn *before = NULL;
    bool counts = l->free_pages * sizeof(size_t) >= SEARCH_BYTES_MIN &&
                  mdb_txn_begin(l->current->mdb, NULL, MDB_RDONLY, &before) == MDB_SUCCESS;
    int rc = lmdb_sums_commit(txn, &l->sums);
    struct lmdb_search search = {0};
    if (counts) {
        search = rc == MDB_SUCCESS ? lmdb_rewritten_lists(l->current, before) : search;
        mdb_txn_abort(before);
    }
    int64_t bytes = search.bytes >= SEARCH_BYTES_MIN ? search.bytes : 0;
    int64_t n_steps = search.n_lists * (bytes / (int64_t)sizeof(size_t));
    l->last_search_bytes = bytes;
    l->search_cost_bytes += bytes + n_steps / SEARCH_STEPS_PER_BYTE;
    return rc;
}

static enum err l_commit(struct backend *b, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn != NULL);
    MDB_txn *txn = l->txn;
    l->txn = NULL; /* LMDB frees it in any case */
    /* After an error the transaction is half made. */
    if (l->failed != OK) {
        mdb_txn_abort(txn);
        return err_set(ec, l->failed, "store in %s: failed before", l->dir);
    }
    MDB_stat records = {0};
    int rc = mdb_stat(txn, l->current->dbis[BUCKET_KEY], &records);
    if (rc != MDB_SUCCESS) {
        mdb_txn_abort(txn);
        return lmdb_failed_write(l, rc, "count the records", ec);
    }
    rc = commit_and_count_search(l, txn);
    if (rc != MDB_SUCCESS) {
        return lmdb_failed_write(l, rc, "commit", ec);
    }
    l->committed = l->sums;
    lmdb_set_savings(l, l->savings);
    l->n_records = records.ms_entries;
    l->fingerprint = l->sums.checksum;
    lmdb_measure(l, false);
    return OK;
}

static void l_abort(struct backend *b)
{
    struct lmdb *l = lmdb_of(b);
    ASSERT(l->txn != NULL);
    mdb_txn_abort(l->txn);
    l->txn = NULL;
    l->savings = l->committed_savings;
}

static struct savings l_savings(struct backend *b)
{
    return lmdb_of(b)->savings;
}

static uint64_t l_next_fingerprint(struct backend *b)
{
    struct lmdb *l = lmdb_of(b);
    struct lmdb_sums sums = l->sums;
    lmdb_sums_seal(&sums, mdb_txn_id(l->txn));
    return sums.checksum;
}

static enum err l_sync(struct backend *b, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    if (l->failed != OK) {
        return err_set(ec, l->failed, "store in %s: failed before", l->dir);
    }
    l->failed = l->no_sync ? OK : lmdb_env_sync(l->current, ec);
    return l->failed;
}

/* --- reading
 * -------------------------------------------------------------------------------------------- */

/* A read struct of the current environment with one more reference to that, idle or not yet begun;
 * NULL when all are lent. */
static struct backend_read *take_read(struct lmdb *l)
{
    lock(l);
    struct lmdb_env *env = l->current;
    struct backend_read *r = env->idle;
    if (r != NULL) {
        env->idle = r->next_idle;
    } else if (env->n_reads < READS_MAX) {
        env->n_reads++;
        r = xcalloc(1, sizeof(*r));
        r->lmdb = l;
        r->env = env;
    }
    if (r != NULL) {
        env->refs++;
        l->open_reads++;
    }
    unlock(l);
    return r;
}

/* Its transaction is reset, or was never begun (then the struct goes). */
static void give_back(struct backend_read *r)
{
    struct lmdb *l = r->lmdb;
    struct lmdb_env *env = r->env;
    lock(l);
    if (r->txn != NULL) {
        r->next_idle = env->idle;
        env->idle = r;
    } else {
        env->n_reads--;
        free(r);
    }
    l->open_reads--;
    if (env != l->current) {
        RARE("a read outlives a defragmentation");
        (void)pthread_cond_signal(&l->old_read_ended);
    }
    struct lmdb_env *unused = lmdb_env_unref(env);
    unlock(l);
    lmdb_env_close(&unused);
}

enum err lmdb_read_begin(struct backend *b, struct backend_read **out, struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(b);
    struct backend_read *r = take_read(l);
    if (r == NULL) {
        RARE("all of LMDB's readers are taken");
        return err_set(ec, ERR_BUSY, "store in %s: %u reads are open", l->dir, READS_MAX);
    }
    int rc = r->txn == NULL ? mdb_txn_begin(r->env->mdb, NULL, MDB_RDONLY, &r->txn)
                            : mdb_txn_renew(r->txn);
    if (rc != MDB_SUCCESS) {
        give_back(r);
        return err_wrap(ec, lmdb_fail(ec, rc, "begin read"), "store in %s", l->dir);
    }
    *out = r;
    return OK;
}

void lmdb_read_end(struct backend_read **r)
{
    if (*r != NULL) {
        mdb_txn_reset((*r)->txn);
        (*r)->reads_exactly = false;
        if (STRICT_BUILD) { /* it waits for the next read at a new address */
            struct backend_read *old = *r;
            *r = memcpy(xalloc(sizeof(*old)), old, sizeof(*old));
            free(old);
        }
        give_back(*r);
        *r = NULL;
    }
}

static enum err l_get(struct backend_read *r, enum bucket k, struct slice key, struct slice *value)
{
    if (!key_fits(key)) {
        return ERR_NOT_FOUND;
    }
    MDB_val mk = val_of(key);
    MDB_val mv;
    int rc = mdb_get(r->txn, r->env->dbis[k], &mk, &mv);
    if (rc != MDB_SUCCESS) {
        return lmdb_err(rc);
    }
    *value = slice_of_val(mv);
    return OK;
}

static struct backend_stats l_stats(struct backend *b)
{
    struct lmdb *l = lmdb_of(b);
    lock(l);
    size_t open_reads = l->open_reads;
    unlock(l);
    return (struct backend_stats){
        .file_bytes = atomic_load_explicit(&l->file_bytes, memory_order_relaxed),
        .in_use_bytes = atomic_load_explicit(&l->in_use_bytes, memory_order_relaxed),
        .saved_bytes = atomic_load_explicit(&l->saved_bytes, memory_order_relaxed),
        .open_reads = (int64_t)open_reads,
        .n_records = atomic_load_explicit(&l->n_records, memory_order_relaxed),
        .fingerprint = atomic_load_explicit(&l->fingerprint, memory_order_relaxed),
        .last_search_bytes = atomic_load_explicit(&l->last_search_bytes, memory_order_relaxed),
        .search_cost_bytes = atomic_load_explicit(&l->search_cost_bytes, memory_order_relaxed),
    };
}

/* --- making, opening, replacing the file
 * -------------------------------------------------------------------- */

/* A file that has not got its name yet, and its lock file. */
struct unplaced {
    const char *file;
    const char *lock;
};
static const struct unplaced made_new = {NEW_NAME, NEW_LOCK};
static const struct unplaced incoming = {INCOMING_NAME, INCOMING_LOCK};

static enum err remove_unplaced(struct lmdb *l, const struct unplaced *u, struct err_ctx *ec)
{
    const char *const names[] = {u->file, u->lock};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        if (unlinkat(l->dir_fd, names[i], 0) != 0 && errno != ENOENT) {
            return err_set(ec, err_from_errno(errno), "remove %s: %s", names[i], strerror(errno));
        }
    }
    return OK;
}

static enum err remove_new(struct lmdb *l, struct err_ctx *ec)
{
    return remove_unplaced(l, &made_new, ec);
}

/* Give the environment that was opened under another name its own. *placed: the old file, if any,
 * is gone. */
static enum err put_in_place(struct lmdb *l, const struct unplaced *u, bool *placed,
                             struct err_ctx *ec)
{
    *placed = false;
    if (renameat(l->dir_fd, u->file, l->dir_fd, STORE_NAME) != 0) {
        return err_set(ec, err_from_errno(errno), "rename %s: %s", u->file, strerror(errno));
    }
    *placed = true;
    if (renameat(l->dir_fd, u->lock, l->dir_fd, STORE_LOCK) != 0) {
        return err_set(ec, err_from_errno(errno), "rename %s: %s", u->lock, strerror(errno));
    }
    return l->no_sync ? OK : lmdb_dir_sync(l->dir_fd, ec);
}

static enum err create_store(struct lmdb *l, struct err_ctx *ec)
{
    struct lmdb_env *env = NULL;
    enum err e = lmdb_env_open(l->new_path, l->map_bytes, l->no_sync, true, &env, ec);
    if (e == OK && !l->no_sync) {
        e = lmdb_env_sync(env, ec);
    }
    bool placed = false;
    if (e == OK) {
        e = put_in_place(l, &made_new, &placed, ec);
    }
    if (e != OK) {
        lmdb_env_close(&env);
        return e;
    }
    l->current = env;
    return OK;
}

static enum err open_store(struct lmdb *l, struct err_ctx *ec)
{
    struct lmdb_layout layout;
    enum err e = lmdb_file_check(l->path, &layout, ec);
    if (e == ERR_NOT_FOUND) {
        return create_store(l, ec);
    }
    if (e != OK) {
        return e;
    }
    /* Reading a page that the file does not have would be a signal; so the file first gets its full
     * length. */
    bool is_short = layout.file_pages <= layout.last_page;
    if (is_short) {
        RARE("LMDB's file lacks its last pages");
        e = lmdb_file_resize(l->path, (layout.last_page + 1) * layout.page_bytes, ec);
        if (e != OK) {
            return e;
        }
    }
    struct lmdb_env *env = NULL;
    e = lmdb_env_open(l->path, l->map_bytes, l->no_sync, false, &env, ec);
    if (e == OK && is_short) {
        e = lmdb_tail_is_free(env, layout.file_pages, layout.last_page, ec);
    }
    if (e != OK) {
        lmdb_env_close(&env);
        if (is_short) {
            /* The damage stays as it was found. */
            struct err_ctx undo;
            if (lmdb_file_resize(l->path, layout.file_pages * layout.page_bytes, &undo) != OK) {
                return err_wrap(ec, e, "now extended to %llu pages",
                                (unsigned long long)layout.last_page + 1);
            }
        }
        return e;
    }
    l->current = env;
    return OK;
}

static void l_close(struct backend **b)
{
    if (*b == NULL) {
        return;
    }
    struct lmdb *l = lmdb_of(*b);
    ASSERT(l->open_reads == 0);
    if (l->txn != NULL) {
        l_abort(*b);
    }
    lmdb_defrag_cancel(*b);
    bool named = !l->staged && !l->replaced;
    if (l->current != NULL && l->failed == OK && !l->no_sync && named) {
        (void)mdb_env_sync(l->current->mdb,
                           1); /* a courtesy: only the last commit's meta page can be unsynced */
    }
    lmdb_env_close(&l->current);
    if (l->dir_fd >= 0) {
        (void)close(l->dir_fd); /* and with it the lock */
    }
    (void)pthread_mutex_destroy(&l->lock);
    (void)pthread_cond_destroy(&l->old_read_ended);
    free(l->new_path);
    free(l->path);
    free(l->dir);
    free(l);
    *b = NULL;
}

/* One that was installed shares the lock of the one before: both descriptors are of one open
 * directory. Where that fails it goes on without; the data directory has a lock of its own. */
static void l_succeed(struct backend *b, struct backend *older)
{
    struct lmdb *l = lmdb_of(b);
    struct lmdb *before = lmdb_of(older);
    before->replaced = true;
    int fd = fcntl(before->dir_fd, F_DUPFD_CLOEXEC, 0);
    if (fd >= 0) {
        (void)close(l->dir_fd);
        l->dir_fd = fd;
    }
}

static enum err open_dir(struct lmdb *l, struct err_ctx *ec)
{
    l->dir_fd = open(l->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    return l->dir_fd >= 0
               ? OK
               : err_set(ec, err_from_errno(errno), "open directory: %s", strerror(errno));
}

static enum err lock_dir(struct lmdb *l, struct err_ctx *ec)
{
    enum err opened = open_dir(l, ec);
    if (opened != OK) {
        return opened;
    }
    if (flock(l->dir_fd, LOCK_EX | LOCK_NB) != 0) {
        enum err e = errno == EWOULDBLOCK ? ERR_LOCKED : err_from_errno(errno);
        return err_set(ec, e, "lock directory: %s", strerror(errno));
    }
    return OK;
}

static const struct backend_ops lmdb_ops = {
    .close = l_close,
    .begin = l_begin,
    .put = l_put,
    .del = lmdb_del,
    .del_records = lmdb_del_records,
    .commit = l_commit,
    .abort = l_abort,
    .next_fingerprint = l_next_fingerprint,
    .savings = l_savings,
    .sync = l_sync,
    .read_begin = lmdb_read_begin,
    .read_end = lmdb_read_end,
    .get = l_get,
    .find_records = lmdb_find_records,
    .expect_key_walk = lmdb_expect_key_walk,
    .expect_record_walk = lmdb_expect_record_walk,
    .cursor_open = lmdb_cursor_open,
    .cursor_next = lmdb_cursor_next,
    .cursor_close = lmdb_cursor_close,
    .stats = l_stats,
    .defrag_step = lmdb_defrag_step,
    .defrag_cancel = lmdb_defrag_cancel,
    .succeed = l_succeed,
};

static struct lmdb *create(const char *dir, uint64_t map_bytes, bool no_sync)
{
    struct lmdb *l = xcalloc(1, sizeof(*l));
    l->base.ops = &lmdb_ops;
    l->dir = xstrdup(dir);
    l->dir_fd = -1;
    l->old_fd = -1;
    l->path = xasprintf("%s/" STORE_NAME, dir);
    l->new_path = xasprintf("%s/" NEW_NAME, dir);
    l->map_bytes = map_bytes;
    l->no_sync = no_sync;
    (void)pthread_mutex_init(&l->lock, NULL);
    condition_init(&l->old_read_ended);
    return l;
}

enum err backend_lmdb_open(const char *dir, uint64_t map_bytes, bool no_sync, struct backend **out,
                           struct err_ctx *ec)
{
    struct lmdb *l = create(dir, map_bytes, no_sync);
    struct backend *b = &l->base;
    enum err e = lock_dir(l, ec);
    if (e == OK) {
        e = remove_new(l, ec);
    }
    if (e == OK) {
        e = remove_unplaced(l, &incoming, ec);
    }
    if (e == OK) {
        e = open_store(l, ec);
    }
    if (e == OK) {
        e = lmdb_describe_commit(l, ec);
    }
    if (e != OK) {
        l_close(&b);
        return err_wrap(ec, e, "open store in %s", dir);
    }
    lmdb_measure(l, true);
    *out = b;
    return OK;
}

void lmdb_discard_new(struct lmdb *l)
{
    struct err_ctx ignored;
    (void)remove_new(l, &ignored); /* tried again at the next open */
}

enum err lmdb_open_new(struct lmdb *l, struct backend **out, struct err_ctx *ec)
{
    /* Nobody can see the new file yet, so the order of its writes does not matter. */
    struct lmdb *fresh = create(l->dir, l->map_bytes, true);
    struct backend *b = &fresh->base;
    fresh->is_copy = true;
    enum err e = remove_new(l, ec);
    if (e == OK) {
        e = lmdb_env_open(l->new_path, l->map_bytes, true, true, &fresh->current, ec);
    }
    if (e != OK) {
        l_close(&b);
        e = lmdb_or_full(l, e, ec);
        lmdb_discard_new(l);
        return e;
    }
    *out = b;
    return OK;
}

enum err lmdb_place_new(struct lmdb *l, bool *placed, struct err_ctx *ec)
{
    return put_in_place(l, &made_new, placed, ec);
}

struct lmdb_limits backend_lmdb_limits(struct backend *b)
{
    ASSERT(b->ops == &lmdb_ops);
    struct lmdb *l = lmdb_of(b);
    int patch = 0;
    (void)mdb_version(NULL, NULL, &patch);
    MDB_envinfo info;
    lock(l);
    (void)mdb_env_info(l->current->mdb, &info); /* fails only for a NULL argument */
    uint32_t page_bytes = l->current->page_bytes;
    unlock(l);
    return (struct lmdb_limits){
        .reduced_map_bytes = info.me_mapsize < l->map_bytes ? (int64_t)info.me_mapsize : 0,
        .has_faulty_split = patch < SPLIT_FIX_PATCH && page_bytes > OLD_SPLIT_PAGE_BYTES};
}

/* --- the place of stores ---------------------------------------------------------------------- */

static enum err place_stage(const struct store_place *p, struct backend **out, struct err_ctx *ec)
{
    struct lmdb *l = create(p->dir, p->map_bytes, p->no_sync);
    struct backend *b = &l->base;
    char *path = xasprintf("%s/" INCOMING_NAME, p->dir);
    l->staged = true;
    enum err e = open_dir(l, ec);
    if (e == OK) {
        e = remove_unplaced(l, &incoming, ec);
    }
    if (e == OK) {
        /* Nobody can see the new file yet: its commits need no sync of their own. */
        e = lmdb_env_open(path, p->map_bytes, true, true, &l->current, ec);
    }
    free(path);
    if (e != OK) {
        l_close(&b);
        return err_wrap(ec, e, "stage store in %s", p->dir);
    }
    *out = b;
    return OK;
}

static enum err place_sync(const struct store_place *p, struct backend *staged, struct err_ctx *ec)
{
    int rc = p->no_sync ? MDB_SUCCESS : mdb_env_sync(lmdb_of(staged)->current->mdb, 1);
    return rc == MDB_SUCCESS ? OK : lmdb_failed_write(lmdb_of(staged), rc, "sync", ec);
}

static enum err place_finish(const struct store_place *p, struct backend *staged,
                             struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(staged);
    if (p->no_sync) {
        return OK;
    }
    enum err e = lmdb_env_make_durable(l->current, ec);
    return e == OK ? OK : err_wrap(ec, e, "staged store in %s", p->dir);
}

static enum err place_install(const struct store_place *p, struct backend *staged,
                              struct err_ctx *ec)
{
    struct lmdb *l = lmdb_of(staged);
    bool placed = false;
    enum err e = put_in_place(l, &incoming, &placed, ec);
    l->staged = !placed;
    l->failed = placed ? e : OK;
    return e == OK ? OK : err_wrap(ec, e, "install store in %s", p->dir);
}

static void place_discard(const struct store_place *p, struct backend **staged)
{
    (void)p;
    struct lmdb *l = lmdb_of(*staged);
    if (l->staged) {
        struct err_ctx ignored;
        (void)remove_unplaced(l, &incoming, &ignored); /* tried again when the next one is staged */
    }
    l_close(staged);
}

struct store_place store_place_lmdb(const char *dir, uint64_t map_bytes, bool no_sync)
{
    return (struct store_place){
        .stage = place_stage,
        .sync = place_sync,
        .finish = place_finish,
        .install = place_install,
        .discard = place_discard,
        .dir = dir,
        .map_bytes = map_bytes,
        .no_sync = no_sync,
    };
}
