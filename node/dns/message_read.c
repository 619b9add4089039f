/* message_read.c - check a message and expand its names. */
#include "node/dns/message.h"

#define POINTERS_MAX 127u /* in one name: one for each label that it can have */
#define RECORD_FIXED_BYTES 10u

struct reader {
    struct arena *arena;
    struct slice wire;
    size_t at;
};

static const uint8_t *take(struct reader *r, size_t n)
{
    if (n > r->wire.len - r->at) {
        return NULL;
    }
    r->at += n;
    return r->wire.data + r->at - n;
}

/* Returns the length of the expanded name, or 0. */
static size_t take_name(struct reader *r, uint8_t out[DNS_NAME_BYTES_MAX])
{
    size_t len = 0;
    unsigned n_pointers = 0;
    for (size_t at = r->at; at < r->wire.len && n_pointers <= POINTERS_MAX;) {
        size_t label = r->wire.data[at];
        if (label >= 0xc0 && at + 2 <= r->wire.len) {
            r->at = n_pointers++ == 0 ? at + 2 : r->at;
            at = dns_get16(r->wire.data + at) & 0x3fffu;
            continue;
        }
        if (label > DNS_LABEL_BYTES_MAX || at + label >= r->wire.len ||
            len + label >= DNS_NAME_BYTES_MAX) {
            return 0;
        }
        memcpy(out + len, r->wire.data + at, label + 1);
        len += label + 1;
        at += label + 1;
        if (label == 0) {
            r->at = n_pointers == 0 ? at : r->at;
            return len;
        }
    }
    return 0;
}

static bool take_data(struct reader *r, size_t len, struct dns_record *record)
{
    struct dns_layout layout = dns_layout_of(record->type);
    struct reader inner = {.wire = slice_of(r->wire.data, r->at + len),
                           .at = r->at + layout.offset};
    record->data = slice_of(take(r, len), len);
    if (record->data.data == NULL || layout.n_names == 0) {
        return record->data.data != NULL;
    }
    uint8_t names[2 * DNS_NAME_BYTES_MAX];
    size_t names_len = 0;
    for (size_t i = 0; i < layout.n_names; i++) {
        size_t name_len = take_name(&inner, names + names_len);
        if (name_len == 0) {
            return false;
        }
        names_len += name_len;
    }
    size_t rest = r->at - inner.at;
    uint8_t *data = xarena_alloc(r->arena, layout.offset + names_len + rest);
    memcpy(mempcpy(mempcpy(data, record->data.data, layout.offset), names, names_len),
           r->wire.data + inner.at, rest);
    record->data = slice_of(data, layout.offset + names_len + rest);
    return true;
}

static bool take_edns(const struct dns_record *record, struct dns_message *m)
{
    size_t at = 0;
    while (at + 4 <= record->data.len) {
        at += 4u + dns_get16(record->data.data + at + 2);
    }
    if (m->edns.present) {
        return (m->flags & DNS_QR) !=
               0; /* an error in a question; some servers send a second one */
    }
    if (at != record->data.len) {
        return false;
    }
    m->code |= (uint16_t)(record->ttl >> 24 << 4);
    m->edns = (struct dns_edns){.present = true,
                                .dnssec = (record->ttl & 0x8000) != 0,
                                .version = (uint8_t)(record->ttl >> 16),
                                .udp_bytes = record->class,
                                .options = record->data};
    return true;
}

static bool take_record(struct reader *r, struct dns_message *m, size_t section)
{
    uint8_t name[DNS_NAME_BYTES_MAX];
    const uint8_t *fixed = take_name(r, name) > 0 ? take(r, RECORD_FIXED_BYTES) : NULL;
    if (fixed == NULL) {
        return false;
    }
    struct dns_record record = {.name = dns_name_decode(r->arena, name),
                                .type = dns_get16(fixed),
                                .class = dns_get16(fixed + 2),
                                .ttl = (uint32_t)dns_get16(fixed + 4) << 16 | dns_get16(fixed + 6)};
    if (!take_data(r, dns_get16(fixed + 8), &record)) {
        return false;
    }
    if (record.type == DNS_OPT) {
        return section == DNS_ADDITIONAL && take_edns(&record, m);
    }
    dns_add(r->arena, &m->sections[section], record);
    return true;
}

bool dns_message_read(struct arena *a, struct slice wire, struct dns_message *out)
{
    struct reader r = {.arena = a, .wire = wire};
    const uint8_t *header = take(&r, DNS_HEADER_BYTES);
    if (header == NULL || dns_get16(header + 4) > 1) {
        return false;
    }
    *out = (struct dns_message){
        .id = dns_get16(header), .flags = dns_get16(header + 2) & 0xfff0u, .code = header[3] & 15u};
    if (dns_get16(header + 4) == 1) {
        uint8_t name[DNS_NAME_BYTES_MAX];
        const uint8_t *fixed = take_name(&r, name) > 0 ? take(&r, 4) : NULL;
        if (fixed == NULL) {
            return false;
        }
        out->name = dns_name_decode(a, name);
        out->type = dns_get16(fixed);
        out->class = dns_get16(fixed + 2);
    }
    for (size_t section = 0; section < DNS_SECTIONS; section++) {
        for (size_t n = dns_get16(header + 6 + 2 * section); n > 0; n--) {
            if (section == DNS_ADDITIONAL && r.at == wire.len && (out->flags & DNS_QR) != 0) {
                break; /* some servers copy the count from the question */
            }
            if (!take_record(&r, out, section)) {
                return (out->flags & DNS_TC) != 0; /* some servers cut within a record */
            }
        }
    }
    return true;
}
