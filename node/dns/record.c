/* record.c - making records, and the tables of their types. */
#include <strings.h>

#include "node/dns/message.h"

struct word {
    const char *text;
    unsigned number;
};

static const struct word *const word_lists[] = {
    [DNS_TYPE_WORDS] =
        (const struct word[]){
            {"A", 1},      {"NS", 2},    {"CNAME", 5},   {"SOA", 6},   {"PTR", 12},   {"HINFO", 13},
            {"MX", 15},    {"TXT", 16},  {"AAAA", 28},   {"SRV", 33},  {"NAPTR", 35}, {"DS", 43},
            {"RRSIG", 46}, {"NSEC", 47}, {"DNSKEY", 48}, {"SVCB", 64}, {"HTTPS", 65}, {"IXFR", 251},
            {"AXFR", 252}, {"ANY", 255}, {"CAA", 257},   {0}},
    [DNS_CLASS_WORDS] = (const struct word[]){{"IN", 1}, {"CH", 3}, {"HS", 4}, {"ANY", 255}, {0}},
    [DNS_CODE_WORDS] = (const struct word[]){{"NOERROR", 0},
                                             {"FORMERR", 1},
                                             {"SERVFAIL", 2},
                                             {"NXDOMAIN", 3},
                                             {"NOTIMP", 4},
                                             {"REFUSED", 5},
                                             {"NOTAUTH", 9},
                                             {"NOTZONE", 10},
                                             {0}},
};

struct dns_layout dns_layout_of(uint16_t type)
{
    /* The numbers are old types whose names may arrive compressed: RFC 3597, section 4. */
    static const struct dns_layout layouts[] = {
        [DNS_NS] = {0, 1, true},  [DNS_CNAME] = {0, 1, true}, [DNS_SOA] = {0, 2, true},
        [DNS_PTR] = {0, 1, true}, [DNS_MX] = {2, 1, true},    [DNS_SRV] = {6, 1, false},
        [3] = {0, 1, true},       [4] = {0, 1, true},         [7] = {0, 1, true},
        [8] = {0, 1, true},       [9] = {0, 1, true},         [14] = {0, 2, true},
        [17] = {0, 2, false},     [18] = {2, 1, false},       [21] = {2, 1, false},
        [26] = {2, 2, false},     [39] = {0, 1, false},
    };
    return layouts[type < ARRAY_LEN(layouts) ? type : 0];
}

void dns_add(struct arena *a, struct dns_records *to, struct dns_record record)
{
    if (to->n == to->capacity) {
        to->capacity = to->capacity * 2 + 2;
        struct dns_record *items = xarena_alloc(a, to->capacity * sizeof(*items));
        to->items = to->n > 0 ? memcpy(items, to->items, to->n * sizeof(*items)) : items;
    }
    to->items[to->n++] = record;
}

void dns_add_all(struct arena *a, struct dns_records *to, const struct dns_records *from)
{
    DNS_EACH (record, from) {
        dns_add(a, to, *record);
    }
}

struct dns_records *dns_records_at(struct dict *names, const char *name)
{
    return dict_ensure(names, slice_str(name), sizeof(struct dns_records));
}

struct dns_record dns_address_record(struct arena *a, const char *name, uint32_t ttl,
                                     const struct ip *ip)
{
    return (struct dns_record){name, ip->len == 4 ? DNS_A : DNS_AAAA, DNS_CLASS_IN, ttl,
                               slice_of(arena_dup(a, ip->bytes, ip->len), ip->len)};
}

void dns_add_pointer(struct arena *a, struct dns_records *to, struct dns_record record,
                     const char *target)
{
    uint8_t wire[DNS_NAME_BYTES_MAX];
    size_t len = dns_name_encode(target, wire);
    if (len == 0) {
        return;
    }
    uint8_t *data = xarena_alloc(a, record.data.len + len);
    memcpy(record.data.len > 0 ? mempcpy(data, record.data.data, record.data.len) : data, wire,
           len);
    record.class = DNS_CLASS_IN;
    record.data = slice_of(data, record.data.len + len);
    dns_add(a, to, record);
}

const char *dns_target(struct arena *a, const struct dns_record *record)
{
    struct dns_layout layout = dns_layout_of(record->type);
    return layout.n_names > 0 ? str_lower(a, dns_name_decode(a, record->data.data + layout.offset))
                              : NULL;
}

const char *dns_word_of(enum dns_words words, unsigned number)
{
    for (const struct word *word = word_lists[words]; word->text != NULL; word++) {
        if (word->number == number) {
            return word->text;
        }
    }
    return "other";
}

int dns_number_of(enum dns_words words, const char *word)
{
    for (const struct word *known = word_lists[words]; known->text != NULL; known++) {
        if (strcasecmp(known->text, word) == 0) {
            return (int)known->number;
        }
    }
    return -1;
}
