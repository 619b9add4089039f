/* saved_index_internal.h - the layout of the saved index, and the state of its file.
 *
 * What        Each head has a page of its own, so that a torn write spares the others. Blocks follow:
 *             a length of 4 bytes, and then varints. Numbers in heads and lengths are in the
 *             machine's byte order, like LMDB's.
 *
 *               a version    the length of the prefix that its key shares with the one before it;
 *                            the length of the rest, and the rest; main; sub * 2 + tombstone; and
 *                            unless it is a tombstone: size, main - create revision, version, lease
 *               a deletion   main, less that of the deletion before it in the block; sub
 *
 *             Main and sub are the parts of a revision: its transaction, and its place in that.
 *
 * Callers     engine/saved_index_*.c, and the engine's open, flush and close.
 * Thread      the store's, except for `is_distrusted`.
 */
#ifndef ENGINE_SAVED_INDEX_INTERNAL_H
#define ENGINE_SAVED_INDEX_INTERNAL_H

#include <assert.h>
#include <stdatomic.h>

#include "base/hash.h"
#include "base/vfs.h"
#include "engine/digest.h"
#include "engine/index_walk.h"
#include "engine/saved_index.h"

#define SAVED_INDEX_MAGIC UINT64_C(0x3178646e69746e70) /* change it with the layout */
#define SAVED_HEADS 3u
#define SAVED_HEAD_BYTES 4096u
#define SAVED_BLOCKS_AT ((uint64_t)SAVED_HEADS * SAVED_HEAD_BYTES)
/* A deleted record counts as so many bytes towards the next file: its entry in a leaf. */
#define SAVED_DELETION_BYTES 32u

/* The pass of the scrub that is under way (scrub.c). */
struct scrub_pass {
    int64_t revision;  /* it checks the records up to here; 0: there is no pass */
    int64_t compacted; /* the last finished compaction when it began */
    struct rev at;     /* the last record that it has checked */
    uint64_t n_records_left, digest_left;
};

/* A run of blocks. */
struct saved_part {
    uint64_t end; /* in the file */
    uint64_t hash;
};

static inline void saved_part_add(struct saved_part *part, struct slice block)
{
    const uint64_t chain[] = {part->hash, hash64(block.data, block.len)};
    part->hash = hash64(chain, sizeof(chain));
    part->end += sizeof(uint32_t) + block.len;
}

/* All fields have 8 bytes, so there is no padding. */
struct saved_head {
    uint64_t magic;
    uint64_t fingerprint;
    int64_t revision; /* the versions go up to here */
    uint64_t n_versions;
    struct saved_part versions, deletions;
    uint64_t unsaved_bytes; /* written since the versions were, which a start has to read too */
    int64_t last_gap;
    struct digest digest_points;
    struct digest_point digest_last;
    uint64_t digest_removed, digest_removing, digest_partial;
    struct scrub_pass scrub;
    uint64_t checksum; /* of the fields above */
};
static_assert(sizeof(struct saved_head) <= SAVED_HEAD_BYTES, "a head fits in its page");

static inline uint64_t saved_head_checksum(const struct saved_head *head)
{
    return hash64(head, offsetof(struct saved_head, checksum));
}

struct saved_file {
    struct vfs_file *file; /* owned; NULL: there is none */
    struct saved_head head;
    unsigned slot; /* where that head is, below SAVED_HEADS */
};

struct saved_index {
    struct vfs *vfs;              /* borrowed; NULL: the engine saves nothing */
    char *dir, *path, *next_path; /* owned */
    bool no_sync;
    _Atomic bool is_distrusted;
    struct saved_file current; /* its head.unsaved_bytes counts also while there is no file */
    enum err failure;          /* that engine_save_index has yet to report */
    struct err_ctx why;
    /* The file that is being written. */
    struct saved_file next;
    struct index_walk walk;
    struct bytes block, last_key;
    struct bytes deletions; /* since the walk began; they become the first block of deletions */
    int64_t last_deleted;   /* main of the last of them */
};

struct engine;
struct removal;

void saved_index_init(struct saved_index *s, const struct engine_config *cfg);
void saved_index_deinit(struct saved_index *s);
/* Close both files when the engine gives up the store that they describe. */
void saved_index_reset(struct saved_index *s, uint64_t store_bytes);
/* The commit with this fingerprint is about to be made. It adds so many bytes, and deletes these records. */
void saved_index_note_commit(struct engine *e, uint64_t fingerprint, size_t added_bytes,
                             const struct removal *removals, size_t n_removals);

/* Open the file, and find the head of the store's last commit.
 * Errors: ERR_NOT_FOUND, there is no file; ERR_FOREIGN, no head fits; those of the file system. */
MUST_CHECK enum err saved_index_open(struct saved_index *s, uint64_t fingerprint,
                                     struct err_ctx *ec);
/* Give each version that the store still has to `each`, in the order of keys and then revisions. The
 * hash is known only at the end, so after an error all that was given must be discarded.
 * Errors: ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err saved_index_read(const struct saved_file *f,
                                     void (*each)(void *arg, struct slice key,
                                                  const struct key_version *v),
                                     void *arg, struct err_ctx *ec);

#endif
