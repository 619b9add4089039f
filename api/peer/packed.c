/* packed.c - see packed.h. */
#include "api/peer/packed.h"

#include <assert.h>
#include <stdlib.h>

#include "api/peer/limits.h"
#include "base/assert.h"
#include "base/mem.h"

#define HEADER_ID "X-Pintle-Snapshot"
#define HEADER_BYTES "X-Pintle-Snapshot-Bytes"
#define HEADER_PAIRS "X-Pintle-Snapshot-Pairs"
#define HEADER_OFFSET "X-Pintle-Snapshot-Offset"
#define PAIRS_FORMAT 1u
/* zstd's fastest ordinary level, so that compressing does not slow down a fast link much. */
#define LEVEL 1
#define FASTEST_LEVEL (-1000)  /* it finds only long repetitions, and copies the rest */
#define FIRST_BYTES (2u << 20) /* so much goes out before the link is judged */
#define SLOW_NS_PER_BYTE 10u   /* 100 MB/s, which a link of one gigabit just exceeds */
#define WINDOW_LOG_MAX 20      /* a zstd window of 1 MiB, which bounds the receiver's memory */

size_t transfer_headers(const struct transfer *t, struct transfer_text *text,
                        struct peer_header *out)
{
    const char *const names[] = {HEADER_ID, t->pairs ? HEADER_PAIRS : HEADER_BYTES, HEADER_OFFSET};
    const uint64_t numbers[] = {t->id, t->pairs ? PAIRS_FORMAT : t->bytes, t->offset};
    size_t n = t->id == 0 ? 0 : PACKED_HEADERS_MAX - t->asks;
    for (size_t i = 0; i < n; i++) {
        peer_id_format(numbers[i], text->numbers[i]);
        out[i] = (struct peer_header){names[i], text->numbers[i]};
    }
    return n;
}

enum err transfer_of_request(const struct http_request *r, struct transfer *out)
{
    struct slice id = slice_str(http_request_header(r, HEADER_ID));
    struct slice offset = slice_str(http_request_header(r, HEADER_OFFSET));
    struct slice pairs = slice_str(http_request_header(r, HEADER_PAIRS));
    struct slice bytes = slice_str(http_request_header(r, HEADER_BYTES));
    struct transfer t = {.asks = id.len > 0 && offset.len == 0,
                         .pairs = id.len > 0 && pairs.len > 0};
    uint64_t format = 0;
    bool has_form = t.pairs ? peer_id_parse(pairs, &format) == OK && format == PAIRS_FORMAT
                            : peer_id_parse(bytes, &t.bytes) == OK;
    t.bytes = t.pairs ? UINT64_MAX : t.bytes;
    if (id.len > 0 && (peer_id_parse(id, &t.id) != OK || t.id == 0 || !has_form ||
                       (!t.asks && peer_id_parse(offset, &t.offset) != OK) || t.offset > t.bytes)) {
        return ERR_INVALID;
    }
    *out = t;
    return OK;
}

enum packed_pace packed_next_pace(enum packed_pace pace, uint64_t plain_bytes, uint64_t waited_ns)
{
    bool is_fast = plain_bytes >= FIRST_BYTES && waited_ns / SLOW_NS_PER_BYTE < plain_bytes;
    if (pace == PACKED_UNKNOWN_LINK) {
        return is_fast ? PACKED_FAST_LINK : pace;
    }
    return is_fast ? pace : PACKED_SLOW_LINK;
}

enum err packed_encode(ZSTD_CCtx **packer, struct slice plain, bool is_fastest, struct bytes *out,
                       struct err_ctx *ec)
{
    static_assert(SNAPSHOT_PIECE_BYTES <= 1u << WINDOW_LOG_MAX, "the receiver takes every frame");
    if (*packer == NULL) {
        *packer = ZSTD_createCCtx();
        ASSERT(*packer != NULL);
        (void)ZSTD_CCtx_setParameter(*packer, ZSTD_c_checksumFlag, 1);
    }
    (void)ZSTD_CCtx_setParameter(*packer, ZSTD_c_compressionLevel,
                                 is_fastest ? FASTEST_LEVEL : LEVEL);
    size_t room = ZSTD_compressBound(plain.len);
    bytes_reset(out);
    size_t n = ZSTD_compress2(*packer, bytes_reserve(out, room), room, plain.data, plain.len);
    if (ZSTD_isError(n)) {
        return err_set(ec, ERR_IO, "compress: %s", ZSTD_getErrorName(n));
    }
    out->len = n;
    return OK;
}

enum err packed_decode(ZSTD_DCtx **unpacker, struct slice frames,
                       enum err (*write)(void *arg, struct slice plain), void *arg,
                       struct err_ctx *ec)
{
    if (*unpacker == NULL) {
        *unpacker = ZSTD_createDCtx();
        ASSERT(*unpacker != NULL);
        (void)ZSTD_DCtx_setParameter(*unpacker, ZSTD_d_windowLogMax, WINDOW_LOG_MAX);
    }
    ZSTD_inBuffer in = {frames.data, frames.len, 0};
    ZSTD_outBuffer out = {xalloc(SNAPSHOT_PIECE_BYTES), SNAPSHOT_PIECE_BYTES, 0};
    enum err e = OK;
    while (e == OK && (in.pos < in.size || out.pos == out.size)) {
        out.pos = 0;
        size_t rc = ZSTD_decompressStream(*unpacker, &out, &in);
        if (ZSTD_isError(rc)) {
            e = err_set(ec, ERR_CORRUPT, "decompress: %s", ZSTD_getErrorName(rc));
        } else if (out.pos > 0) {
            e = write(arg, slice_of(out.dst, out.pos));
        }
    }
    free(out.dst);
    return e;
}
