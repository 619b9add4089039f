/* flags.c - see flags.h. */
#include "tools/pintle/flags.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "base/assert.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "base/text.h"
#include "tools/pintle/url.h"

/* --- values ------------------------------------------------------------------------------------------------- */

/* Go's base prefixes (0x, 0o, 0b, a leading 0) and underscores, which unlike in text_int may stand anywhere. NULL when fine, else Go's reason. */
static const char *parse_number(const char *text, bool is_signed, uint64_t *out)
{
    bool negative = is_signed && *text == '-';
    if (is_signed && (*text == '-' || *text == '+')) {
        text++;
    }
    unsigned base = 10;
    if (text[0] == '0' && text[1] != '\0') {
        char c = (char)tolower((unsigned char)text[1]);
        base = c == 'x' ? 16 : c == 'b' ? 2 : 8;
        text += c == 'x' || c == 'b' || c == 'o' ? 2 : 1;
    }
    uint64_t v = 0;
    if (*text == '\0') {
        return "parse error";
    }
    for (; *text != '\0'; text++) {
        if (*text == '_') {
            continue;
        }
        unsigned d = isdigit((unsigned char)*text) ? (unsigned)(*text - '0') : isalpha((unsigned char)*text) ? (unsigned)(tolower((unsigned char)*text) - 'a' + 10) : 99u;
        if (d >= base) {
            return "parse error";
        }
        if (__builtin_mul_overflow(v, base, &v) || __builtin_add_overflow(v, d, &v)) {
            return "value out of range";
        }
    }
    uint64_t limit = negative ? (uint64_t)INT64_MAX + 1u : (uint64_t)INT64_MAX;
    if (is_signed && v > limit) {
        return "value out of range";
    }
    *out = negative ? 0u - v : v;
    return NULL;
}

/* An empty text leaves the list as it is. */
static enum err parse_list(struct arena *a, int form, struct flag_value *v, const char *text, struct err_ctx *ec)
{
    if (text[0] == '\0') {
        return OK;
    }
    bool any = form == FORM_NAMES || (form == FORM_ORIGINS && strcmp(text, "*") == 0);
    const char **list = xarena_calloc(a, strlen(text) + 2, sizeof(*list));
    size_t n = 0;
    for (char *rest = str_copy(a, text); rest != NULL; n++) {
        list[n] = str_trim(a, strsep(&rest, ","));
        if (form == FORM_URLS) {
            char *clean = url_clean(list[n], strlen(list[n]));
            list[n] = str_copy(a, clean);
            free(clean);
        }
        if (!any && url_check(list[n], ec) != OK) {
            return ERR_INVALID;
        }
    }
    qsort(list, n, sizeof(*list), string_list_order);
    v->list = list;
    v->n_list = 1;
    for (size_t i = 1; i < n; i++) {
        if (strcmp(list[v->n_list - 1], list[i]) != 0) {
            list[v->n_list++] = list[i];
        }
    }
    list[v->n_list] = NULL;
    return OK;
}

/* A flag of 32 bits has the words of strconv.ParseUint. */
static enum err parse_integer(const struct flag *f, struct flag_value *v, const char *text, struct err_ctx *ec)
{
    uint64_t n = 0;
    const char *why = parse_number(text, f->kind == FLAG_INT, &n);
    if (f->form == FORM_UINT32 && (why != NULL || n > UINT32_MAX)) {
        bool range = why == NULL || strcmp(why, "parse error") != 0;
        return err_set(ec, ERR_INVALID, "strconv.ParseUint: parsing \"%s\": %s", text, range ? "value out of range" : "invalid syntax");
    }
    v->number = (int64_t)n;
    return why == NULL ? OK : err_set(ec, ERR_INVALID, "%s", why);
}

static enum err check_choices(struct arena *a, const struct flag *f, const char *text, struct err_ctx *ec)
{
    const char **choices = str_split(a, f->choices, ',');
    if (f->form == FORM_ENUM) {
        return str_in(text, choices) ? OK : err_set(ec, ERR_INVALID, "invalid value");
    }
    for (char *rest = str_copy(a, text); rest != NULL;) {
        const char *item = strsep(&rest, ",");
        if (!str_in(item, choices)) {
            return err_set(ec, ERR_INVALID, "invalid value \"%s\"", item);
        }
    }
    return OK;
}

