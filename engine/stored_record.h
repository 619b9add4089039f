/* stored_record.h - a record as it is stored in LMDB, plain or compressed.
 *
 * What        Everything that enters or leaves BUCKET_KEY goes through here, so that the rest of the
 *             engine sees only plain KeyValues and their checksums.
 * Callers     engine; recovery/migrate.
 * Thread      any.
 * Format      plain       the KeyValue | checksum (8)
 *             compressed  dictionary (1) | length of the plain KeyValue (3) | its checksum (8) |
 *                         the KeyValue, with a zstd frame as its value | checksum (8)
 *             Numbers are big-endian. The last checksum covers all bytes before it (record.h), so a
 *             release that knows no compression finds both forms undamaged. A dictionary's number is
 *             below 8, and no protobuf message begins with such a byte.
 * Invariants  Only the value is compressed, so the index can be built without decompressing.
 *             A record is compressed only if it has been decompressed again to the same bytes.
 */
#ifndef ENGINE_STORED_RECORD_H
#define ENGINE_STORED_RECORD_H

#include "engine/backend.h"
#include "engine/index.h"
#include "engine/record.h"

#define RECORD_DICTIONARY_MAX 7u

/* Whether a record has the compressed form. `body` may include the final checksum or not. */
static inline bool record_is_compressed(struct slice body)
{
    return body.len > RECORD_SUM_BYTES && body.data[0] >= 1 &&
           body.data[0] <= RECORD_DICTIONARY_MAX;
}

/* --- reading --- */

/* Decompress `body`, a compressed record as record_check has returned it, into a new buffer with
 * the plain KeyValue. ERR_CORRUPT if that fails, or the result does not match the plain checksum in
 * the record. */
MUST_CHECK enum err record_decompress(struct slice record_key, struct slice body, struct buf **out);

/* Replace *kv, a record as record_check has returned it, by its plain KeyValue. If it was
 * compressed, *kv then points into *hold, which the caller releases. *hold must be NULL before.
 * Errors: ERR_CORRUPT. */
MUST_CHECK static inline enum err record_to_plain(struct slice record_key, struct slice *kv,
                                                  struct buf **hold)
{
    if (!record_is_compressed(*kv)) {
        return OK;
    }
    enum err e = record_decompress(record_key, *kv, hold);
    *kv = buf_slice(*hold);
    return e;
}

/* record_check and record_to_plain in one: *value is the stored record before, and its KeyValue
 * afterwards. */
MUST_CHECK static inline enum err record_read(struct slice record_key, struct slice *value,
                                              struct buf **hold)
{
    enum err e = record_check(record_key, *value, value);
    return e == OK ? record_to_plain(record_key, value, hold) : e;
}

/* A pair of BUCKET_KEY, verified and taken apart. The slices are borrowed from it. */
struct stored_record {
    struct slice body; /* the stored bytes without the final checksum; see record_to_plain */
    struct slice key;  /* the client's key, not the revision under which the record is stored */
    struct key_version version;
    uint64_t checksum; /* of the plain KeyValue */
};
/* Verify a record's checksum, and decode all but its value, which stays compressed. Errors:
 * ERR_CORRUPT. */
MUST_CHECK enum err stored_record_parse(struct slice record_key, struct slice stored,
                                        struct stored_record *out, struct err_ctx *ec);

/* The length that a stored record would have without compression. It verifies nothing. */
size_t record_plain_bytes(struct slice stored);
/* Add what the compression of this record saves, or subtract it if `sign` is -1. */
void record_count_savings(struct savings *total, int sign, struct slice stored);

/* --- writing --- */

/* Compress a KeyValue into the stored form, without the final checksum. Returns NULL if the record
 * should stay plain, as when compression gains too little. `checksum` is that of the plain
 * KeyValue. */
struct buf *record_compress(struct slice record_key, struct slice kv, uint64_t checksum);

/* Whether a new record is compressed, and whether that favours space or speed (compress.h). */
enum record_packing { PACK_NONE, PACK_SMALL, PACK_FAST };

/* Append a record to the backend's open transaction, and compress it as `packing` says, if that
 * pays. *checksum becomes that of the plain KeyValue. Errors: those of the backend;
 * ERR_CORRUPT if `kv` begins with a byte that no KeyValue begins with, and would be read back as a
 * compressed record. */
MUST_CHECK enum err record_append(struct backend *b, struct slice record_key, struct slice kv,
                                  enum record_packing packing, uint64_t *checksum,
                                  struct err_ctx *ec);

/* Verify and append a compressed record that another member has sent as it stores it. It is
 * decompressed unless `compresses` is set. Errors: those of the backend; ERR_CORRUPT. */
MUST_CHECK enum err record_append_received(struct backend *b, struct slice record_key,
                                           struct slice stored, bool compresses,
                                           struct err_ctx *ec);

/* Append a record as another backend has stored it, and convert it to `form`. A damaged record is
 * copied unchanged, so that it is still recognized as damaged. */
MUST_CHECK enum err record_append_copy(struct backend *b, struct slice record_key,
                                       struct slice stored, enum record_form form,
                                       struct err_ctx *ec);

#endif
