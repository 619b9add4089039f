/* stored_record.c - see stored_record.h. */
#include "engine/stored_record.h"

#include <stdlib.h>

#include "base/rare.h"
#include "engine/compress.h"
#include "engine/engine_internal.h"

#define HEAD_BYTES 12u
#define CHECKSUM_AT 4u
#define GAIN_PARTS 8u /* compression must save at least an eighth of a record */

/* LMDB's layout with the usual page size. It is only used for estimates. */
#define PAGE_BYTES 4096u
#define PAGE_HEAD_BYTES 16u
#define LEAF_BYTES (PAGE_BYTES - PAGE_HEAD_BYTES)
#define NODE_BYTES 28u /* what a record takes in a leaf, in addition to its value */

static size_t announced_bytes(struct slice body)
{
    return (size_t)body.data[1] << 16 | (size_t)body.data[2] << 8 | body.data[3];
}

/* --- sizes --- */

/* The space that a record of this stored size takes in the file. One that does not fit into half a
 * leaf gets whole overflow pages. */
static int64_t space_of(size_t stored_bytes)
{
    size_t n_pages = (PAGE_HEAD_BYTES + stored_bytes + PAGE_BYTES - 1) / PAGE_BYTES;
    bool is_long = NODE_BYTES + stored_bytes > LEAF_BYTES / 2;
    return (int64_t)(NODE_BYTES + (is_long ? n_pages * PAGE_BYTES : stored_bytes));
}

/* Like space_of, but including the record's share of the unused space at the end of its leaf. It is
 * used for the plain form, so that the store's plain size is overestimated rather than
 * underestimated. */
static int64_t space_with_gap(size_t stored_bytes)
{
    int64_t space = space_of(stored_bytes);
    return space > LEAF_BYTES / 2 ? space : PAGE_BYTES / (LEAF_BYTES / space);
}

size_t record_plain_bytes(struct slice stored)
{
    return record_is_compressed(stored) ? announced_bytes(stored) + RECORD_SUM_BYTES : stored.len;
}

void record_count_savings(struct savings *total, int sign, struct slice stored)
{
    size_t plain_bytes = record_plain_bytes(stored);
    if (plain_bytes > stored.len) {
        total->length_bytes += sign * (int64_t)(plain_bytes - stored.len);
        total->space_bytes += sign * (space_with_gap(plain_bytes) - space_of(stored.len));
    }
}

/* --- reading --- */

/* Decode the KeyValue inside a compressed record. out->value is then the zstd frame. */
static enum err view_compressed(struct slice body, struct kv_view *out)
{
    if (body.len < HEAD_BYTES || announced_bytes(body) <= body.len) {
        return ERR_CORRUPT;
    }
    return kv_decode(slice_of(body.data + HEAD_BYTES, body.len - HEAD_BYTES), out);
}

enum err record_decompress(struct slice record_key, struct slice body, struct buf **out)
{
    struct kv_view kv;
    if (view_compressed(body, &kv) != OK) {
        return ERR_CORRUPT;
    }
    struct slice frame = kv.value;
    if (decompress_length(frame, &kv.value.len) != OK || kv.value.len == 0 ||
        kv_encoded_size(&kv) != announced_bytes(body)) {
        return ERR_CORRUPT;
    }
    struct buf *plain = buf_create(announced_bytes(body));
    uint8_t *value = kv_encode_without_value(plain->data, &kv);
    if (decompress_value(body.data[0], frame, value, kv.value.len) != OK ||
        record_sum(record_key, buf_slice(plain)) != be64_get(body.data + CHECKSUM_AT)) {
        buf_unref(&plain);
        return ERR_CORRUPT;
    }
    *out = plain;
    return OK;
}

enum err stored_record_parse(struct slice record_key, struct slice stored,
                             struct stored_record *out, struct err_ctx *ec)
{
    struct rev rev = {0};
    bool tombstone = false;
    struct kv_view view;
    if (record_key_decode(record_key, &rev, &tombstone) != OK) {
        return err_set(ec, ERR_CORRUPT, "bucket key: not a revision");
    }
    bool is_compressed = record_is_compressed(stored);
    enum err err = record_check(record_key, stored, &out->body);
    if (err == OK) {
        err = is_compressed ? view_compressed(out->body, &view)
                            : record_view(out->body, tombstone, &view);
    }
    if (err != OK || rev.sub > INDEX_SUB_MAX ||
        (!tombstone && out->body.len > 0 && (view.mod_revision != rev.main || view.version <= 0))) {
        return err_set(ec, ERR_CORRUPT, "bucket key: revision %lld_%lld: %s", (long long)rev.main,
                       (long long)rev.sub,
                       err != OK ? "checksum mismatch" : "fields do not fit the revision");
    }
    uint32_t kv_bytes = (uint32_t)(record_plain_bytes(stored) - RECORD_SUM_BYTES);
    out->key = view.key;
    out->checksum = be64_get(stored.data + (is_compressed ? CHECKSUM_AT : out->body.len));
    out->version = tombstone ? (struct key_version){.mod = rev, .tombstone = true}
                             : (struct key_version){rev,          view.create_revision,
                                                    view.version, kv_bytes,
                                                    false,        view.lease};
    return OK;
}

/* --- writing --- */

