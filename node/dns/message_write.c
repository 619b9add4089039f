/* message_write.c - write a message with compressed names, up to a limit. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/scratch.h"
#include "node/dns/message.h"

#define USUAL_BYTES 2048u /* a longer message is written twice */
#define SUFFIXES_MAX 256u /* that later names can point to; over: those are longer */
#define POINTER_MAX 0x3fffu
#define OPT_BYTES 11u
#define OPTIONS_BYTES_MAX 224u /* with any question they fit into 512 bytes; over: left out */

struct writer {
    uint8_t *out;
    size_t len, limit;
    bool full;
    size_t n_suffixes;
    struct suffix {
        uint16_t at, expanded_bytes;
    } * suffixes;
};

static void put(struct writer *w, const void *data, size_t n)
{
    w->full = w->full || n > w->limit - w->len;
    if (!w->full && n > 0) {
        memcpy(w->out + w->len, data, n);
        w->len += n;
    }
}

static void put16(struct writer *w, size_t value)
{
    uint8_t bytes[2];
    dns_put16(bytes, value);
    put(w, bytes, sizeof(bytes));
}

static bool is_written_at(const struct writer *w, size_t at, const uint8_t *name)
{
    for (; name[0] != 0; at += 1u + name[0], name += 1 + name[0]) {
        at = w->out[at] >= 0xc0 ? dns_get16(w->out + at) & POINTER_MAX : at;
        if (w->out[at] != name[0] || memcmp(w->out + at + 1, name + 1, name[0]) != 0) {
            return false;
        }
    }
    return true;
}

/* Returns the uncompressed length. */
static size_t put_name(struct writer *w, const uint8_t *name, bool compress)
{
    size_t len = 1;
    while (name[len - 1] != 0) {
        len += 1u + name[len - 1];
    }
    for (size_t at = 0; name[at] != 0 && !w->full; at += 1u + name[at]) {
        size_t i = 0;
        while (i < w->n_suffixes && (w->suffixes[i].expanded_bytes != len - at ||
                                     !is_written_at(w, w->suffixes[i].at, name + at))) {
            i++;
        }
        if (i < w->n_suffixes && compress) {
            put16(w, 0xc000u | w->suffixes[i].at);
            return len;
        }
        if (i == w->n_suffixes && i < SUFFIXES_MAX && w->len <= POINTER_MAX) {
            w->suffixes[w->n_suffixes++] = (struct suffix){(uint16_t)w->len, (uint16_t)(len - at)};
        }
        put(w, name + at, 1u + name[at]);
    }
    put(w, "", 1);
    return len;
}

/* Returns false, with nothing written, when it does not fit or its name is too long. */
static bool put_record(struct writer *w, const struct dns_message *m, const struct dns_record *r)
{
    size_t start = w->len;
    uint8_t name[DNS_NAME_BYTES_MAX];
    if (r->name == m->name && r->name[0] != '.') {
        put16(w, 0xc000u | DNS_HEADER_BYTES);
    } else if (dns_name_encode(r->name, name) > 0) {
        put_name(w, name, true);
    } else {
        return false;
    }
    put16(w, r->type);
    put16(w, r->class);
    put16(w, r->ttl >> 16);
    put16(w, r->ttl);
    put16(w, 0);
    size_t data_start = w->len;
    struct dns_layout layout = dns_layout_of(r->type);
    size_t at = layout.offset;
    put(w, r->data.data, at);
    for (size_t i = 0; i < layout.n_names; i++) {
        at += put_name(w, r->data.data + at, layout.compressible);
    }
    put(w, r->data.data + at, r->data.len - at);
    if (w->full) {
        w->len = start;
        return false;
    }
    dns_put16(w->out + data_start - 2, w->len - data_start);
    return true;
}

size_t dns_message_write(const struct dns_message *message, uint8_t *out, size_t limit)
{
    const struct dns_edns *edns = &message->edns;
    size_t options_bytes = edns->options.len <= OPTIONS_BYTES_MAX ? edns->options.len : 0;
    struct suffix suffixes[SUFFIXES_MAX];
    struct writer w = {.out = out,
                       .len = DNS_HEADER_BYTES,
                       .limit = limit - (edns->present ? OPT_BYTES + options_bytes : 0),
                       .suffixes = suffixes};
    dns_put16(out, message->id);
    dns_put16(out + 4, message->name != NULL);
    if (message->name != NULL) {
        uint8_t name[DNS_NAME_BYTES_MAX];
        ASSERT(dns_name_encode(message->name, name) > 0);
        put_name(&w, name, false);
        put16(&w, message->type);
        put16(&w, message->class);
    }
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        size_t n = section == DNS_ADDITIONAL && edns->present;
        DNS_EACH (record, &message->sections[section]) {
            n += !w.full && put_record(&w, message, record);
        }
        dns_put16(out + 6 + 2 * section, n);
    }
    dns_put16(out + 2, message->flags | (message->code & 15u) | (w.full ? DNS_TC : 0u));
    if (edns->present) {
        w.full = false;
        w.limit = limit;
        put(&w, "", 1);
        put16(&w, DNS_OPT);
        put16(&w, edns->udp_bytes);
        put16(&w, (size_t)message->code >> 4 << 8 | edns->version);
        put16(&w, edns->dnssec ? 0x8000 : 0);
        put16(&w, options_bytes);
        put(&w, edns->options.data, options_bytes);
    }
    return w.len;
}

struct slice dns_message_encode(struct arena *a, const struct dns_message *message, size_t limit)
{
    SCRATCH uint8_t usual[USUAL_BYTES];
    size_t len = dns_message_write(message, usual, limit < USUAL_BYTES ? limit : USUAL_BYTES);
    if (limit <= USUAL_BYTES || (dns_get16(usual + 2) & DNS_TC) == 0) {
        return slice_of(arena_dup(a, usual, len), len);
    }
    uint8_t *large = xalloc(limit);
    len = dns_message_write(message, large, limit);
    struct slice wire = slice_of(arena_dup(a, large, len), len);
    free(large);
    return wire;
}
