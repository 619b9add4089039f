/* backend_lmdb_internal.h - one LMDB environment and its file, below the backend's table.
 *
 * What        backend_lmdb_file.c checks a file before LMDB may map it; backend_lmdb_env.c opens
 *             environments and lends their read transactions; backend_lmdb.c is the table.
 * Callers     the three files named, backend_lmdb_cursor.c, backend_lmdb_defrag.c, backend_lmdb_pack.c and check.c.
 * Thread      an environment's counts and pool belong to the lock of the struct that holds it.
 */
#ifndef ENGINE_BACKEND_LMDB_INTERNAL_H
#define ENGINE_BACKEND_LMDB_INTERNAL_H

#include <lmdb.h>
#include <pthread.h>

#include "base/assert.h"
#include "engine/backend_copy.h"
#include "engine/lmdb_page.h"
#include "engine/resident.h"

#if MDB_VERSION_MAJOR != 0 || MDB_VERSION_MINOR != 9
#error "the store has the file format of LMDB 0.9"
#endif

#define LMDB_TAIL_PAGES_MAX (1u << 20) /* a file that lacks more pages is damaged */
#define LMDB_READERS_MAX 1024u /* slots of the reader table; more reads at a time: ERR_BUSY */
#define LMDB_MAP_BYTES_MIN (1ull << 30) /* with less address space than this we do not start */

static inline MDB_val val_of(struct slice s)
{
    return (MDB_val){.mv_size = s.len, .mv_data = (void *)(uintptr_t)s.data};
}

static inline struct slice slice_of_val(MDB_val v)
{
    return slice_of(v.mv_data, v.mv_size);
}

/* --- the file ------------------------------------------------------------------------------------
 */

struct lmdb_layout {
    uint64_t file_pages; /* whole pages that are there */
    uint64_t last_page;  /* highest page number the newest state knows */
    uint64_t commit;     /* the number of that state */
    uint32_t page_bytes;
};

/* Look at both meta pages. ERR_NOT_FOUND; ERR_CORRUPT with the reason. */
MUST_CHECK enum err lmdb_file_check(const char *path, struct lmdb_layout *out, struct err_ctx *ec);
MUST_CHECK enum err lmdb_fd_check(int fd, struct lmdb_layout *out, struct err_ctx *ec);
MUST_CHECK enum err lmdb_file_resize(const char *path, uint64_t bytes, struct err_ctx *ec);
/* Free some blocks of a file whose name is durably gone. Freeing all at once delays the log's syncs.
 * After the last ones it is closed, and *fd is -1. A file with another name or user stays whole. */
void lmdb_file_release_step(int *fd);
MUST_CHECK enum err lmdb_dir_sync(int dir_fd, struct err_ctx *ec);

/* The error for LMDB's return code, with a text. */
enum err lmdb_err(int rc);
enum err lmdb_fail(struct err_ctx *ec, int rc, const char *what);

/* --- an environment
 * ------------------------------------------------------------------------------- */

struct lmdb_env {
    MDB_env *mdb;
    const uint8_t *map; /* of the file */
    struct resident *resident; /* owned */
    uint32_t page_bytes;
    MDB_dbi dbis[N_BUCKETS];
    uint64_t n_older; /* files that defragmentations have replaced before this one */
    size_t refs;    /* one of the backend's while it is the current one, one of each open read */
    size_t n_reads; /* made so far, lent or not */
    struct backend_read *idle; /* reset read transactions, ready to be renewed */
};

struct backend_read {
    struct lmdb *lmdb;
    struct lmdb_env *env; /* ref */
    MDB_txn *txn;
    size_t commit;         /* that the next two describe; 0: none */
    struct lmdb_tree tree; /* of the records */
    struct lmdb_map map;
    bool reads_exactly; /* since lmdb_expect_record_walk */
    struct backend_read *next_idle;
};

/* Fill in `map`, `resident` and `page_bytes`. */
MUST_CHECK enum err lmdb_locate_map(struct lmdb_env *env, struct err_ctx *ec);
/* The pages of the last commit, without a gate. */
struct lmdb_map lmdb_map_of(const struct lmdb_env *env);
bool lmdb_find_records(struct backend_read *r, const struct slice *keys, size_t n,
                       unsigned how, struct slice *values);
void lmdb_expect_key_walk(struct backend_read *r);
void lmdb_expect_record_walk(struct backend_read *r);
/* The head of the records' tree. false: the list of buckets lacks it. */
bool lmdb_records_tree(const struct backend_read *r, struct lmdb_tree *out);

/* `create`: make the buckets; without it each must be there (ERR_CORRUPT). */
MUST_CHECK enum err lmdb_env_open(const char *path, uint64_t map_bytes, bool no_sync, bool create,
                                  struct lmdb_env **out, struct err_ctx *ec);
void lmdb_env_close(struct lmdb_env **env); /* no read is lent */
/* Under the lock. Returns the environment when nobody holds it any more, for the caller to close
 * without the lock. */
struct lmdb_env *lmdb_env_unref(struct lmdb_env *env);

/* Calls `each` with every list of free pages of the committed state; false stops with ERR_CANCELED.
 */
MUST_CHECK enum err lmdb_free_lists(struct lmdb_env *env,
                                    bool (*each)(void *arg, const size_t *pages, size_t n),
                                    void *arg, struct err_ctx *ec);
