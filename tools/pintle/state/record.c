/* record.c - see record.h. Each line is a word, a space and a value. */
#include "tools/pintle/state/record.h"

#include <inttypes.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/files.h"
#include "base/ip.h"
#include "base/linked.h"
#include "base/string_list.h"
#include "base/url.h"

#define FIRST_WORD "pintle-cluster"
#define VERSION "1"
#define LAST_LINE "end"
#define EMPTY_FIELD "-"
#define JOINT_BYTES_MAX 32u             /* of what stands for a line end in a joined invitation */
#define REVISION_MAX (INT64_C(1) << 62) /* leaves room for a restore to raise the revision */

enum field_kind { FIELD_ID, FIELD_TEXT, FIELD_LIST, FIELD_PEM };

#define AT(member) offsetof(struct host_record, member)
static const struct field {
    const char *word;
    enum field_kind kind;
    size_t offset;
} fields[] = {
    {"cluster", FIELD_ID, AT(cluster_id)},
    {"cluster-name", FIELD_TEXT, AT(cas.name)},
    {"authentication", FIELD_TEXT, AT(authentication)},
    {"self", FIELD_ID, AT(member_id)},
    {"history", FIELD_LIST, AT(histories)},
    {"left", FIELD_LIST, AT(left)},
    {"verdict", FIELD_LIST, AT(verdicts)},
    {"host", FIELD_LIST, AT(hosts)},
    {"setting", FIELD_LIST, AT(settings)},
    {"shared", FIELD_LIST, AT(shared)},
    {"tls-san", FIELD_LIST, AT(tls_sans)},
    {"former-address", FIELD_LIST, AT(former_addresses)},
    {"revoked", FIELD_LIST, AT(revoked)},
    {"former-ca", FIELD_LIST, AT(cas.former)},
    {"client-ca", FIELD_PEM, AT(cas.client.certificate)},
    {"client-ca-key", FIELD_PEM, AT(cas.client.key)},
    {"client-ca-old", FIELD_PEM, AT(cas.client.old)},
    {"client-ca-cross", FIELD_PEM, AT(cas.client.cross)},
    {"peer-ca", FIELD_PEM, AT(cas.peer.certificate)},
    {"peer-ca-key", FIELD_PEM, AT(cas.peer.key)},
    {"peer-ca-old", FIELD_PEM, AT(cas.peer.old)},
    {"peer-ca-cross", FIELD_PEM, AT(cas.peer.cross)},
};

static const char *const phases[] = {"", "founding", "pending", "added", "member", "removed"};

/* --- reading --- */

struct reader {
    struct arena *arena;
    struct host_record record;
    const char **lists[ARRAY_LEN(fields)]; /* each has room for RECORD_LIST_MAX, once it is used */
    size_t n_items[ARRAY_LEN(fields)];
    struct known_member *last_member;
    size_t n_members;
};

static bool read_id(const char *text, uint64_t *out)
{
    size_t len = strspn(text, "0123456789abcdefABCDEF");
    *out = strtoull(text, NULL, 16);
    return len > 0 && len <= 16 && text[len] == '\0';
}

static bool read_field(struct reader *r, size_t i, const char *value)
{
    void *place = (char *)&r->record + fields[i].offset;
    struct slice pem;
    switch (fields[i].kind) {
    case FIELD_ID:
        return read_id(value, place);
    case FIELD_TEXT:
        *(const char **)place = value;
        return true;
    case FIELD_LIST:
        if (r->n_items[i] == RECORD_LIST_MAX) {
            return false;
        }
        if (r->lists[i] == NULL) {
            r->lists[i] = xarena_calloc(r->arena, RECORD_LIST_MAX + 1, sizeof(value));
        }
        r->lists[i][r->n_items[i]++] = value;
        *(const char *const **)place = r->lists[i];
        return true;
    case FIELD_PEM:
        if (!str_unbase64(r->arena, slice_str(value), BASE64_PADDED, &pem)) {
            return false;
        }
        *(const char **)place = (const char *)pem.data;
        return str_starts((const char *)pem.data, "-----BEGIN ") &&
               str_ends((const char *)pem.data, "-----\n");
    }
    UNREACHABLE();
}

