/* backend.h - where state lies on disk, behind one small table.
 *
 * What        Named buckets of ordered key-value pairs; one writer with atomic commits; snapshots for readers.
 *             Implementations: LMDB (backend_lmdb_open), and one in memory with the same durability rules for
 *             simulation and tests (backend_mem_create).
 * Callers     engine/store only (and pintleutl).
 * Thread      one thread writes (the store thread); reads from any thread, each with its own struct
 *             backend_read. Swapping the file under readers (defragmentation) is safe: a read keeps the
 *             environment it began on.
 * Durability  LMDB in MDB_NOMETASYNC: a power cut keeps integrity and may undo the last commit, never more.
 *             So the log must be kept back to the last but one commit.
 * Errors      ERR_IO or ERR_NO_DISK from a commit is final: the caller stops using the backend (a retried sync would corrupt
 *             it). ERR_CORRUPT when the file is damaged.
 */
#ifndef ENGINE_BACKEND_H
#define ENGINE_BACKEND_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"

/* In name order, etcd's ten; and one of our own that no hash or snapshot covers. */
enum bucket {
    BUCKET_ALARM,
    BUCKET_AUTH,
    BUCKET_AUTH_ROLES,
    BUCKET_AUTH_USERS,
    BUCKET_CLUSTER,
    BUCKET_KEY,
    BUCKET_LEASE,
    BUCKET_MEMBERS,
    BUCKET_MEMBERS_REMOVED,
    BUCKET_META,
    BUCKET_PINTLE, /* stored counters and the log's witness */
    N_BUCKETS
};
#define BACKEND_KEY_BYTES_MAX 511u /* LMDB's; a put of a longer key, or of an empty one, changes nothing: ERR_LIMIT */
#define BACKEND_FIND_MAX 32u       /* keys of one find_records */
const char *bucket_name(enum bucket b); /* "alarm", "auth", "authRoles", ... */

struct backend;
struct backend_read; /* a consistent snapshot of one moment */
struct backend_cursor;

/* What the compression of a store's records saves (stored_record.h). Both are 0 if none is compressed. */
struct savings {
    int64_t length_bytes; /* exactly, of the records' lengths */
    int64_t space_bytes;  /* about, of the file */
};

/* The form that records get in a copy. */
enum record_form { FORM_UNCHANGED, FORM_PLAIN, FORM_COMPRESSED };

/* What the copy of a defragmentation has to be like. */
struct copy_goal {
    enum record_form form;
    int64_t bytes_max; /* a copy whose file reaches this size fails with ERR_NO_SPACE; 0: no limit */
};

struct backend_stats {
    int64_t file_bytes;   /* physical size in use by pages */
    int64_t in_use_bytes; /* minus free pages */
    int64_t saved_bytes;  /* of the file, by compression */
    int64_t open_reads;
    /* Of the last commit. Only the writer's thread may rely on these two. */
    uint64_t n_records; /* pairs of BUCKET_KEY */
    /* A hash of the commit's number, of all rows, and of the keys and lengths of all records. The rows include the applied index and the
     * log's chain hash, which stand for the records' content. Any further commit changes it, also one of another program. 0: unknown. */
    uint64_t fingerprint;
    /* The cost of searching scattered free pages for adjacent ones, which long values need (README.md). For the writer's thread. */
    int64_t last_search_bytes; /* the lists of free pages that the last commit has rewritten; 0 if they were few */
    int64_t search_cost_bytes; /* all searches since the last defragmentation took as long as copying this much */
};

/* The plain size: what would be in use without compression. A snapshot is about as large. */
static inline int64_t backend_plain_bytes(struct backend_stats s)
{
    return s.in_use_bytes + s.saved_bytes;
}

/* The quota counts at least this part of the plain size, so that it bounds snapshots and replies too. */
#define BACKEND_PLAIN_PARTS 8

/* What etcd calls dbSizeInUse. */
static inline int64_t backend_db_size_in_use(struct backend_stats s)
{
    int64_t part = backend_plain_bytes(s) / BACKEND_PLAIN_PARTS;
    return s.in_use_bytes > part ? s.in_use_bytes : part;
}

/* What etcd calls dbSize, and the quota counts. */
static inline int64_t backend_db_size(struct backend_stats s)
{
    return s.file_bytes > backend_db_size_in_use(s) ? s.file_bytes : backend_db_size_in_use(s);
}

enum backend_find {
    FIND_NEIGHBOURS = 1, /* a hint that the keys ascend and lie close together */
    FIND_NO_WAIT = 2,    /* give up at a page that is not in memory */
    FIND_AHEAD = 4,      /* what lies behind them is wanted next: let the disk read ahead */
};

