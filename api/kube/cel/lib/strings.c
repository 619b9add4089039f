/* strings.c - the functions of strings. Positions count characters, not bytes. */
#include <inttypes.h>

#include "api/kube/cel/library.h"
#include "base/utf8.h"

#define NOWHERE SIZE_MAX

enum { FIRST, LAST };

static size_t next_character(struct slice s, size_t at)
{
    do {
        at++;
    } while (at < s.len && (s.data[at] & 0xc0) == 0x80);
    return at;
}

/* The offset of a position, which may be the end; else NOWHERE. */
static size_t offset_of(struct slice s, int64_t position)
{
    size_t at = 0;
    for (; position > 0 && at < s.len; position--) {
        at = next_character(s, at);
    }
    return position == 0 ? at : NOWHERE;
}

static struct cel_value between(struct slice s, size_t from, size_t to)
{
    return cel_string(slice_of(s.data + from, to - from));
}

static size_t search(struct slice s, struct slice part, size_t from)
{
    const uint8_t *found =
        from <= s.len ? memmem(s.data + from, s.len - from, part.data, part.len) : NULL;
    return found != NULL ? (size_t)(found - s.data) : NOWHERE;
}

static struct cel_value out_of_range(const struct cel_call *call, size_t argument)
{
    return cel_errorf(call->run, "index out of range: %" PRId64, call->args[argument].integer);
}

static struct cel_value contains(const struct cel_call *call)
{
    return cel_bool(search(call->args[0].text, call->args[1].text, 0) != NOWHERE);
}

static struct cel_value has_affix(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    struct slice affix = call->args[1].text;
    size_t at = call->variant == FIRST ? 0 : s.len - affix.len;
    return cel_bool(affix.len <= s.len && slice_eq(slice_of(s.data + at, affix.len), affix));
}

static struct cel_value char_at(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    size_t at = offset_of(s, call->args[1].integer);
    return at == NOWHERE ? out_of_range(call, 1)
                         : between(s, at, at < s.len ? next_character(s, at) : at);
}

static size_t search_backwards(struct cel_run *run, struct slice s, struct slice part, size_t from)
{
    size_t at = from;
    for (; at != NOWHERE && cel_step(run, 1 + part.len / CEL_BYTES_PER_STEP); at--) {
        if (part.len <= s.len - at && slice_eq(slice_of(s.data + at, part.len), part)) {
            break;
        }
    }
    return at;
}

static struct cel_value index_of(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    struct slice part = call->args[1].text;
    size_t from = call->variant == FIRST ? 0 : s.len;
    if (call->n == 3) {
        from = offset_of(s, call->args[2].integer);
        if (part.len == 0) {
            return call->args[2];
        }
        if (from >= s.len) {
            return call->args[2].integer < 0 ? out_of_range(call, 2) : cel_int(-1);
        }
    }
    size_t at =
        call->variant == FIRST ? search(s, part, from) : search_backwards(call->run, s, part, from);
    return cel_int(at == NOWHERE ? -1 : (int64_t)cel_size(between(s, 0, at)));
}

static struct cel_value substring(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    if (call->n == 3 && call->args[1].integer > call->args[2].integer) {
        return cel_errorf(call->run, "invalid substring range. start: %" PRId64 ", end: %" PRId64,
                          call->args[1].integer, call->args[2].integer);
    }
    size_t from = offset_of(s, call->args[1].integer);
    size_t to = call->n == 3 ? offset_of(s, call->args[2].integer) : s.len;
    if (from == NOWHERE || to == NOWHERE) {
        return out_of_range(call, from == NOWHERE ? 1 : 2);
    }
    return between(s, from, to);
}

/* The variant is the first letter of the case to change. */
static struct cel_value change_case(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    char *copy = str_of_slice(call->run->arena, s);
    for (size_t i = 0; i < s.len; i++) {
        if (copy[i] >= call->variant && copy[i] <= call->variant + 'z' - 'a') {
            copy[i] ^= 'a' - 'A';
        }
    }
    return cel_string(slice_of(copy, s.len));
}

static bool is_white_space(uint32_t c)
{
    return (c >= '\t' && c <= '\r') || c == ' ' || c == 0x85 || c == 0xa0 || c == 0x1680 ||
           (c >= 0x2000 && c <= 0x200a) || c == 0x2028 || c == 0x2029 || c == 0x202f ||
           c == 0x205f || c == 0x3000;
}

static struct cel_value trim(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    size_t from = 0;
    size_t to = 0;
    for (size_t at = 0; at < s.len; at = next_character(s, at)) {
        uint32_t c;
        if (utf8_first(slice_of(s.data + at, s.len - at), &c) == 0 || !is_white_space(c)) {
            from = to == 0 ? at : from;
            to = next_character(s, at);
        }
    }
    return between(s, from, to);
}