static bool read_member(struct reader *r, const char *value)
{
    const char **words = str_split(r->arena, value, ' ');
    uint64_t id = 0;
    if (string_list_count(words) != 4 || !read_id(words[0], &id) ||
        r->n_members++ == RECORD_MEMBERS_MAX) {
        return false;
    }
    for (size_t i = 1; i < 4; i++) {
        words[i] = str_eq(words[i], EMPTY_FIELD) ? "" : words[i];
    }
    struct known_member *m = host_record_member(r->arena, id, words[1], words[2], words[3]);
    if (r->last_member != NULL) {
        r->last_member->next = m;
    } else {
        r->record.members = m;
    }
    r->last_member = m;
    return true;
}

static bool read_line(struct reader *r, char *line)
{
    for (const char *c = line; *c != '\0'; c++) {
        if ((unsigned char)*c < ' ' || *c == 0x7f) {
            return false;
        }
    }
    const char *word = strsep(&line, " ");
    if (line == NULL) {
        return false; /* a line without a value, as after a mail program has wrapped one */
    }
    for (size_t i = 0; i < ARRAY_LEN(fields); i++) {
        if (str_eq(word, fields[i].word)) {
            return read_field(r, i, line);
        }
    }
    if (str_eq(word, "member")) {
        return read_member(r, line);
    }
    if (str_eq(word, "revision")) {
        int64_t *revision = &r->record.revision;
        return str_to_int(line, revision) && *revision >= 0 && *revision < REVISION_MAX;
    }
    for (enum phase phase = PHASE_FOUNDING; phase <= PHASE_REMOVED; phase++) {
        if (str_eq(word, "phase") && str_eq(line, phases[phase])) {
            r->record.phase = phase;
        }
    }
    /* Only an unknown phase is an error. Other unknown words are ignored, so that a later release
     * can add some. */
    return !str_eq(word, "phase") || r->record.phase != PHASE_NONE;
}

/* Cuts the next line off *rest, in place, and strips it. Any of CR, LF and CRLF ends a line. */
static char *take_line(char **rest)
{
    char *line = *rest + strspn(*rest, " \t");
    char *end = line + strcspn(line, "\r\n");
    *rest = *end == '\0' ? NULL : end + 1 + (end[0] == '\r' && end[1] == '\n');
    while (end > line && (end[-1] == ' ' || end[-1] == '\t')) {
        end--;
    }
    *end = '\0';
    return line;
}

/* --- an invitation whose lines were joined; docs/data-format.md has the rules --- */

/* Whether `text` begins with a word that invitations have, and its space. */
static bool begins_line(const char *text)
{
    bool begins = str_starts(text, "revision ") || str_starts(text, "member ");
    for (const struct field *f = fields; f < fields + ARRAY_LEN(fields); f++) {
        begins |= str_starts(text, f->word) && text[strlen(f->word)] == ' ';
    }
    return begins;
}

/* Returns where the line at `line` ends, or NULL if it has more values than its word takes. Only a
 * setting's value may have spaces. */
static const char *find_line_end(const char *line, const char *joint)
{
    const char *end = line;
    for (int n = str_starts(line, "member ") ? 4 : 1; n > 0 && *end != '\0'; end++) {
        n -= *end == ' ';
    }
    for (; *end != '\0' && !(str_starts(end, joint) && begins_line(end + strlen(joint))); end++) {
        if (*end == ' ' && !str_starts(line, "setting ")) {
            return NULL;
        }
    }
    return end;
}

/* Returns `text` with its line ends back, if a password field has dropped them, or has put spaces or
 * the two characters \n in their place. Any other text is returned as it is. */
static char *split_joined(struct arena *a, char *text)
{
    const char *first = strstr(text, FIRST_WORD " " VERSION);
    const char *after = first != NULL ? first + strlen(FIRST_WORD " " VERSION) : "";
    size_t n = 0;
    while (n < JOINT_BYTES_MAX && !begins_line(after + n) && strspn(after + n, " \t\\rn") > 0) {
        n++;
    }
    if (!begins_line(after + n)) {
        return text;
    }
    const char *joint = str_of_slice(a, slice_of(after, n));
    const char *last_line = str_printf(a, "%s" LAST_LINE, joint);
    char *body = str_of_slice(a, slice_of(after + n, strcspn(after + n, "\r\n")));
    size_t len = strlen(body);
    while (len > 0 && !str_starts(body + len, last_line)) {
        len--;
    }
    body[len] = '\0';
    struct bytes out = {0};
    bytes_add_str(&out, FIRST_WORD " " VERSION "\n");
    for (const char *line = body, *end = NULL;
         len > 0 && (end = find_line_end(line, joint)) != NULL; line = end + n) {
        bytes_printf(&out, "%.*s\n", (int)(end - line), line);
        if (*end == '\0') {
            bytes_add_str(&out, LAST_LINE);
            break;
        }
    }
    return str_take_bytes(a, &out);
}