static enum err convert(struct arena *a, const struct flag *f, struct flag_value *v, const char *text, struct err_ctx *ec)
{
    enum err e = OK;
    if (f->kind == FLAG_INT || f->kind == FLAG_UINT) {
        e = parse_integer(f, v, text, ec);
    } else if (f->kind == FLAG_STRINGS) {
        e = parse_list(a, f->form, v, text, ec);
    } else if (f->choices != NULL) {
        e = check_choices(a, f, text, ec);
    } else if (f->form == FORM_GATES) {
        e = flag_gates_parse(v, text, ec);
    } else if (f->form != FORM_IGNORED && flags_convert(a, f, v, text, NULL) != OK) {
        e = err_set(ec, ERR_INVALID, "parse error");
    }
    if (e == OK) {
        v->text = text;
    }
    return e;
}

/* --- the set -------------------------------------------------------------------------------------------------- */

void flag_set_init(struct flag_set *s, const struct flag *flags)
{
    flags_init(s, xarena_create(0));
    s->syntax = FLAGS_GO;
    s->convert = convert;
    flags_add(s, flags);
}

void flag_set_deinit(struct flag_set *s)
{
    arena_destroy(&s->arena);
}

size_t flag_index(const struct flag_set *s, const char *name)
{
    return (size_t)(flag_by_name(s, name) - s->values);
}

uint64_t flag_count(const struct flag_set *s, const struct flag_key *key)
{
    return (uint64_t)flag_number(s, key);
}

char **flag_urls(const struct flag_set *s, const struct flag_key *key)
{
    return (char **)flag(s, key)->list;
}

bool flag_is_set(const struct flag_set *s, const struct flag_key *key)
{
    return flag(s, key)->changed;
}

void flag_set_unchecked(struct flag_set *s, const char *name, const char *text)
{
    s->values[flag_index(s, name)] = (struct flag_value){.text = str_copy(s->arena, text), .changed = true};
}

enum err flag_set_assign(struct flag_set *s, const char *name, const char *text, struct err_ctx *ec)
{
    return flags_set(s, flag_index(s, name), str_copy(s->arena, text), ec);
}

/* etcd ignores ETCD_CA_FILE since 3.4. To take it would lock out the clients of such a unit. */
bool flag_is_command_line_only(const char *name)
{
    return strcmp(name, OPT_VERSION->name) == 0 || strcmp(name, OPT_CA_FILE->name) == 0 ||
           strcmp(name, OPT_PEER_CA_FILE->name) == 0;
}

static size_t find_variable(const struct flag_set *s, const char *variable, size_t len)
{
    for (size_t i = 0; i < s->n; i++) {
        const char *name = s->flags[i]->name;
        size_t k = 0;
        while (k < len && name[k] != '\0' && variable[k] == (name[k] == '-' ? '_' : (char)toupper((unsigned char)name[k]))) {
            k++;
        }
        if (k == len && name[k] == '\0' && s->flags[i]->form != FORM_IGNORED) {
            return i;
        }
    }
    return s->n;
}

enum err flag_set_environment(struct flag_set *s, char **environ_list, void (*each)(void *arg, const char *entry, bool known), void *arg,
                              struct err_ctx *ec)
{
    for (char **p = environ_list; *p != NULL; p++) {
        if (strncmp(*p, "ETCD_", 5) != 0) {
            continue;
        }
        const char *equals = strchr(*p, '=');
        size_t len = equals == NULL ? strlen(*p) : (size_t)(equals - *p);
        const char *text = equals == NULL ? "" : equals + 1;
        size_t k = find_variable(s, *p + 5, len - 5);
        if (k == s->n) {
            each(arg, *p, false);
            continue;
        }
        if (flag_is_command_line_only(s->flags[k]->name) ||
            strcmp(*p, "ETCD_V2_DEPRECATION=not-yet") == 0) { /* the default of 3.5 */
            each(arg, *p, false);
            continue;
        }
        if (s->values[k].given && text[0] != '\0' && !flags_agree(s, k, text)) {
            return err_set(ec, ERR_EXISTS, "%.*s", (int)len, *p);
        }
        if (s->values[k].given || text[0] == '\0') {
            continue;
        }
        struct err_ctx inner = {{0}};
        if (flags_set(s, k, text, &inner) != OK) {
            return err_set(ec, ERR_INVALID, "invalid value \"%s\" for %.*s: %s", text, (int)len, *p, inner.text);
        }
        each(arg, *p, true);
    }
    return OK;
}
