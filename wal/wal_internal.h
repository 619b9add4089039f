/* wal_internal.h - the open log, shared by wal.c (appending), segments.c (files coming and going)
 * and open.c.
 *
 * What        struct wal and the functions that the three files lend each other.
 * Callers     those files only.
 * Thread      the log's owner.
 * Invariants  segments[n_segments - 1] is the one being written, open as `file`. Every byte below
 *             `durable` of it, and all of the earlier ones, are on stable storage. broken: nothing
 *             is written any more.
 */
#ifndef WAL_INTERNAL_H
#define WAL_INTERNAL_H

#include <sys/uio.h>

#include "base/rare.h"
#include "base/vfs.h"
#include "wal/dir.h"
#include "wal/format.h"
#include "wal/repair.h"

#define WAL_SPARES_MAX 2u                         /* released segments kept for writing again */
/* zeroes written and synced by one wal_prepare */
#define WAL_FILL_STEP_BYTES THRESHOLD(256u * 1024u, 4096u)
/* Linux caches one write in one folio if it can, and ext4 then visits all of the folio's blocks for
 * each batch that is written into it, and again for its sync. So the zeroes go in small writes. */
#define WAL_FILL_WRITE_PAGES 16u
/* zeroes kept ready before the end of the log */
#define WAL_FILL_AHEAD_BYTES THRESHOLD(4u * 1024u * 1024u, 8192u)
/* While the recent batches are larger than this on average, no zeroes are written ahead. Zeroes
 * spare each sync a commit of the file system's journal, which writes about this much, but they
 * cost as many bytes as the batches themselves. */
#define WAL_FILL_BATCH_BYTES_MAX THRESHOLD(16u * 1024u, 2048u)
#define WAL_RECENT_BATCHES 16u   /* each batch has one part in so many of that average */
#define WAL_PAGE_BYTES 4096u     /* what a disk may lose at once, and what is filled ahead */
/* each takes a rename or unlink and a sync of the folder */
#define WAL_RELEASES_PER_CALL THRESHOLD(4u, 2u)

struct wal_segment {
    uint64_t sequence;
    uint64_t first_index;
};

/* The last batch that was synced, with all that a replay needs to begin there. */
struct wal_witness {
    struct wal_identity id;
    uint64_t stamp;
    uint64_t sequence; /* of its segment; 0: there is no witness */
    uint64_t chain_start;
    uint64_t begin, end; /* offsets */
    uint64_t chain;      /* before the batch */
    struct wal_end before;
};

struct wal {
    struct vfs *vfs;
    char *dir; /* owned */
    uint64_t segment_bytes;
    bool no_sync;
    bool is_new; /* as in struct wal_config; only opening uses it */
    struct wal_identity id;
    struct vfs_file *lock; /* owned; held as long as the log is open */

    struct wal_segment *segments; /* owned; oldest first */
    size_t n_segments;
    size_t cap_segments;
    size_t n_void;     /* the oldest n hold nothing of this log any more (restart_at) */
    uint64_t released; /* the greatest index given to wal_release */

    struct vfs_file *file; /* owned */
    uint64_t chain_start;  /* of the segment being written */
    uint64_t offset;       /* where the next batch goes */
    uint64_t durable;
    uint64_t filled; /* the file's blocks are written up to here */
    uint64_t recent_batch_bytes; /* a moving average of the batches' sizes */
    uint64_t marked; /* `offset` after the last mark; the log ends in one when they are equal */

    uint64_t chain;
    struct wal_position last;
    struct wal_hard_state hard_state;
    bool has_hard_state;

    struct vfs_file *next; /* owned; the segment that comes after this one, or NULL */
    char *next_path;       /* owned */
    uint64_t next_filled;
    bool prepare_refused; /* no room at the last wal_prepare; cleared by an append */
    uint64_t spares[WAL_SPARES_MAX];
    size_t n_spares;

    struct vfs_file *witness; /* owned; NULL: none is kept */
    uint64_t stamp;

    bool broken;
    struct bytes stage; /* heads and small payloads of the batch being written */
    struct iovec *iov;  /* owned */
    size_t cap_iov;
    uint64_t synced_batches;
    uint64_t written_bytes;
    uint64_t last_sync_ns;
};

static inline uint64_t wal_page_align(uint64_t n)
{
    return (n + (WAL_PAGE_BYTES - 1)) & ~(uint64_t)(WAL_PAGE_BYTES - 1);
}

/* segments.c */

/* A closed log with its configuration; the folder is locked by wal_lock. */
struct wal *wal_alloc(const struct wal_config *cfg);
MUST_CHECK enum err wal_lock(struct wal *w, struct err_ctx *ec);
void wal_free(struct wal **w);

void wal_segments_add(struct wal *w, struct wal_segment s);

/* Begin segment `sequence`, whose first entry has `first_index`, and make it the current one.
 * Durable on return. */
MUST_CHECK enum err wal_begin_segment(struct wal *w, uint64_t sequence, uint64_t first_index,
                                      bool starts_over, struct err_ctx *ec);

/* Remove or recycle the oldest segment. */
MUST_CHECK enum err wal_drop_oldest(struct wal *w, struct err_ctx *ec);
bool wal_can_drop(const struct wal *w);

/* Delete a segment in the making and spares of no use, which a crash or another configuration
 * left. Without `keep_spares`, delete all spares. */
MUST_CHECK enum err wal_clean(struct wal *w, const struct wal_names *names, bool keep_spares,
                              struct err_ctx *ec);

/* open.c */

/* Read and check the head of an open segment. */
MUST_CHECK enum err wal_read_head(struct vfs_file *f, uint64_t sequence,
                                  struct wal_segment_head *out, struct err_ctx *ec);

/* witness.c */

/* The witness of a batch of `bytes` bytes that is about to be written. */
struct wal_witness wal_witness_of(const struct wal *w, uint64_t bytes);
/* *out is all zero when the file is missing or damaged. */
MUST_CHECK enum err wal_witness_read(struct vfs *vfs, const char *dir, struct wal_witness *out,
                                     struct err_ctx *ec);
MUST_CHECK enum err wal_witness_write(struct wal *w, const struct wal_witness *witness,
                                      struct err_ctx *ec);
MUST_CHECK enum err wal_witness_remove(struct wal *w, struct err_ctx *ec);
/* ERR_CORRUPT when the replayed log ends before the witnessed batch does. */
MUST_CHECK enum err wal_witness_check(const struct wal *w, struct err_ctx *ec);

/* wal.c */

/* Make the folder, durably. */
MUST_CHECK enum err wal_make_dir(struct wal *w, struct err_ctx *ec);

/* Write and sync a mark, a batch without content: it says that all before it is durable. With
 * `apart` a second one follows in the next page, so that no single lost page takes the last
 * entries and every mark away. The log is durable already. */
MUST_CHECK enum err wal_write_mark(struct wal *w, bool apart, struct err_ctx *ec);

#endif
