/* deflater.c - ISA-L's igzip at level 1. See deflater.h. */
#include "api/kube/request/deflater.h"

#include <isa-l/igzip_lib.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

#define STEP_BYTES (32u << 10)

struct deflater {
    struct isal_zstream stream;
    _Alignas(16) uint8_t tables[ISAL_DEF_LVL1_SMALL];
};

static void set_level(struct deflater *d)
{
    d->stream.level = 1; /* level 0 has fixed codes, and makes base64 longer */
    d->stream.level_buf = d->tables;
    d->stream.level_buf_size = sizeof(d->tables);
}

static void set_input(struct isal_zstream *stream, struct slice piece)
{
    /* It only reads the input, and copies what it needs later. */
    memcpy(&stream->next_in, &piece.data, sizeof(stream->next_in));
    stream->avail_in = (uint32_t)piece.len;
}

struct deflater *deflater_create(void)
{
    struct deflater *d = xcalloc(1, sizeof(*d));
    isal_deflate_init(&d->stream);
    d->stream.gzip_flag = IGZIP_GZIP;
    set_level(d);
    return d;
}

void deflater_destroy(struct deflater **deflater)
{
    free(*deflater);
    *deflater = NULL;
}

void deflater_add(struct deflater *deflater, struct slice piece, bool last, struct bytes *out)
{
    struct isal_zstream *stream = &deflater->stream;
    set_input(stream, piece);
    stream->end_of_stream = last;
    while (last ? stream->internal_state.state != ZSTATE_END : stream->avail_in > 0) {
        stream->next_out = bytes_reserve(out, STEP_BYTES);
        stream->avail_out = STEP_BYTES;
        ASSERT(isal_deflate(stream) == COMP_OK);
        out->len += STEP_BYTES - stream->avail_out;
    }
}

void deflater_flush(struct deflater *deflater, struct bytes *out)
{
    struct isal_zstream *stream = &deflater->stream;
    stream->flush = SYNC_FLUSH;
    do {
        stream->next_out = bytes_reserve(out, STEP_BYTES);
        stream->avail_out = STEP_BYTES;
        ASSERT(isal_deflate(stream) == COMP_OK);
        out->len += STEP_BYTES - stream->avail_out;
    } while (stream->avail_out == 0 || stream->internal_state.state != ZSTATE_NEW_HDR);
    stream->flush = NO_FLUSH;
}

void deflater_add_blocks(struct slice text, struct bytes *out)
{
    struct deflater *d = xalloc(sizeof(*d));
    isal_deflate_stateless_init(&d->stream);
    d->stream.flush = FULL_FLUSH;
    set_level(d);
    set_input(&d->stream, text);
    size_t room = text.len + text.len / 1024 + STEP_BYTES; /* more than stored blocks need */
    d->stream.next_out = bytes_reserve(out, room);
    d->stream.avail_out = (uint32_t)room;
    ASSERT(isal_deflate_stateless(&d->stream) == COMP_OK);
    out->len += room - d->stream.avail_out;
    free(d);
}
