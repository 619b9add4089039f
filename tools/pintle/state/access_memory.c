/* access_memory.c - see access_memory.h. */
#include "tools/pintle/state/access_memory.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/files.h"
#include "base/string_list.h"
#include "tools/pintle/state/keys.h"

#define FIRST_WORD "pintle-access-1"

static struct access parse_facts(struct arena *a, const char *lines, struct access access)
{
    const char **facts = str_split(a, lines, '\n');
    access.facts = facts;
    access.n_facts = string_list_count(facts) - str_ends(lines, "\n");
    facts[access.n_facts] = NULL;
    qsort(facts, access.n_facts, sizeof(*facts), string_list_order);
    STRINGS_EACH (number, access_notes(a, &access, NOTE_ACCESS)) {
        int64_t noted = 0;
        if (str_to_int(*number, &noted) && noted > 0) {
            access.settled = MAX(access.settled, (uint64_t)noted);
        }
    }
    return access;
}

struct access access_of(struct arena *a, struct auth *auth, uint64_t history, uint64_t cluster_id)
{
    struct access access = {.history = history, .cluster_id = cluster_id};
    const char *lines = auth_facts(auth, a, &access.revision);
    access = parse_facts(a, lines, access);
    /* Authentication is switched on without a new auth revision, so the order counts that too. */
    access.order = access.settled + 2 * access.revision + !access_has(&access, FACT_OPEN);
    return access;
}

bool access_has(const struct access *access, const char *fact)
{
    return access->n_facts > 0 &&
           bsearch(&fact, access->facts, access->n_facts, sizeof(fact), string_list_order) != NULL;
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

/* --- decisions --- */

static bool continues(const struct access *memory, const struct access *store)
{
    bool are_named = memory->history != 0 && store->history != 0;
    return store->order >= memory->order && (are_named ? memory->history == store->history
                                                       : memory->cluster_id == store->cluster_id);
}

bool access_is_behind(const struct access *memory, const struct access *store)
{
    return !continues(memory, store) && store->settled < memory->order;
}

static const char *fact_in(const char *withdrawal)
{
    return withdrawal + strspn(withdrawal, "0123456789 ");
}

const char *const *access_revived(struct arena *a, const struct access *memory,
                                  const struct access *store)
{
    const char **found = xarena_calloc(a, string_list_count(memory->withdrawn) + 1, sizeof(*found));
    size_t n = 0;
    STRINGS_EACH (line, access_is_behind(memory, store) ? memory->withdrawn : NULL) {
        uint64_t stamp = strtoull(*line, NULL, 10);
        if (stamp > store->settled && access_has(store, fact_in(*line))) {
            found[n++] = fact_in(*line);
        }
    }
    return found;
}

struct access access_follow(struct arena *a, const struct access *memory,
                            const struct access *store, const char *const *revoked)
{
    /* A fact that another store lacks was not withdrawn. That store may never have had it. */
    const char *const *gone = continues(memory, store) ? access_beyond(a, memory, store) : NULL;
    size_t n_old = string_list_count(memory->withdrawn);
    const char **lines = xarena_calloc(
        a, n_old + string_list_count(gone) + string_list_count(revoked) + 2, sizeof(*lines));
    const char **known = xarena_calloc(a, n_old + 1, sizeof(*known));
    size_t n = 0;
    STRINGS_EACH (line, memory->withdrawn) {
        if (!access_has(store, fact_in(*line))) {
            known[n] = fact_in(*line);
            lines[n++] = *line;
        }
    }
    const struct access earlier = {.facts = known, .n_facts = n};
    qsort(known, n, sizeof(*known), string_list_order);
    STRINGS_EACH (fact, gone) {
        if (!str_starts(*fact, FACT_OF_NOTE)) {
            lines[n++] = str_printf(a, "%" PRIu64 " %s", store->order, *fact);
        }
    }
    STRINGS_EACH (user, revoked) {
        const char *fact = str_printf(a, "user %s", *user);
        if (notes_is_invited(*user) && !access_has(store, fact) && !access_has(&earlier, fact) &&
            !access_has(memory, fact)) {
            lines[n++] = str_printf(a, "%" PRIu64 " %s", store->order, fact);
        }
    }
    /* A cluster of `up` has had authentication from its beginning. */
    if (!access_has(store, FACT_OPEN) && !access_has(&earlier, FACT_OPEN) &&
        !str_in(FACT_OPEN, gone)) {
        lines[n++] = "1 " FACT_OPEN;
    }
    struct access next = *store;
    next.revision = MAX(memory->revision, store->revision);
    next.withdrawn = lines + (n - MIN(n, ACCESS_WITHDRAWN_MAX));
    return next;
}

/* --- the file: a header, the facts and the withdrawals, with an empty line between them --- */

struct access access_load(struct arena *a, const char *state_dir, const struct authorities *cas)
{
    const char *error = NULL;
    char *text =
        str_copy(a, str_or(file_read_text(a, path_join(a, state_dir, STATE_ACCESS), &error), ""));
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