/* The lists of free pages that a commit has loaded, and therefore rewritten. */
struct lmdb_search {
    int64_t n_lists, bytes;
};
/* Compare the last commit with `before`, a read of the one before it. After an error, the result is too low. */
struct lmdb_search lmdb_rewritten_lists(struct lmdb_env *env, MDB_txn *before);
/* Are pages first..last all free? ERR_CORRUPT when not. */
MUST_CHECK enum err lmdb_tail_is_free(struct lmdb_env *env, uint64_t first, uint64_t last,
                                      struct err_ctx *ec);
/* Make all commits so far durable, the last one too. */
MUST_CHECK enum err lmdb_env_sync(struct lmdb_env *env, struct err_ctx *ec);
/* End the unsynced life of an environment that was opened so: sync, and again at each commit. */
MUST_CHECK enum err lmdb_env_make_durable(struct lmdb_env *env, struct err_ctx *ec);

/* --- backend_lmdb.c --- */

struct lmdb {
    struct backend base;
    char *dir;      /* owned */
    char *path;     /* owned; dir/store.mdb */
    char *new_path; /* owned */
    int dir_fd;     /* holds the flock */
    uint64_t map_bytes;
    bool no_sync;
    bool staged;   /* its file is store.mdb.incoming, and nobody's yet */
    bool is_copy;  /* of a defragmentation, so nobody asks for its free pages */
    bool replaced; /* its file has no name any more */
    /* Writer only. */
    MDB_txn *txn;    /* NULL outside a transaction */
    enum err failed; /* final */
    struct lmdb_sums sums; /* of the transaction */
    struct lmdb_sums committed; /* by this process last; commit 0: nothing yet */
    struct savings savings, committed_savings; /* of the transaction, and of the last commit */
    uint64_t free_pages;
    struct timespec counted_at;
    struct backend_copy copy; /* of a defragmentation; it owns copy.to */
    int old_fd;               /* the file that a defragmentation has replaced and is freeing, or -1 */
    /* Any thread. */
    pthread_mutex_t lock; /* guards the counts and pools of all environments, and the next two */
    struct lmdb_env *current; /* owned through its first reference */
    size_t open_reads;
    pthread_cond_t old_read_ended; /* of an environment that was replaced */
    _Atomic int64_t file_bytes;
    _Atomic int64_t in_use_bytes;
    _Atomic int64_t saved_bytes;
    _Atomic int64_t last_search_bytes, search_cost_bytes;
    _Atomic uint64_t n_records, fingerprint;
};

static inline struct lmdb *lmdb_of(struct backend *b)
{
    return CONTAINER_OF(b, struct lmdb, base);
}

/* These are the savings of the last commit. No transaction is open. */
static inline void lmdb_set_savings(struct lmdb *l, struct savings savings)
{
    l->savings = l->committed_savings = savings;
    atomic_store_explicit(&l->saved_bytes, savings.space_bytes, memory_order_relaxed);
}

/* Update the sizes. Without `always`, long lists of free pages are counted only once a second. */
void lmdb_measure(struct lmdb *l, bool always);
/* `e`, or ERR_NO_DISK if that is its cause. */
enum err lmdb_or_full(const struct lmdb *l, enum err e, struct err_ctx *ec);
/* Make LMDB's error final for the writer, and return it. */
enum err lmdb_failed_write(struct lmdb *l, int rc, const char *what, struct err_ctx *ec);
/* Operations of struct backend_ops. */
enum err lmdb_del(struct backend *b, enum bucket k, struct slice key, struct err_ctx *ec);
enum err lmdb_read_begin(struct backend *b, struct backend_read **out, struct err_ctx *ec);
void lmdb_read_end(struct backend_read **r);
/* An empty backend in store.mdb.new, whose commits are not synced. */
MUST_CHECK enum err lmdb_open_new(struct lmdb *l, struct backend **out, struct err_ctx *ec);
/* Rename that file to store.mdb. *placed: the old file has lost its name, also after an error. */
MUST_CHECK enum err lmdb_place_new(struct lmdb *l, bool *placed, struct err_ctx *ec);
void lmdb_discard_new(struct lmdb *l);

/* --- backend_lmdb_defrag.c: the operations of struct backend_ops --- */

enum err lmdb_defrag_step(struct backend *b, size_t step_bytes, struct copy_goal goal, bool *done, struct err_ctx *ec);
void lmdb_defrag_cancel(struct backend *b);

/* --- backend_lmdb_pack.c: an operation of struct backend_ops --- */

enum err lmdb_del_records(struct backend *b, const struct slice *keys, size_t n, struct err_ctx *ec);

/* --- backend_lmdb_cursor.c --- */

/* The cursors of struct backend_ops. */
enum err lmdb_cursor_open(struct backend_read *r, enum bucket k, struct slice from,
                          struct backend_cursor **out, struct err_ctx *ec);
enum err lmdb_cursor_next(struct backend_cursor *c, struct slice *key, struct slice *value);
void lmdb_cursor_close(struct backend_cursor **c);
/* The sums of the last commit. They are added up when it has stored none. */
MUST_CHECK enum err lmdb_sums_load(struct lmdb_env *env, struct lmdb_sums *out, struct err_ctx *ec);
/* Set l->n_records, l->fingerprint and the savings for a file that has just been opened. */
MUST_CHECK enum err lmdb_describe_commit(struct lmdb *l, struct err_ctx *ec);
/* Store the sums and commit. Ends the transaction in any case; returns LMDB's code. */
int lmdb_sums_commit(MDB_txn *txn, struct lmdb_sums *sums);

#endif