static struct buf *encode_compressed(const struct kv_view *with_frame, size_t plain_bytes,
                                     uint64_t checksum)
{
    struct buf *body = buf_create(HEAD_BYTES + kv_encoded_size(with_frame));
    be64_put(body->data, ((uint64_t)COMPRESS_DICTIONARY << 24 | plain_bytes) << 32);
    be64_put(body->data + CHECKSUM_AT, checksum);
    (void)kv_encode(body->data + HEAD_BYTES, with_frame);
    return body;
}

static bool gains_enough(size_t plain_bytes, size_t body_bytes)
{
    return body_bytes <= plain_bytes - plain_bytes / GAIN_PARTS &&
           space_of(body_bytes + RECORD_SUM_BYTES) < space_of(plain_bytes + RECORD_SUM_BYTES);
}

/* Whether a freshly compressed record decompresses to its original bytes. All members compress the
 * same value in the same way, so a bug in zstd would otherwise ruin every copy of it. This also
 * rejects a KeyValue that another program has encoded in an unusual way, which decompression would
 * not reproduce. */
static bool comes_back(struct slice record_key, struct slice body)
{
    struct buf *plain = NULL;
    enum err e = record_decompress(record_key, body, &plain);
    buf_unref(&plain);
    return e == OK;
}

/* As record_compress. *final_checksum is computed before the record is decompressed again, so bytes
 * that match it are known to decompress, even if memory was corrupted in between. */
static struct buf *compress(struct slice record_key, struct slice kv, uint64_t checksum,
                            bool favours_speed, uint64_t *final_checksum)
{
    struct kv_view view;
    if (kv.len < COMPRESS_BYTES_MIN || kv.len >= COMPRESS_BYTES_MAX || kv_decode(kv, &view) != OK ||
        !compress_is_promising(view.value)) {
        return NULL;
    }
    uint8_t *frame = xalloc(view.value.len);
    view.value = slice_of(frame, compress_value(view.value, favours_speed, frame, view.value.len));
    struct buf *body = view.value.len > 0 ? encode_compressed(&view, kv.len, checksum) : NULL;
    free(frame);
    if (body == NULL) {
        return NULL;
    }
    *final_checksum = record_sum(record_key, buf_slice(body));
    if (!gains_enough(kv.len, body->len) || !comes_back(record_key, buf_slice(body))) {
        buf_unref(&body);
    }
    return body;
}

struct buf *record_compress(struct slice record_key, struct slice kv, uint64_t checksum)
{
    return compress(record_key, kv, checksum, false, &(uint64_t){0});
}

static enum err append(struct backend *b, struct slice record_key, struct slice body,
                       uint64_t checksum, struct err_ctx *ec)
{
    uint8_t sum[RECORD_SUM_BYTES];
    be64_put(sum, checksum);
    return b->ops->put(b, BUCKET_KEY, record_key, body, slice_of(sum, sizeof(sum)), true, ec);
}

enum err record_append(struct backend *b, struct slice record_key, struct slice kv,
                       enum record_packing packing, uint64_t *checksum, struct err_ctx *ec)
{
    if (kv.len > 0 && kv.data[0] <= RECORD_DICTIONARY_MAX) {
        return err_set(ec, ERR_CORRUPT, "a record that is no KeyValue");
    }
    *checksum = record_sum(record_key, kv);
    uint64_t final_checksum = 0;
    struct buf *compressed = packing == PACK_NONE ? NULL
                                                  : compress(record_key, kv, *checksum,
                                                             packing == PACK_FAST, &final_checksum);
    if (compressed == NULL) {
        return append(b, record_key, kv, *checksum, ec);
    }
    RARE("a record is compressed");
    enum err e = append(b, record_key, buf_slice(compressed), final_checksum, ec);
    buf_unref(&compressed);
    return e;
}

enum err record_append_received(struct backend *b, struct slice record_key, struct slice stored,
                                bool compresses, struct err_ctx *ec)
{
    struct slice body;
    struct buf *hold = NULL;
    if (stored.data[0] != COMPRESS_DICTIONARY || record_check(record_key, stored, &body) != OK ||
        view_compressed(body, &(struct kv_view){0}) != OK ||
        (!compresses && record_to_plain(record_key, &body, &hold) != OK)) {
        return err_set(ec, ERR_CORRUPT, "a compressed record is damaged");
    }
    RARE_IF(!compresses, "a plain store receives a compressed record");
    /* The record keeps the checksum that was verified, so that later damage cannot get a new one. */
    uint64_t checksum = be64_get(stored.data + (compresses ? body.len : CHECKSUM_AT));
    enum err e = append(b, record_key, body, checksum, ec);
    buf_unref(&hold);
    return e;
}

enum err record_append_copy(struct backend *b, struct slice record_key, struct slice stored,
                            enum record_form form, struct err_ctx *ec)
{
    bool converts = form == (record_is_compressed(stored) ? FORM_PLAIN : FORM_COMPRESSED);
    struct slice kv = stored;
    struct buf *hold = NULL;
    if (!converts || record_read(record_key, &kv, &hold) != OK) {
        return b->ops->put(b, BUCKET_KEY, record_key, stored, (struct slice){0}, true, ec);
    }
    RARE_IF(form == FORM_PLAIN, "a copy decompresses a record");
    uint64_t checksum = 0;
    enum record_packing packing = form == FORM_COMPRESSED ? PACK_SMALL : PACK_NONE;
    enum err e = record_append(b, record_key, kv, packing, &checksum, ec);
    buf_unref(&hold);
    return e;
}
