/* pairs.c - see pairs.h.
 *
 * The writer's first walk never goes back. It computes the checksum, and its cursors see whole
 * buckets, which lets the backend notice a missing row. After a seek, a second walk repeats the
 * pairs from a seek point up to where the first one stands. It adds nothing to the checksum, so the
 * reader notices if it gives other bytes than the first walk did.
 */
#include "engine/pairs.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/hash.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/engine_internal.h"

#define HEAD_BYTES 7u
#define END_BUCKET 255u
#define SUM_BYTES 8u
#define VALUE_BYTES_MAX INT32_MAX /* as in bbolt */
/* The distance between two positions to which the writer can rewind. Those of a stream of 100 GiB
 * take 3 MiB of memory. */
#define SEEK_POINT_BYTES THRESHOLD(1u << 20, 256u)

static_assert(BUCKET_KEY == 5 && BUCKET_PINTLE == 10, "members exchange the buckets' numbers");

static uint64_t add_to_sum(uint64_t sum, struct slice frame)
{
    uint8_t both[2 * SUM_BYTES];
    be64_put(both, sum);
    be64_put(both + SUM_BYTES, hash64(frame.data, frame.len));
    return hash64(both, sizeof(both));
}

/* --- writing --- */

/* A position in the stream. The frame at `offset` holds the first pair of `bucket` whose key is not
 * below `key`. */
struct position {
    uint64_t offset;
    unsigned bucket;
    struct slice key; /* points into the read transaction's pages */
};

struct walk {
    struct position at;            /* `at.key` is used only to open the cursor */
    struct backend_cursor *cursor; /* owned; NULL between buckets */
};

struct pairs_writer {
    const struct backend_ops *ops;
    struct backend_read *read;
    enum record_form form;
    struct walk first;
    struct walk second; /* repeats pairs after a seek, until it reaches the first walk's offset */
    uint64_t sum;
    struct bytes points; /* the seek points: an array of struct position, by ascending offset */
    uint64_t next_point_offset;
};

struct pairs_writer *pairs_writer_create(const struct backend_ops *ops, struct backend_read *read,
                                         enum record_form form)
{
    ASSERT(form != FORM_COMPRESSED);
    struct pairs_writer *w = xcalloc(1, sizeof(*w));
    w->form = form;
    w->ops = ops;
    w->read = read;
    w->second.at.offset = UINT64_MAX;
    return w;
}

void pairs_writer_destroy(struct pairs_writer **w)
{
    if (*w != NULL) {
        (*w)->ops->cursor_close(&(*w)->first.cursor);
        (*w)->ops->cursor_close(&(*w)->second.cursor);
        bytes_deinit(&(*w)->points);
        free(*w);
        *w = NULL;
    }
}

/* Verify the stored record *value, and replace it by the bytes that the stream has for it. */
static enum err read_record(const struct pairs_writer *w, struct slice key, struct slice *value,
                            struct buf **hold)
{
    if (w->form == FORM_UNCHANGED && record_is_compressed(*value)) {
        RARE("a compressed record is sent as it is stored");
        return record_check(key, *value, &(struct slice){0});
    }
    return record_read(key, value, hold);
}

/* Get the walk's next pair, moving on to the next bucket if necessary. Returns ERR_END after the
 * last bucket. If a record had to be decompressed, *value points into *hold, which the caller
 * releases. */
static enum err next_pair(const struct pairs_writer *w, struct walk *walk, struct slice *key,
                          struct slice *value, struct buf **hold, struct err_ctx *ec)
{
    for (; walk->at.bucket < BUCKET_PINTLE; walk->at.bucket++) {
        enum bucket b = (enum bucket)walk->at.bucket;
        enum err e = OK;
        if (walk->cursor == NULL) {
            if (w->ops->expect_record_walk != NULL) {
                w->ops->expect_record_walk(w->read);
            }
            e = w->ops->cursor_open(w->read, b, walk->at.key, &walk->cursor, ec);
            walk->at.key = (struct slice){0};
        }
        e = e == OK ? w->ops->cursor_next(walk->cursor, key, value) : e;
        if (e == OK && b == BUCKET_KEY && read_record(w, *key, value, hold) != OK) {
            return err_set(ec, ERR_CORRUPT, "bucket key: checksum mismatch");
        }
        if (e != ERR_END) {
            return err_wrap(ec, e, "bucket %s", bucket_name(b));
        }
        w->ops->cursor_close(&walk->cursor);
    }
    return ERR_END;
}

static struct slice add_frame(struct bytes *out, unsigned bucket, struct slice key,
                              struct slice value)
{
    uint8_t head[8];
    size_t start = out->len;
    be64_put(head, (uint64_t)bucket << 48 | (uint64_t)key.len << 32 | value.len);
    bytes_add(out, head + sizeof(head) - HEAD_BYTES, HEAD_BYTES);
    bytes_add(out, key.data, key.len);
    bytes_add(out, value.data, value.len);
    return slice_of(out->data + start, out->len - start);
}