enum err host_record_parse(struct arena *a, struct slice text, struct host_record *out,
                           struct err_ctx *ec)
{
    if (text.len > RECORD_BYTES_MAX) {
        return err_set(ec, ERR_LIMIT, "it is larger than %zu MiB", RECORD_BYTES_MAX >> 20);
    }
    const struct authority none = {"", "", "", ""};
    struct reader r = {.arena = a, .record.cas = {none, none}};
    char *rest = split_joined(a, str_of_slice(a, str_to_utf8(a, text)));
    bool has_begun = false;
    for (size_t number = 1; rest != NULL; number++) {
        char *line = take_line(&rest);
        if (!has_begun) {
            has_begun = str_starts(line, FIRST_WORD " ");
            if (has_begun && !str_eq(line, FIRST_WORD " " VERSION)) {
                return err_set(ec, ERR_UNSUPPORTED, "a later release of Pintle has written it");
            }
        } else if (str_eq(line, LAST_LINE)) {
            *out = r.record;
            return OK;
        } else if (line[0] != '\0' && line[0] != '#' && !read_line(&r, line)) {
            return err_set(ec, ERR_INVALID, "line %zu is damaged, cut short or wrapped", number);
        }
    }
    return err_set(ec, ERR_INVALID, "%s",
                   has_begun       ? "it is cut short: its last line is not \"" LAST_LINE "\""
                   : text.len == 0 ? "it is empty"
                                   : "it has no line \"" FIRST_WORD " " VERSION "\"");
}

enum err host_record_load(struct arena *a, const char *state_dir, struct host_record *out,
                          struct err_ctx *ec)
{
    const char *path = path_join(a, state_dir, STATE_RECORD);
    struct bytes text = {0};
    *out = (struct host_record){0};
    enum err e = file_read_into(path, RECORD_BYTES_MAX, false, &text, ec);
    if (e == OK) {
        e = err_wrap(ec, host_record_parse(a, bytes_slice(&text), out, ec), "%s", path);
    }
    bytes_deinit(&text);
    return e == ERR_NOT_FOUND ? OK : e;
}

/* --- writing --- */

static void print_field(struct arena *a, struct bytes *out, const struct field *f,
                        const void *place)
{
    if (f->kind == FIELD_LIST) {
        STRINGS_EACH (item, *(const char *const *const *)place) {
            bytes_printf(out, "%s %s\n", f->word, *item);
        }
    } else if (f->kind == FIELD_ID && *(const uint64_t *)place != 0) {
        bytes_printf(out, "%s %" PRIx64 "\n", f->word, *(const uint64_t *)place);
    } else if (f->kind == FIELD_TEXT && *(const char *const *)place != NULL) {
        bytes_printf(out, "%s %s\n", f->word, *(const char *const *)place);
    } else if (f->kind == FIELD_PEM && (*(const char *const *)place)[0] != '\0') {
        bytes_printf(out, "%s %s\n", f->word,
                     str_base64(a, slice_str(*(const char *const *)place), BASE64_PADDED));
    }
}

static const char *or_dash(const char *text)
{
    return text[0] != '\0' ? text : EMPTY_FIELD;
}

