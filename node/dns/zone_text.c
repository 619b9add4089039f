/* zone_text.c - read a zone file entry by entry. */
#include "node/dns/zone_text.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#define TTL_DEFAULT_S 3600u

/* A letter for each field: an a(ddress), a n(ame), a number of 1, 2 or 4 bytes, a s(tring),
 * any further S(trings), or the r(est) without a length. */
static const char *const formats[][2] = {
    {"A", "a"},      {"AAAA", "a"},      {"CAA", "1sr"},      {"CNAME", "n"},
    {"HINFO", "ss"}, {"MX", "2n"},       {"NAPTR", "22sssn"}, {"NS", "n"},
    {"PTR", "n"},    {"SOA", "nn44444"}, {"SRV", "222n"},     {"TXT", "sS"},
};

struct parser {
    struct arena *arena;
    const char *at;
    unsigned line;
    bool in_parentheses, has_ttl_directive;
    const char *origin, *owner;
    uint32_t ttl;
};

/* NULL at the end of the entry. Escapes stay in the word. */
static const char *next_word(struct parser *p)
{
    while (*p->at != '\0' &&
           strchr(p->in_parentheses ? " \t\r();\n" : " \t\r();", *p->at) != NULL) {
        p->in_parentheses = *p->at == '(' || (p->in_parentheses && *p->at != ')');
        p->line += *p->at == '\n';
        p->at += *p->at == ';' ? strcspn(p->at, "\n") : 1;
    }
    if (*p->at == '\0' || *p->at == '\n') {
        return NULL;
    }
    bool quoted = *p->at == '"';
    const char *start = p->at + quoted;
    const char *end = start;
    while (strchr(quoted ? "\"\n" : " \t\r();\n", *end) == NULL) {
        end += end[0] == '\\' && end[1] != '\0' ? 2 : 1;
    }
    p->at = end + (*end == '"');
    return str_of_slice(p->arena, slice_of(start, (size_t)(end - start)));
}

/* A plain number, or a time such as 1h30m. */
static bool read_number(const char *word, uint32_t *out)
{
    static const char units[] = "smhdw";
    static const uint32_t seconds[] = {1, 60, 3600, 86400, 604800, 1};
    uint64_t sum = 0;
    do {
        char *end = NULL;
        uint64_t n = strtoull(word, &end, 10);
        const char *unit = strchr(units, tolower((unsigned char)*end));
        if (!isdigit((unsigned char)*word) || unit == NULL || n > UINT32_MAX || sum > UINT32_MAX) {
            return false;
        }
        sum += n * seconds[unit - units];
        word = end + (*end != '\0');
    } while (*word != '\0');
    *out = (uint32_t)sum;
    return sum <= UINT32_MAX;
}

static const char *read_name(const struct parser *p, const char *word)
{
    if (str_eq(word, "@")) {
        return p->origin;
    }
    bool whole = str_ends(word, ".") || str_eq(p->origin, ".");
    return dns_name_parse(p->arena, whole ? word : str_printf(p->arena, "%s.%s", word, p->origin));
}

/* A counted string of more than 255 bytes becomes several. */
static void add_string(struct bytes *data, const char *word, bool counted)
{
    do {
        uint8_t piece[UINT8_MAX];
        uint8_t len = 0;
        while (*word != '\0' && len < UINT8_MAX) {
            piece[len++] = (uint8_t)dns_unescape(&word);
        }
        bytes_add(data, &len, counted);
        bytes_add(data, piece, len);
    } while (*word != '\0');
}

static bool add_field(const struct parser *p, struct bytes *data, char field, uint16_t type,
                      const char *word)
{
    if (field == 'a') {
        struct ip ip = {0};
        bool valid = ip_parse(slice_str(word), &ip) && (ip.len == 4) == (type == DNS_A);
        bytes_add(data, ip.bytes, valid ? ip.len : 0);
        return valid;
    }
    if (field == 'n') {
        const char *name = read_name(p, word);
        uint8_t wire[DNS_NAME_BYTES_MAX];
        if (name != NULL) {
            bytes_add(data, wire, dns_name_encode(name, wire));
        }
        return name != NULL;
    }
    if (!isdigit((unsigned char)field)) {
        add_string(data, word, field != 'r');
        return true;
    }
    uint32_t number = 0;
    int bits = 8 * (field - '0');
    bool valid = read_number(word, &number) && (uint64_t)number >> bits == 0;
    for (; bits > 0; bits -= 8) {
        bytes_add(data, &(uint8_t){(uint8_t)(number >> (bits - 8))}, 1);
    }
    return valid;
}

static const char *read_data(struct parser *p, const char *type, struct dns_record *record)
{
    const char *format = NULL;
    for (size_t i = 0; i < ARRAY_LEN(formats); i++) {
        format = strcasecmp(formats[i][0], type) == 0 ? formats[i][1] : format;
    }
    if (format == NULL) {
        return str_printf(p->arena, "the type %s is not supported", str_quote(p->arena, type));
    }
    record->type = (uint16_t)dns_number_of(DNS_TYPE_WORDS, type);
    struct bytes data = {0};
    const char *word = next_word(p);
    while (word != NULL && *format != '\0' && add_field(p, &data, *format, record->type, word)) {
        format += *format != 'S';
        word = next_word(p);
    }
    record->data.len = data.len;
    record->data.data = (const uint8_t *)str_take_bytes(p->arena, &data);
    bool whole = word == NULL && (*format == '\0' || *format == 'S') && !p->in_parentheses;
    return whole ? NULL : str_printf(p->arena, "bad data for %s", type);
}

static const char *read_directive(struct parser *p, const char *name)
{
    const char *value = next_word(p);
    bool one_value = value != NULL && next_word(p) == NULL;
    if (one_value && strcasecmp(name, "$TTL") == 0 && read_number(value, &p->ttl)) {
        p->has_ttl_directive = true;
    } else if (one_value && strcasecmp(name, "$ORIGIN") == 0 && read_name(p, value) != NULL) {
        p->origin = read_name(p, value);
    } else {
        return "expected $TTL TIME or $ORIGIN NAME";
    }
    return NULL;
}

static const char *read_entry(struct parser *p, struct dns_records *out)
{
    bool has_owner = !isblank((unsigned char)*p->at);
    const char *word = next_word(p);
    if (word == NULL || word[0] == '$') {
        return word != NULL ? read_directive(p, word) : NULL;
    }
    if (has_owner) {
        p->owner = read_name(p, word);
        word = next_word(p);
    }
    struct dns_record record = {.name = p->owner, .class = DNS_CLASS_IN, .ttl = p->ttl};
    while (word != NULL && (strcasecmp(word, "IN") == 0 || read_number(word, &record.ttl))) {
        word = next_word(p);
    }
    p->ttl = p->has_ttl_directive ? p->ttl : record.ttl;
    const char *error = word != NULL && p->owner != NULL ? read_data(p, word, &record)
                                                         : "expected a name and a type";
    if (error == NULL) {
        dns_add(p->arena, out, record);
    }
    return error;
}

const char *dns_zone_parse(struct arena *a, const char *text, const char *origin,
                           struct dns_records *out)
{
    struct parser p = {
        .arena = a, .at = text, .line = 1, .origin = origin, .owner = origin, .ttl = TTL_DEFAULT_S};
    for (; *p.at != '\0'; p.at += *p.at == '\n', p.line++) {
        const char *error = read_entry(&p, out);
        if (error != NULL) {
            return str_printf(a, "line %u: %s", p.line, error);
        }
    }
    return NULL;
}