static struct cel_value replace(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    struct slice old = call->args[1].text;
    struct slice fresh = call->args[2].text;
    uint64_t left = call->n == 4 ? call->args[3].natural : UINT64_MAX;
    struct bytes out = {0};
    size_t copied = 0;
    size_t at = search(s, old, 0);
    for (; at != NOWHERE && left > 0 && cel_reserve(call->run, out.len + fresh.len); left--) {
        bytes_add(&out, s.data + copied, at - copied);
        bytes_add(&out, fresh.data, fresh.len);
        copied = at + old.len;
        at = search(s, old, old.len > 0 ? copied : next_character(s, at));
    }
    bytes_add(&out, s.data + copied, s.len - copied);
    return cel_take_string(call->run, &out);
}

static struct cel_value split(const struct cel_call *call)
{
    struct slice s = call->args[0].text;
    struct slice separator = call->args[1].text;
    uint64_t left = call->n == 3 ? call->args[2].natural : UINT64_MAX;
    struct cel_value parts = cel_collection_new(call->run, CEL_TYPE_OF(LIST));
    size_t end = s.len + (separator.len > 0); /* an empty part may follow a separator */
    for (size_t from = 0; from < end && left > 0 && !call->run->exhausted; left--) {
        size_t to = separator.len > 0 ? search(s, separator, from) : next_character(s, from);
        to = to == NOWHERE || left == 1 ? s.len : to;
        cel_append(call->run, parts, between(s, from, to));
        from = to + separator.len;
    }
    return parts;
}

static struct cel_value join(const struct cel_call *call)
{
    const struct cel_collection *c = cel_open(call->run, call->args[0]);
    struct bytes out = {0};
    cel_step(call->run, c->n);
    for (uint32_t i = 0; i < c->n && cel_reserve(call->run, out.len); i++) {
        if (c->items[i].kind != CEL_STRING) {
            cel_step(call->run, out.len / CEL_BYTES_PER_STEP);
            bytes_deinit(&out);
            return cel_errorf(call->run, "join: invalid input: %s",
                              cel_describe(call->run, c->items[i]));
        }
        if (i > 0 && call->n == 2) {
            bytes_add(&out, call->args[1].text.data, call->args[1].text.len);
        }
        bytes_add(&out, c->items[i].text.data, c->items[i].text.len);
    }
    return cel_take_string(call->run, &out);
}

/* Write each character of `special` as `mark` and the letter at the same place. */
static void escape(struct bytes *out, struct slice s, char mark, const char *special,
                   const char *letters)
{
    for (size_t i = 0; i < s.len; i++) {
        const char *found = s.data[i] != '\0' ? strchr(special, s.data[i]) : NULL;
        if (found != NULL) {
            bytes_add(out, (const char[]){mark, letters[found - special]}, 2);
        } else {
            bytes_add(out, s.data + i, 1);
        }
    }
}

static struct cel_value quote(const struct cel_call *call)
{
    struct bytes out = {0};
    bytes_add_str(&out, "\"");
    escape(&out, call->args[0].text, '\\', "\a\b\f\n\r\t\v\\\"", "abfnrtv\\\"");
    bytes_add_str(&out, "\"");
    return cel_take_string(call->run, &out);
}

static struct cel_value escape_key(const struct cel_call *call)
{
    struct bytes out = {0};
    escape(&out, call->args[0].text, '~', "~/", "01");
    return cel_take_string(call->run, &out);
}

const struct cel_function cel_string_functions[] = {
    {"contains", "string.(string) bool", contains, COST_CONTAINS, 0},
    {"startsWith", "string.(string) bool", has_affix, COST_READ_SECOND, FIRST},
    {"endsWith", "string.(string) bool", has_affix, COST_READ_SECOND, LAST},
    {"charAt", "string.(int) string", char_at, COST_UNIT, 0},
    {"indexOf", "string.(string) int", index_of, COST_READ, FIRST},
    {"indexOf", "string.(string,int) int", index_of, COST_READ, FIRST},
    {"lastIndexOf", "string.(string) int", index_of, COST_READ, LAST},
    {"lastIndexOf", "string.(string,int) int", index_of, COST_READ, LAST},
    {"substring", "string.(int) string", substring, COST_COPY, 0},
    {"substring", "string.(int,int) string", substring, COST_COPY, 0},
    {"lowerAscii", "string.() string", change_case, COST_COPY, 'A'},
    {"upperAscii", "string.() string", change_case, COST_COPY, 'a'},
    {"trim", "string.() string", trim, COST_COPY, 0},
    {"replace", "string.(string,string) string", replace, COST_REPLACE, 0},
    {"replace", "string.(string,string,int) string", replace, COST_REPLACE, 0},
    {"split", "string.(string) list(string)", split, COST_SPLIT, 0},
    {"split", "string.(string,int) list(string)", split, COST_SPLIT, 0},
    {"join", "list(string).() string", join, COST_JOIN, 0},
    {"join", "list(string).(string) string", join, COST_JOIN, 0},
    {"strings.quote", "(string) string", quote, COST_QUOTE, 0},
    {"jsonpatch.escapeKey", "(string) string", escape_key, COST_COPY, 0},
    {0},
};
