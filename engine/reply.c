/* reply.c - see reply.h and large_reply.h. */
#include "engine/reply.h"

#include <stdlib.h>

#include "engine/paced.h"
#include "engine/range_internal.h"

/* A place in the reply at which the KeyValues of an open range belong. */
struct gap {
    size_t at;                /* the offset in large_reply.bytes */
    struct range_read *range; /* owned; NULL once it has been read */
    uint64_t left;            /* the bytes that the range has yet to supply */
    size_t held_bytes;        /* the memory that the range held before its first pull */
};

struct large_reply {
    struct engine *engine; /* set only if `pin` is in use */
    struct pin pin;
    uint64_t total_bytes;
    struct bytes bytes;
    struct gap *gaps; /* owned; by ascending `at` */
    size_t n_gaps, cap_gaps;
    size_t gaps_held_bytes; /* the sum of held_bytes over the gaps from `gap_at` on */
    size_t at, gap_at;      /* the next byte and the next gap to be pulled */
};

/* --- building --- */

static void add_gap(struct large_reply *large, struct gap gap)
{
    if (large->n_gaps == large->cap_gaps) {
        large->cap_gaps = 2 * large->cap_gaps + 1;
        large->gaps = xrealloc(large->gaps, large->cap_gaps * sizeof(*large->gaps));
    }
    gap.held_bytes = engine_range_held_bytes(gap.range);
    large->gaps_held_bytes += gap.held_bytes;
    large->gaps[large->n_gaps++] = gap;
    large->total_bytes += gap.left;
}

void reply_fail(struct reply *reply, enum err err)
{
    reply->err = err;
    reply->bytes = NULL;
}

static void leave_open(struct reply *reply, struct range_read *range, uint64_t kvs_bytes,
                       int64_t compacted)
{
    RARE("a reply leaves a range for later");
    struct engine *e = range->e;
    if (reply->large == NULL) {
        reply->large = xcalloc(1, sizeof(*reply->large));
        reply->large->engine = e;
        pins_force(&e->pins, &reply->large->pin, compacted, atomic_load(&e->now_ms));
    }
    size_t held_bytes = range_keep(range, &reply->large->pin);
    add_gap(reply->large, (struct gap){.at = reply->bytes->len, .range = range, .left = kvs_bytes});
    reply->gap_bytes += kvs_bytes;
    reply->held_bytes += held_bytes;
    /* Without this limit, nested transactions could leave 200,000 ranges open. */
    enum err err =
        reply->held_bytes > REPLY_EAGER_BYTES ? range_sort_hold(range, held_bytes, NULL) : OK;
    reply->sort_bytes += range->sort_bytes;
    if (err != OK) {
        reply_fail(reply, err);
    }
}

void reply_add_range(struct reply *reply, struct range_read **range, uint64_t kvs_bytes,
                     int64_t compacted, struct effort *effort)
{
    if (reply->may_stream && engine_range_ready(*range).len < kvs_bytes) {
        leave_open(reply, *range, kvs_bytes, compacted);
        *range = NULL;
        return;
    }
    enum err err = reply->bytes->len + kvs_bytes > ENGINE_REPLY_BYTES_MAX ? ERR_LIMIT : OK;
    if (err == OK && kvs_bytes > 0) {
        uint8_t *place = bytes_reserve(reply->bytes, kvs_bytes);
        reply->bytes->len += range_pull(*range, place, kvs_bytes, effort, &err);
    }
    if (err != OK) {
        reply_fail(reply, err);
    }
    engine_range_close(range);
}

struct reply_mark reply_mark(const struct reply *reply)
{
    return (struct reply_mark){reply->bytes->len, reply->large != NULL ? reply->large->n_gaps : 0,
                               reply->gap_bytes};
}

uint64_t reply_bytes_since(const struct reply *reply, struct reply_mark mark)
{
    return reply->bytes->len - mark.at + reply->gap_bytes - mark.gap_bytes;
}

