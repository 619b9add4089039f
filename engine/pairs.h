/* pairs.h - a snapshot's format between members: a stream of the store's key-value pairs.
 *
 * What        The writer walks etcd's ten buckets in one read of a backend. The reader parses the
 *             stream in pieces of any size. The bucket `pintle` describes the local file, so it is
 *             not sent.
 * Callers     engine/snapshot.c writes, and engine/install.c reads.
 * Thread      one at a time for each writer or reader.
 * Format      Each pair is its enum bucket (1 byte), the lengths of key (2) and value (4), the key and
 *             the value. Numbers are big-endian. Pairs ascend by bucket and key. A record's value is
 *             its plain KeyValue, or a whole compressed record (stored_record.h). The last frame has
 *             the bucket 255, no key, and the checksum (8) as its value. The checksum begins at 0,
 *             and each pair replaces it by the hash64 of 16 bytes: the checksum so far, and the
 *             hash64 of the pair's frame.
 */
#ifndef ENGINE_PAIRS_H
#define ENGINE_PAIRS_H

#include "base/buf.h"
#include "engine/backend.h"

struct pairs_writer;

/* Create a writer for the commit that `read` sees. It borrows `read` until it is destroyed.
 * With FORM_UNCHANGED it writes compressed records as they are stored, and with FORM_PLAIN it
 * decompresses them. */
struct pairs_writer *pairs_writer_create(const struct backend_ops *ops, struct backend_read *read,
                                         enum record_form form);
void pairs_writer_destroy(struct pairs_writer **w);
/* Append the next frame to `out`. *ended says whether it was the last one. Records are verified.
 * Errors: ERR_CORRUPT, ERR_IO. After an error the writer can only be destroyed. */
MUST_CHECK enum err pairs_write(struct pairs_writer *w, struct bytes *out, bool *ended,
                                struct err_ctx *ec);
/* Rewind, so that a broken transfer can resume. The next frame that is written begins at or before
 * byte `offset` of the stream, and the result is its offset. If the stream has been written as far
 * as `offset`, at most 1 MiB and one pair lie between the two. */
uint64_t pairs_writer_seek(struct pairs_writer *w, uint64_t offset);

/* Receives one pair, whose slices are valid only during the call. The stream's checksum comes at
 * its end, so the pair is not verified yet. */
typedef enum err (*pairs_take_fn)(void *arg, enum bucket b, struct slice key, struct slice value,
                                  struct err_ctx *ec);

/* Parses a stream. Zero-initialize it. It buffers at most one pair. */
struct pairs_reader {
    struct bytes frame;    /* the bytes of the next frame that have arrived so far */
    struct bytes previous; /* the last pair's bucket (1 byte) and key, to check the order */
    uint64_t sum;
    bool ended; /* the last frame has arrived, and its checksum is right */
};

/* Parse the next `piece` of the stream, and call `take` for each pair that it completes. Errors:
 * ERR_CORRUPT, and whatever `take` returns. After an error the reader can only be deinitialized. */
MUST_CHECK enum err pairs_read(struct pairs_reader *r, struct slice piece, pairs_take_fn take,
                               void *arg, struct err_ctx *ec);
void pairs_reader_deinit(struct pairs_reader *r);

#endif