enum err pairs_write(struct pairs_writer *w, struct bytes *out, bool *ended, struct err_ctx *ec)
{
    bool repeats = w->second.at.offset < w->first.at.offset;
    struct walk *walk = repeats ? &w->second : &w->first;
    struct slice key = {0};
    struct slice value = {0};
    struct buf *hold = NULL;
    enum err e = next_pair(w, walk, &key, &value, &hold, ec);
    *ended = e == ERR_END;
    if (*ended) {
        uint8_t sum[SUM_BYTES];
        be64_put(sum, w->sum);
        (void)add_frame(out, END_BUCKET, (struct slice){0}, slice_of(sum, sizeof(sum)));
        return OK;
    }
    if (e != OK) {
        return e;
    }
    if (value.len > VALUE_BYTES_MAX) {
        return err_set(ec, ERR_LIMIT, "a value of %zu bytes", value.len);
    }
    struct slice frame = add_frame(out, walk->at.bucket, key, value);
    buf_unref(&hold);
    if (!repeats) {
        if (walk->at.offset >= w->next_point_offset) {
            const struct position point = {walk->at.offset, walk->at.bucket, key};
            bytes_add(&w->points, &point, sizeof(point));
            w->next_point_offset = point.offset + SEEK_POINT_BYTES;
        }
        w->sum = add_to_sum(w->sum, frame);
        w->second.at.offset = UINT64_MAX;
    }
    walk->at.offset += frame.len;
    return OK;
}

uint64_t pairs_writer_seek(struct pairs_writer *w, uint64_t offset)
{
    w->ops->cursor_close(&w->second.cursor);
    w->second.at = w->first.at;
    /* Search the seek points backwards. The first one has offset 0, so the loop cannot run past
     * it. */
    for (size_t at = w->points.len; w->second.at.offset > offset;) {
        at -= sizeof(struct position);
        memcpy(&w->second.at, w->points.data + at, sizeof(struct position));
    }
    return w->second.at.offset;
}

/* --- reading --- */

struct head {
    unsigned bucket;
    size_t key_bytes, value_bytes;
};

static struct head head_of(const struct bytes *frame)
{
    uint8_t padded[8] = {0};
    memcpy(padded + sizeof(padded) - HEAD_BYTES, frame->data, HEAD_BYTES);
    uint64_t bits = be64_get(padded);
    return (struct head){(unsigned)(bits >> 48), (uint16_t)(bits >> 32), (uint32_t)bits};
}

static bool is_valid(struct head h)
{
    if (h.bucket == END_BUCKET) {
        return h.key_bytes == 0 && h.value_bytes == SUM_BYTES;
    }
    return h.bucket < BUCKET_PINTLE && h.key_bytes > 0 && h.key_bytes <= BACKEND_KEY_BYTES_MAX &&
           h.value_bytes <= VALUE_BYTES_MAX;
}

/* Move bytes from `piece` to `frame` until that has `n_bytes`. Returns false if the piece ends
 * first. The frame grows only by bytes that have arrived, so a damaged length cannot cause a huge
 * allocation. */
static bool gather(struct bytes *frame, size_t n_bytes, struct slice *piece)
{
    if (frame->len < n_bytes && piece->len > 0) {
        size_t n = MIN(n_bytes - frame->len, piece->len);
        bytes_add(frame, piece->data, n);
        *piece = slice_of(piece->data + n, piece->len - n);
    }
    return frame->len >= n_bytes;
}

static bool follows(struct slice previous, unsigned bucket, struct slice key)
{
    if (previous.len == 0 || bucket != previous.data[0]) {
        return previous.len == 0 || bucket > previous.data[0];
    }
    return slice_cmp(key, slice_of(previous.data + 1, previous.len - 1)) > 0;
}

static enum err take_frame(struct pairs_reader *r, struct head h, pairs_take_fn take, void *arg,
                           struct err_ctx *ec)
{
    struct slice key = slice_of(r->frame.data + HEAD_BYTES, h.key_bytes);
    struct slice value = slice_of(key.data + key.len, h.value_bytes);
    if (h.bucket == END_BUCKET) {
        r->ended = be64_get(value.data) == r->sum;
        return r->ended ? OK : err_set(ec, ERR_CORRUPT, "the stream's checksum does not match");
    }
    if (!follows(bytes_slice(&r->previous), h.bucket, key)) {
        return err_set(ec, ERR_CORRUPT, "a pair is out of order");
    }
    bytes_reset(&r->previous);
    bytes_add(&r->previous, r->frame.data, 1);
    bytes_add(&r->previous, key.data, key.len);
    r->sum = add_to_sum(r->sum, bytes_slice(&r->frame));
    return take(arg, (enum bucket)h.bucket, key, value, ec);
}

enum err pairs_read(struct pairs_reader *r, struct slice piece, pairs_take_fn take, void *arg,
                    struct err_ctx *ec)
{
    enum err e = OK;
    while (e == OK && !r->ended && gather(&r->frame, HEAD_BYTES, &piece)) {
        struct head h = head_of(&r->frame);
        if (!is_valid(h)) {
            return err_set(ec, ERR_CORRUPT, "a frame of bucket %u with %zu and %zu bytes", h.bucket,
                           h.key_bytes, h.value_bytes);
        }
        if (!gather(&r->frame, HEAD_BYTES + h.key_bytes + h.value_bytes, &piece)) {
            break;
        }
        e = take_frame(r, h, take, arg, ec);
        bytes_reset(&r->frame);
    }
    return e == OK && piece.len > 0 ? err_set(ec, ERR_CORRUPT, "bytes follow the stream's end") : e;
}

void pairs_reader_deinit(struct pairs_reader *r)
{
    bytes_deinit(&r->frame);
    bytes_deinit(&r->previous);
}
