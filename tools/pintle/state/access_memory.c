/* access_memory.c - see access_memory.h. */
#include "tools/pintle/state/access_memory.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/tls/pki.h"
#include "base/files.h"
#include "base/string_list.h"
#include "tools/pintle/state/keys.h"

#define FIRST_WORD "pintle-access-1"
#define FILE_BYTES_MAX ((size_t)256 << 20)

static struct access parse_facts(struct arena *a, const char *lines, struct access access)
{
    const char **facts = str_split(a, lines, '\n');
    access.facts = facts;
    access.n_facts = string_list_count(facts) - str_ends(lines, "\n");
    facts[access.n_facts] = NULL;
    qsort(facts, access.n_facts, sizeof(*facts), string_list_order);
    return access;
}

/* Authentication is switched on without a new auth revision, so the order counts that too. */
uint64_t access_order(uint64_t auth_revision, bool is_enabled)
{
    return 2 * auth_revision + is_enabled;
}

uint64_t access_rank(const struct access *memory)
{
    return memory->revision > memory->order / 2 ? access_order(memory->revision + 1, false)
                                                : memory->order;
}

struct access access_of(struct arena *a, struct auth *auth, uint64_t history, uint64_t cluster_id)
{
    struct access access = {.history = history, .cluster_id = cluster_id};
    const char *lines = auth_facts(auth, a, &access.revision);
    access = parse_facts(a, lines, access);
    access.order = access_order(access.revision, !access_has(&access, FACT_OPEN));
    return access;
}