void reply_insert(struct reply *reply, struct reply_mark mark, struct slice head)
{
    struct bytes *bytes = reply->bytes;
    (void)bytes_reserve(bytes, head.len);
    memmove(bytes->data + mark.at + head.len, bytes->data + mark.at, bytes->len - mark.at);
    memcpy(bytes->data + mark.at, head.data, head.len);
    bytes->len += head.len;
    for (size_t i = mark.n_gaps; reply->large != NULL && i < reply->large->n_gaps; i++) {
        RARE("a nested txn leaves a range for later");
        reply->large->gaps[i].at += head.len;
    }
}

static void take_bytes(struct large_reply *large, struct bytes *bytes)
{
    large->bytes = *bytes;
    large->total_bytes += bytes->len;
    *bytes = (struct bytes){0};
}

struct large_reply *reply_finish(struct reply *reply)
{
    if (reply->large != NULL && reply->err == OK) {
        take_bytes(reply->large, reply->bytes);
    } else if (reply->large != NULL) {
        large_reply_close(&reply->large);
    }
    return reply->large;
}

/* --- sending --- */

struct large_reply *large_reply_of_range(struct range_read **range, uint64_t kvs_bytes,
                                         struct slice tail)
{
    struct bytes bytes = {0};
    bytes_add(&bytes, tail.data, tail.len);
    struct large_reply *large = large_reply_of_bytes(&bytes);
    add_gap(large, (struct gap){.range = *range, .left = kvs_bytes});
    *range = NULL;
    return large;
}

struct large_reply *large_reply_of_bytes(struct bytes *bytes)
{
    struct large_reply *large = xcalloc(1, sizeof(*large));
    take_bytes(large, bytes);
    return large;
}

void large_reply_close(struct large_reply **reply)
{
    struct large_reply *large = *reply;
    *reply = NULL;
    if (large == NULL) {
        return;
    }
    for (size_t i = large->gap_at; i < large->n_gaps; i++) {
        engine_range_close(&large->gaps[i].range);
    }
    if (large->engine != NULL) {
        pins_remove(&large->engine->pins, &large->pin);
    }
    free(large->gaps);
    bytes_deinit(&large->bytes);
    free(large);
}

uint64_t large_reply_bytes(const struct large_reply *reply)
{
    return reply->total_bytes;
}

size_t large_reply_held_bytes(const struct large_reply *reply)
{
    size_t bytes = reply->bytes.len + reply->n_gaps * sizeof(*reply->gaps) + reply->gaps_held_bytes;
    if (reply->gap_at == reply->n_gaps) {
        return bytes;
    }
    const struct gap *gap = &reply->gaps[reply->gap_at];
    return bytes - gap->held_bytes + engine_range_held_bytes(gap->range);
}

struct slice large_reply_start(const struct large_reply *reply)
{
    return slice_of(reply->bytes.data, reply->n_gaps > 0 ? reply->gaps[0].at : reply->bytes.len);
}

static size_t pull_gap(struct large_reply *large, uint8_t *dst, size_t room, struct effort *effort,
                       enum err *err)
{
    struct gap *gap = &large->gaps[large->gap_at];
    size_t n = range_pull(gap->range, dst, gap->left < room ? gap->left : room, effort, err);
    gap->left -= n;
    if (gap->left == 0) {
        engine_range_close(&gap->range);
        large->gaps_held_bytes -= gap->held_bytes;
        large->gap_at++;
    }
    return n;
}

size_t large_reply_pull(struct large_reply *reply, uint8_t *dst, size_t room, enum err *err)
{
    struct effort brief = effort_brief();
    size_t n = 0;
    *err = OK;
    while (n < room && *err == OK) {
        bool has_gap = reply->gap_at < reply->n_gaps;
        size_t n_plain = (has_gap ? reply->gaps[reply->gap_at].at : reply->bytes.len) - reply->at;
        if (n_plain > 0) {
            n_plain = n_plain < room - n ? n_plain : room - n;
            memcpy(dst + n, reply->bytes.data + reply->at, n_plain);
            reply->at += n_plain;
            n += n_plain;
        } else if (has_gap) {
            n += pull_gap(reply, dst + n, room - n, &brief, err);
        } else {
            break;
        }
    }
    return *err == OK || *err == ERR_BUSY ? n : 0;
}

enum err large_reply_fill(struct large_reply *reply)
{
    return engine_range_fill(reply->gaps[reply->gap_at].range);
}
