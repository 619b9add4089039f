/* spdy.c - frames, in big-endian words of 32 bits:
 *
 *     control   1 | version (15) | type (16)     flags (8) | length (24)     payload
 *     data      0 | stream (31)                  flags (8) | length (24)     payload
 *
 * The header blocks of a connection form one zlib stream. Ours are stored blocks (RFC 1951 3.2.4),
 * which need neither a compressor nor the protocol's dictionary.
 */
#include "api/kube/connect/spdy.h"

#include "base/assert.h"

#define HEAD_BYTES 8u
#define CONTROL 0x80030000u /* the control bit and version 3 */
#define FLAG_FIN 1u
#define ID_MASK 0x7fffffffu

static uint32_t word_at(const uint8_t *p)
{
    return (uint32_t)p[0] << 24 | (uint32_t)p[1] << 16 | (uint32_t)p[2] << 8 | p[3];
}

static struct slice take(struct slice *in, size_t most)
{
    struct slice taken = slice_of(in->data, in->len < most ? in->len : most);
    *in = slice_of(in->data + taken.len, in->len - taken.len);
    return taken;
}

static void keep(struct spdy_reader *reader, struct slice data)
{
    data = take(&data, sizeof(reader->head) - reader->n_head);
    memcpy(reader->head + reader->n_head, data.data, data.len);
    reader->n_head += data.len;
}

bool spdy_read(struct spdy_reader *reader, struct slice *in, struct spdy_event *out)
{
    if (in->len == 0) {
        return false;
    }
    if (reader->n_head < HEAD_BYTES) {
        keep(reader, take(in, HEAD_BYTES - reader->n_head));
    }
    if (reader->n_head < HEAD_BYTES) {
        return false;
    }
    uint32_t first = word_at(reader->head);
    uint32_t length = word_at(reader->head + 4) & SPDY_DATA_BYTES_MAX;
    struct slice payload = take(in, length - reader->n_payload);
    reader->n_payload += (uint32_t)payload.len;
    bool whole = reader->n_payload == length;
    bool fin = whole && (reader->head[4] & FLAG_FIN) != 0;
    if (first <= ID_MASK) {
        *out = (struct spdy_event){.type = SPDY_DATA, .id = first, .data = payload, .ends = fin};
    } else {
        keep(reader, payload);
        *out = (struct spdy_event){.type = first & UINT16_MAX};
        out->id = word_at(reader->head + HEAD_BYTES) & ID_MASK;
        out->ends = out->type == SPDY_RST_STREAM || (out->type == SPDY_SYN_REPLY && fin);
    }
    if (whole) {
        *reader = (struct spdy_reader){0};
    }
    return whole || out->data.len > 0;
}

static void add_word(struct bytes *out, size_t word)
{
    const uint8_t bytes[] = {(uint8_t)(word >> 24), (uint8_t)(word >> 16), (uint8_t)(word >> 8),
                             (uint8_t)word};
    bytes_add(out, bytes, sizeof(bytes));
}

static void add_string(struct bytes *out, const char *text)
{
    add_word(out, strlen(text));
    bytes_add_str(out, text);
}

static void add_frame(struct bytes *out, uint32_t first, uint32_t flags, struct slice payload)
{
    ASSERT(payload.len <= SPDY_DATA_BYTES_MAX);
    add_word(out, first);
    add_word(out, flags << 24 | payload.len);
    bytes_add(out, payload.data, payload.len);
}

static void add_stored_block(struct bytes *out, struct slice data)
{
    ASSERT(data.len <= UINT8_MAX);
    const uint8_t head[] = {0, (uint8_t)data.len, 0, (uint8_t)~data.len, UINT8_MAX};
    bytes_add(out, head, sizeof(head));
    bytes_add(out, data.data, data.len);
}

void spdy_write_open(struct bytes *out, uint32_t id, const char *stream_type, bool first)
{
    static const uint8_t unused[6] = {0}; /* associated stream, priority and slot */
    static const uint8_t zlib_head[] = {0x78, 0x01};
    struct bytes headers = {0};
    add_word(&headers, 1);
    add_string(&headers, "streamtype");
    add_string(&headers, stream_type);

    struct bytes payload = {0};
    add_word(&payload, id);
    bytes_add(&payload, unused, sizeof(unused));
    bytes_add(&payload, zlib_head, first ? sizeof(zlib_head) : 0);
    add_stored_block(&payload, bytes_slice(&headers));
    add_stored_block(&payload, slice_of(NULL, 0)); /* makes the reader flush */
    add_frame(out, CONTROL | SPDY_SYN_STREAM, 0, bytes_slice(&payload));
    bytes_deinit(&payload);
    bytes_deinit(&headers);
}

void spdy_write_data(struct bytes *out, uint32_t id, struct slice data, bool ends)
{
    add_frame(out, id, ends ? FLAG_FIN : 0, data);
}

void spdy_write_ping(struct bytes *out, uint32_t id)
{
    add_word(out, CONTROL | SPDY_PING);
    add_word(out, sizeof(id));
    add_word(out, id);
}