const char *const *access_first_fact(const struct access *access, const char *prefix)
{
    size_t low = 0;
    for (size_t high = access->n_facts; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(access->facts[middle], prefix) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low < access->n_facts && str_starts(access->facts[low], prefix) ? &access->facts[low]
                                                                           : NULL;
}

bool access_has(const struct access *access, const char *fact)
{
    const char *const *found = access_first_fact(access, fact);
    return found != NULL && str_eq(*found, fact);
}

const char *const *access_beyond(struct arena *a, const struct access *access,
                                 const struct access *other)
{
    const char **found = xarena_calloc(a, access->n_facts + 1, sizeof(*found));
    size_t n = 0;
    STRINGS_EACH (fact, access->facts) {
        if (!access_has(other, *fact)) {
            found[n++] = *fact;
        }
    }
    return found;
}

const char *const *access_notes(struct arena *a, const struct access *access, const char *kind)
{
    const char *prefix = str_printf(a, "role %s", kind);
    const char **values = xarena_calloc(a, access->n_facts + 1, sizeof(*values));
    size_t n = 0;
    STRINGS_EACH (fact, access->facts) {
        if (str_starts(*fact, prefix)) {
            values[n++] = *fact + strlen(prefix);
        }
    }
    return values;
}

bool access_has_further(struct arena *a, const struct access *store, const struct access *other,
                        const char *kind)
{
    bool has = false;
    STRINGS_EACH (value, access_notes(a, store, kind)) {
        has |= !access_has(other, str_printf(a, "role %s%s", kind, *value));
    }
    return has;
}

/* --- decisions --- */

/* Whether the store has gone on from the remembered state. A mend raises the order of an old store,
 * so it first leaves a note that tells the two apart. */
static bool continues(struct arena *a, const struct access *memory, const struct access *store)
{
    bool are_named = memory->history != 0 && store->history != 0;
    return memory->is_live || (memory->order > 0 && store->order >= memory->order &&
                               (are_named ? memory->history == store->history
                                          : memory->cluster_id == store->cluster_id) &&
                               !access_has_further(a, store, memory, NOTE_MENDED) &&
                               !access_has_further(a, memory, store, NOTE_MENDED));
}

static const char *withdrawal(struct arena *a, uint64_t history, uint64_t order, const char *fact)
{
    return str_printf(a, "%" PRIx64 " %" PRIu64 " %s", history, order, fact);
}

static const char *after_word(const char *line)
{
    return str_or(strchr(line, ' '), " ") + 1;
}

const char *access_fact_in(const char *line)
{
    return after_word(after_word(line));
}

static const char *settled_prefix(struct arena *a, uint64_t history, const char *line)
{
    return str_printf(a, "role " NOTE_SETTLED "%" PRIx64 "/%.16s/",
                      line != NULL ? (uint64_t)strtoull(line, NULL, 16) : history,
                      line != NULL ? pki_digest(a, slice_str(access_fact_in(line))) : "all");
}

const char *access_settle(struct arena *a, uint64_t history, const char *line, uint64_t order)
{
    return str_printf(a, "%s%" PRIu64, settled_prefix(a, history, line), order);
}

static bool is_settled(struct arena *a, const struct access *store, const char *line)
{
    bool is = false;
    STRINGS_EACH (prefix, STRINGS(settled_prefix(a, strtoull(line, NULL, 16), NULL),
                                  settled_prefix(a, 0, line))) {
        for (const char *const *note = access_first_fact(store, *prefix);
             note != NULL && *note != NULL && str_starts(*note, *prefix); note++) {
            is |=
                strtoull(*note + strlen(*prefix), NULL, 10) >= strtoull(after_word(line), NULL, 10);
        }
    }
    return is;
}

const char *const *access_revived(struct arena *a, const struct access *memory,
                                  const struct access *store)
{
    const char **found = xarena_calloc(a, string_list_count(memory->withdrawn) + 1, sizeof(*found));
    size_t n = 0;
    if (continues(a, memory, store) || access_has_further(a, store, memory, NOTE_CHOSEN)) {
        return found;
    }
    STRINGS_EACH (line, memory->withdrawn) {
        if (access_has(store, access_fact_in(*line)) && !is_settled(a, store, *line)) {
            found[n++] = *line;
        }
    }
    return found;
}

/* Notes and a missing password give no access, and root cannot lose its role while authentication
 * is on. */
static bool can_be_withdrawn(const char *fact)
{
    return !str_starts(fact, FACT_OF_NOTE) &&
           !(str_starts(fact, "password ") && str_ends(fact, " " FACT_NO_PASSWORD)) &&
           !str_in(fact, STRINGS("user root", "role root", "grant root root"));
}

struct access access_follow(struct arena *a, const struct access *memory,
                            const struct access *store)
{
    struct access next = *store;
    next.revision = MAX(memory->revision, store->revision);
    /* A fact that another store lacks was not withdrawn. That store may never have had it. */
    const char *const *gone = continues(a, memory, store) ? access_beyond(a, memory, store) : NULL;
    const char **lines = xarena_calloc(
        a, string_list_count(memory->withdrawn) + string_list_count(gone) + 2, sizeof(*lines));
    size_t n = 0;
    bool knows_switch = access_has(store, FACT_OPEN) || str_in(FACT_OPEN, gone);
    STRINGS_EACH (line, memory->withdrawn) {
        if (!access_has(store, access_fact_in(*line))) {
            knows_switch |= str_eq(access_fact_in(*line), FACT_OPEN);
            lines[n++] = *line;
        }
    }
    STRINGS_EACH (fact, gone) {
        if (can_be_withdrawn(*fact)) {
            lines[n++] = withdrawal(a, store->history, access_rank(&next), *fact);
        }
    }
    if (!knows_switch) { /* authentication was on before this host first looked */
        lines[n++] = withdrawal(a, store->history, 0, FACT_OPEN);
    }
    next.withdrawn = lines + (n - MIN(n, ACCESS_WITHDRAWN_MAX));
    next.is_live = true;
    return next;
}

struct access access_assume(struct arena *a, const struct access *store, const char *const *revoked,
                            bool began_closed)
{
    const char **lines = xarena_calloc(a, string_list_count(revoked) + 2, sizeof(*lines));
    size_t n = 0;
    STRINGS_EACH (user, revoked) {
        lines[n++] = withdrawal(a, 0, 0, str_printf(a, "user %s", *user));
    }
    /* In a store that `up` has made, only an administrator can have turned authentication off. */
    if (began_closed && access_has(store, FACT_OPEN) &&
        access_first_fact(store, "role " NOTE_CA) == NULL) {
        lines[n++] = withdrawal(a, 0, 0, FACT_OPEN);
    }
    return (struct access){.withdrawn = lines};
}

/* --- the file: a header, the facts and the withdrawals, with an empty line between them --- */

struct access access_load(struct arena *a, const char *state_dir, const struct authorities *cas)
{
    struct bytes file = {0};
    (void)!file_read_into(path_join(a, state_dir, STATE_ACCESS), FILE_BYTES_MAX, false, &file,
                          NULL);
    char *text = str_take_bytes(a, &file);
    char *facts = strstr(text, "\n\n");
    char *withdrawn = facts != NULL ? strstr(facts + 2, "\n\n") : NULL;
    if (withdrawn == NULL) {
        return (struct access){0};
    }
    *facts = *withdrawn = '\0';
    const char **words = str_split(a, text, ' ');
    if (string_list_count(words) != 6 || !str_eq(words[0], FIRST_WORD) ||
        !(str_eq(words[1], keys_fingerprint(a, cas)) || str_in(words[1], cas->former))) {
        return (struct access){0};
    }
    return parse_facts(a, facts + 2,
                       (struct access){.history = strtoull(words[2], NULL, 16),
                                       .cluster_id = strtoull(words[3], NULL, 16),
                                       .revision = strtoull(words[4], NULL, 10),
                                       .order = strtoull(words[5], NULL, 10),
                                       .withdrawn = str_split(a, withdrawn + 2, '\n')});
}

enum err access_save(struct arena *a, const char *state_dir, const struct authorities *cas,
                     const struct access *memory, struct err_ctx *ec)
{
    const char *path = path_join(a, state_dir, STATE_ACCESS);
    struct slice text = slice_str(str_printf(
        a, FIRST_WORD " %s %" PRIx64 " %" PRIx64 " %" PRIu64 " %" PRIu64 "\n\n%s\n\n%s",
        keys_fingerprint(a, cas), memory->history, memory->cluster_id, memory->revision,
        memory->order, str_join(a, memory->facts, "\n"), str_join(a, memory->withdrawn, "\n")));
    return file_holds(path, text) ? OK : replace_file(path, text, 0600, ec);
}