const char *host_record_text(struct arena *a, const struct host_record *record)
{
    struct bytes out = {0};
    bytes_add_str(&out,
                  record->cas.name != NULL
                      ? "# This describes a Pintle cluster. It holds no keys of its CAs.\n"
                      : "# This holds the private keys of a Pintle cluster's CAs. Whoever has "
                        "it is root there.\n");
    bytes_add_str(&out, FIRST_WORD " " VERSION "\n");
    if (record->phase != PHASE_NONE) {
        bytes_printf(&out, "phase %s\n", phases[record->phase]);
    }
    bytes_printf(&out, "revision %" PRId64 "\n", record->revision);
    LINKED_EACH (m, record->members) {
        bytes_printf(&out, "member %" PRIx64 " %s %s %s\n", m->id, or_dash(m->name),
                     or_dash(m->peer_url), or_dash(m->client_url));
    }
    for (const struct field *f = fields; f < fields + ARRAY_LEN(fields); f++) {
        print_field(a, &out, f, (const char *)record + f->offset);
    }
    bytes_add_str(&out, LAST_LINE "\n");
    return str_take_bytes(a, &out);
}

enum err host_record_save(struct arena *a, const char *state_dir, const struct host_record *record,
                          struct err_ctx *ec)
{
    const char *path = path_join(a, state_dir, STATE_RECORD);
    struct slice text = slice_str(host_record_text(a, record));
    return file_holds(path, text) ? OK : replace_file(path, text, 0600, ec);
}

/* --- parts --- */

const char *const *host_record_append(struct arena *a, const char *const *list,
                                      const char *const *more)
{
    size_t n_old = string_list_count(list);
    size_t n = n_old;
    const char **all = string_list_concat(a, list, more);
    const char **sorted = string_list_concat(a, list, NULL);
    qsort(sorted, n_old, sizeof(*sorted), string_list_order);
    STRINGS_EACH (item, more) {
        if (bsearch(item, sorted, n_old, sizeof(*sorted), string_list_order) == NULL) {
            all[n++] = *item;
        }
    }
    all[n] = NULL;
    return n > RECORD_LIST_MAX ? all + (n - RECORD_LIST_MAX) : all;
}

static const char *as_word(struct arena *a, const char *text)
{
    char *word = str_copy(a, str_or(text, ""));
    for (char *c = word; *c != '\0'; c++) {
        if ((unsigned char)*c <= ' ' || (unsigned char)*c >= 0x7f) {
            *c = '?';
        }
    }
    return word;
}

struct known_member *host_record_member(struct arena *a, uint64_t id, const char *name,
                                        const char *peer_url, const char *client_url)
{
    struct known_member *m = xarena_alloc(a, sizeof(*m));
    *m = (struct known_member){id, as_word(a, name), as_word(a, peer_url), as_word(a, client_url),
                               NULL};
    return m;
}

const char *host_record_client_url(struct arena *a, const char *const *urls, const char *peer_url)
{
    const char *chosen = NULL;
    STRINGS_EACH (url, urls) {
        const struct url parts = url_split(slice_str(*url));
        struct ip ip;
        bool is_ip = ip_parse(parts.host.name, &ip);
        int64_t port = 0;
        if (is_ip && ip_is_unspecified(&ip) && peer_url != NULL &&
            str_to_int(str_of_slice(a, parts.host.port), &port)) {
            const char *host = str_of_slice(a, url_split(slice_str(peer_url)).host.name);
            chosen = str_printf(a, "%s://%s", str_of_slice(a, parts.scheme),
                                str_host_port(a, host, port));
        } else if (is_ip ? !ip_is_loopback(&ip)
                         : !slice_eq(parts.host.name, slice_str("localhost"))) {
            return *url;
        }
        chosen = str_or(chosen, *url);
    }
    return chosen;
}

const struct known_member *host_record_find(const struct known_member *members, uint64_t id)
{
    while (members != NULL && members->id != id) {
        members = members->next;
    }
    return members;
}

const char *host_record_history(struct arena *a, uint64_t history)
{
    return str_printf(a, "%016" PRIx64, history);
}

const char *host_record_default_dir(struct arena *a)
{
    const char *named = str_or(getenv("PINTLE_STATE_DIR"), "");
    const char *home = str_or(getenv("HOME"), "");
    if (named[0] != '\0') {
        return named;
    }
    if (geteuid() == 0) {
        return SYSTEM_STATE_DIR;
    }
    return home[0] == '/' ? path_join(a, home, ".local/share/pintle-state") : NULL;
}

const char *host_record_overrides_file(struct arena *a, const char *state_dir)
{
    return str_eq(state_dir, SYSTEM_STATE_DIR) ? "/etc/default/pintle"
                                               : path_join(a, state_dir, "overrides.env");
}
