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

#define SAVED_INDEX_MAGIC UINT64_C(0x3178646e69746e70) /* change this whenever the layout changes */
#define SAVED_HEADS 3u
#define SAVED_HEAD_BYTES 4096u
#define SAVED_BLOCKS_AT ((uint64_t)SAVED_HEADS * SAVED_HEAD_BYTES)
/* Each record that a compaction deletes adds this much to saved_head.unsaved_bytes, which decides
 * when a new file is due. It is about the size of the record's entry in a leaf. */
#define SAVED_DELETION_BYTES 32u
/* The records of a commit count with at least this many bytes each, because a start takes much longer
 * to index a tiny record than to read it. */
#define SAVED_RECORD_BYTES_MIN THRESHOLD(512u, 0u)

/* What so many records of so many bytes add to saved_head.unsaved_bytes. */
static inline uint64_t saved_scan_bytes(uint64_t n_records, uint64_t bytes)
{
    uint64_t least = n_records * SAVED_RECORD_BYTES_MIN;
    return bytes > least ? bytes : least;
}

/* The position of the scrub (scrub.c) in its present pass over the store. It is saved in each head,
 * so that a restart does not begin the pass again. */
struct scrub_pass {
    int64_t revision;  /* the pass checks the records up to this revision; 0: there is no pass */
    int64_t compacted; /* the last finished compaction when the pass began */
    struct rev at;     /* the last record that the pass has checked */
    /* The number and the digest of the records that remain to be checked. */
    uint64_t n_records_left, digest_left;
};

/* A sequence of blocks in the file: either the versions or the deletions. */
struct saved_part {
    uint64_t end; /* the file offset after its last block */
    uint64_t hash;
};

static inline void saved_part_add(struct saved_part *part, struct slice block)
{
    const uint64_t chain[] = {part->hash, hash64(block.data, block.len)};
    part->hash = hash64(chain, sizeof(chain));
    part->end += sizeof(uint32_t) + block.len;
}

/* A head, as it is written to the file. All fields have 8 bytes, so there is no padding that the
 * checksum would cover. */
struct saved_head {
    uint64_t magic;
    uint64_t fingerprint;
    int64_t revision; /* the file has the versions up to this revision */
    uint64_t n_versions;
    struct saved_part versions, deletions;
    /* The bytes that were committed since the versions were written. A start has to read them from
     * the store, so a new file is due when they are many. */
    uint64_t unsaved_bytes;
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
    unsigned slot; /* which of the SAVED_HEADS places in the file holds `head` */
};

struct saved_index {
    struct vfs *vfs;              /* borrowed; NULL: this engine has no saved index */
    char *dir, *path, *next_path; /* owned */
    bool no_sync;
    _Atomic bool is_distrusted;
    /* The file in use. Its head.unsaved_bytes is kept up to date even while there is no file, to
     * decide when to write one. */
    struct saved_file current;
    /* an error during a commit, which engine_save_index has yet to report */
    enum err failure;
    struct err_ctx why;
    /* The remaining fields belong to a new file while it is being written. */
    struct saved_file next;
    struct index_walk walk;
    struct bytes block, last_key;
    /* The records that compactions have deleted since the walk began. They become the new file's
     * first block of deletions. */
    struct bytes deletions;
    int64_t last_deleted; /* the main revision of the last of those records */
};

struct engine;
struct removal;

void saved_index_init(struct saved_index *s, const struct engine_config *cfg);
void saved_index_deinit(struct saved_index *s);
/* Close the present file and discard a new one, because they no longer describe the engine's store.
 * `store_bytes` is what a start would now have to scan. */
void saved_index_reset(struct saved_index *s, uint64_t store_bytes);
/* Call this just before the commit with this fingerprint is made. It writes that commit's head, and
 * appends the records that the commit deletes. `added_bytes` is the saved_scan_bytes of what the
 * commit adds. */
void saved_index_note_commit(struct engine *e, uint64_t fingerprint, size_t added_bytes,
                             const struct removal *removals, size_t n_removals);

/* Open the file, and find the head of the store's last commit.
 * Errors: ERR_NOT_FOUND, there is no file; ERR_FOREIGN, no head fits; those of the file system. */
MUST_CHECK enum err saved_index_open(struct saved_index *s, uint64_t fingerprint,
                                     struct err_ctx *ec);
/* Call `each` for every saved version that has not been deleted, in the order of keys and then
 * revisions. The hash can be checked only at the end, so after an error the caller must discard
 * everything that it was given. Errors: ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err saved_index_read(const struct saved_file *f,
                                     void (*each)(void *arg, struct slice key,
                                                  const struct key_version *v),
                                     void *arg, struct err_ctx *ec);

#endif
