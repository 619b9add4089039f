/* store_file.h - reads and writes a store's file: a snapshot, etcd's db or Pintle's store.mdb.
 *
 * What        Reads a bbolt or an LMDB file without trusting its content, and writes it out again
 *             in either format. The metadata is written from `head` (head.h), which the caller may
 *             have changed. Memory does not grow with the number of keys.
 * Callers     import, export and restore; tools/pintleutl.
 * Thread      one at a time.
 * Invariants  The file that is read is never changed.
 */
#ifndef RECOVERY_MIGRATE_STORE_FILE_H
#define RECOVERY_MIGRATE_STORE_FILE_H

#include <stdio.h>

#include "engine/bolt.h"
#include "recovery/migrate/head.h"
#include "recovery/migrate/packed.h"
#include "recovery/migrate/temporary.h"
#include "recovery/migrate/window.h"

struct store_file {
    char *path;             /* owned */
    struct temporary *copy; /* owned; a temporary copy that `path` names, or NULL */
    struct file_window window;
    struct packed *packed;   /* owned; set if the file is compressed with zstd */
    struct bolt_source bolt; /* reads the content, decompressed if `packed` is set */
    bool is_lmdb;
    bool has_sum; /* the content's length shows that it ends with a SHA-256 */
    /* The caller verifies that SHA-256, so a walk skips its final check of the file's pages
     * (bolt_check_walked). */
    bool sum_checked;
    struct store_head head;
    int64_t revision; /* of the last record that was walked */
    bool compresses;  /* store_file_write_lmdb compresses the values */
    /* store_file_write_lmdb fails with ERR_NO_SPACE once it has written this much; 0: no limit. */
    int64_t copy_bytes_max;
    /* If set, store_file_write_lmdb copies only the records for which this returns true. */
    bool (*keeps)(void *arg, const struct kv_view *record);
    void *keeps_arg;
};

typedef enum err store_row_visitor(void *arg, enum bucket bucket, struct slice key,
                                   struct slice value, struct err_ctx *ec);

/* Open the file; call store_file_close after an error too. ERR_INVALID, with the next step, for an
 * archive or a compression other than zstd. */
MUST_CHECK enum err store_file_open(const char *path, struct store_file *file, struct err_ctx *ec);
/* Close `file`, and open the finished temporary `copy` in its place. `file` takes ownership of the
 * copy, whose name is `path`. */
MUST_CHECK enum err store_file_adopt(struct store_file *file, struct temporary **copy,
                                     const char *path, struct err_ctx *ec);
/* Accepts a zeroed struct, and leaves one. */
void store_file_close(struct store_file *file);
/* Fill file->head. ERR_CORRUPT; ERR_UNSUPPORTED, a newer program wrote the file. */
MUST_CHECK enum err store_file_read_head(struct store_file *file, struct err_ctx *ec);

struct store_sizes {
    bool is_compressed;  /* some of its records are compressed */
    int64_t file_bytes;  /* for a zstd file, the size of its content */
    int64_t plain_bytes; /* about the size that the file would have without compression */
};
/* Find the store's sizes, which takes only a few pages. ERR_CORRUPT. */
MUST_CHECK enum err store_file_read_sizes(struct store_file *file, struct store_sizes *out,
                                          struct err_ctx *ec);
/* The same for a file that is not open. Zeros: it cannot be read. */
struct store_sizes store_sizes_at(const char *path);
/* The size that a server would count against its quota. */
int64_t store_sizes_db_size(struct store_sizes sizes);

/* Visit the rows of a set of buckets (BUCKET_BIT) in order, as the file has them, so without
 * changes to `head`. Records are verified, and are passed decompressed and without Pintle's
 * checksum. A walk of BUCKETS_OF_ETCD also checks the file as a whole. */
MUST_CHECK enum err store_file_walk(struct store_file *file, unsigned buckets,
                                    store_row_visitor *visit, void *arg, struct err_ctx *ec);
/* Verify the SHA-256 at the end of a file that has one. It may run on a second thread beside the
 * other calls. ERR_CORRUPT has the same text as in etcdutl. */
MUST_CHECK enum err store_file_check_sum(const struct store_file *file, struct err_ctx *ec);

/* Write a durable store.mdb into the empty directory `dir`. A `bump` above 0 raises the revision by
 * that much and marks it as compacted, as etcdutl's --bump-revision with --mark-compacted does.
 * file->revision is then the revision before the bump. */
MUST_CHECK enum err store_file_write_lmdb(struct store_file *file, const char *dir, uint64_t bump,
                                          struct err_ctx *ec);
/* Write a durable bbolt file. With `as_snapshot`, it ends with its SHA-256. Errors: ERR_EXISTS;
 * ERR_NO_DISK, which for a compressed store is detected before anything is written. */
MUST_CHECK enum err store_file_write_bbolt(struct store_file *file, const char *path,
                                           bool as_snapshot, struct err_ctx *ec);
/* Replace `file`, whose head was read, by a compressed bbolt file of the same rows in $TMPDIR. */
MUST_CHECK enum err store_file_become_bbolt(struct store_file *file, struct err_ctx *ec);

#endif