struct backend_ops {
    void (*close)(struct backend **b);
    /* One write transaction at a time, from begin to commit or abort. */
    enum err (*begin)(struct backend *b, struct err_ctx *ec);
    /* `append`: the key is above every key of the bucket (a hint that must be true). */
    enum err (*put)(struct backend *b, enum bucket k, struct slice key, struct slice value1, struct slice value2, bool append, struct err_ctx *ec); /* value = value1 || value2 */
    enum err (*del)(struct backend *b, enum bucket k, struct slice key, struct err_ctx *ec); /* absent: OK */
    /* As del for ascending keys of BUCKET_KEY, but it leaves fewer pages to write. The transaction must not have replaced a record.
     * This function may be NULL. */
    enum err (*del_records)(struct backend *b, const struct slice *keys, size_t n, struct err_ctx *ec);
    enum err (*commit)(struct backend *b, struct err_ctx *ec);
    void (*abort)(struct backend *b);
    /* The fingerprint (backend_stats) that the open transaction gets if it is committed as it is. */
    uint64_t (*next_fingerprint)(struct backend *b);
    /* Of the records in the open transaction, or else in the last commit. The writer stores them with format_write. */
    struct savings (*savings)(struct backend *b);
    /* Writer's thread, no transaction open: make the last commit as durable as those before it. */
    enum err (*sync)(struct backend *b, struct err_ctx *ec);

    enum err (*read_begin)(struct backend *b, struct backend_read **out, struct err_ctx *ec);
    void (*read_end)(struct backend_read **r);
    /* ERR_NOT_FOUND. *value is valid until read_end. */
    enum err (*get)(struct backend_read *r, enum bucket k, struct slice key, struct slice *value);
    /* A quicker get for several keys of BUCKET_KEY. Where a value's data stays NULL, get has the answer.
     * `how` is a set of enum backend_find. false: it gave up, and `values` must not be read.
     * The caller zeroes `values`. They are valid until read_end. This function may be NULL. */
    bool (*find_records)(struct backend_read *r, const struct slice *keys, size_t n, unsigned how, struct slice *values);
    /* A walk over BUCKET_KEY that reads no value will follow. This is a hint, and may be NULL. */
    void (*expect_key_walk)(struct backend_read *r);
    /* The cursors that this read opens from now on will read many records. Those may lie all over the file, so request their pages ahead,
     * and no others. This is a hint, and may be NULL. */
    void (*expect_record_walk)(struct backend_read *r);
    /* A cursor at the first key >= from. */
    enum err (*cursor_open)(struct backend_read *r, enum bucket k, struct slice from, struct backend_cursor **out, struct err_ctx *ec);
    /* ERR_END after the last. Slices valid until read_end. */
    enum err (*cursor_next)(struct backend_cursor *c, struct slice *key, struct slice *value);
    void (*cursor_close)(struct backend_cursor **c);

    struct backend_stats (*stats)(struct backend *b);
    /* Writer's thread, no transaction open: one step of rewriting the file without free space (backend_copy.h). Readers go on
     * meanwhile, and commits may come between the steps. *done: the new file is in place, or the attempt has failed; the next step would
     * begin another. After an error the old file is still in use, unless the writer's next begin says otherwise. */
    enum err (*defrag_step)(struct backend *b, size_t step_bytes, struct copy_goal goal, bool *done, struct err_ctx *ec);
    /* Give up the rewrite under way, if any. */
    void (*defrag_cancel)(struct backend *b);
    /* `b` was installed in the place of `older`, which is still open for its readers: what belongs to the place (the lock on the
     * directory) is shared from now on. May be NULL. */
    void (*succeed)(struct backend *b, struct backend *older);
};
struct backend {
    const struct backend_ops *ops;
};

/* All steps of a defragmentation, for a backend that nobody writes meanwhile. */
MUST_CHECK enum err backend_defrag(struct backend *b, struct copy_goal goal, struct err_ctx *ec);

/* Open or create the LMDB environment `dir`/store.mdb (made by a rename when first complete). `map_bytes` of address space are
 * reserved once; less when the process may not have so much. Leftovers of an interrupted defragmentation are removed. `no_sync` is for
 * tests and throw-away files. Errors: ERR_LOCKED, the directory's store is open already; ERR_CORRUPT; ERR_IO, ERR_PERM, ERR_NO_DISK. */
MUST_CHECK enum err backend_lmdb_open(const char *dir, uint64_t map_bytes, bool no_sync, struct backend **out, struct err_ctx *ec);
/* ERR_UNSUPPORTED, as from every open: the LMDB that was loaded has another file format. */
MUST_CHECK enum err backend_lmdb_check_library(struct err_ctx *ec);
#define BACKEND_MAP_BYTES_DEFAULT (256ull << 30)

/* In memory. backend_mem_crash forgets what was not committed and, when `undo_last`, the last commit too; the handle
 * stays usable as after reopening. */
struct backend *backend_mem_create(void);
void backend_mem_crash(struct backend *b, bool undo_last);

#endif
