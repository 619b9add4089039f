/* revocations.c - see revocations.h. */
#include "cluster/keys/revocations.h"

#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "base/string_list.h"
#include "cluster/keys/access.h"
#include "cluster/members/holder.h"
#include "cluster/restore/history.h"

#define DESCRIBED_MAX 50u /* subjects under one heading; the rest is only counted */

static const char *get(const struct dict *table, const char *subject)
{
    return dict_get(table, slice_str(subject));
}

static void put(struct dict *table, const char *subject, const char *value)
{
    dict_put(table, slice_str(subject), value);
}

static const char *key_of(const struct dict_entry *entry)
{
    return (const char *)entry->key.data;
}

static struct dict table_of(struct arena *a, const struct val *map)
{
    struct dict table = {.arena = a};
    VAL_EACH (member, val_is(map, VAL_MAP) ? map : NULL) {
        if (strchr(member->key, ' ') != NULL) {
            put(&table, member->key, val_str(member, ""));
        }
    }
    return table;
}

static struct val *tree_of(struct arena *a, const struct dict *table)
{
    struct val *map = val_new_map(a);
    DICT_EACH (entry, table) {
        val_add(map, key_of(entry), val_new_str(a, entry->value));
    }
    return map;
}

/* --- one store --- */

bool revocations_reads(struct slice key)
{
    return slice_eq(key, slice_str(ACCESS_KEY)) || slice_eq(key, slice_str(REVOCATIONS_KEY)) ||
           memmem(key.data, key.len, REVOCATIONS_TOKENS, strlen(REVOCATIONS_TOKENS)) != NULL ||
           str_skip(&key, HOLDER_PREFIX);
}

static void add_host(struct arena *a, struct revocations *state, const char *name,
                     struct holder holder)
{
    const char *node = str_printf(a, SUBJECT_NODE "%s", name);
    put(&state->valid, node,
        str_printf(a, "%s,%s,%s", holder.key, holder.machine.id, holder.machine.address));
    if (is_set(holder.key)) {
        put(&state->valid, str_printf(a, SUBJECT_HOST "%s %s", name, holder.key), "");
    }
    if (is_set(holder.former_key) && !str_eq(holder.former_key, holder.key)) {
        put(&state->barred, str_printf(a, SUBJECT_HOST "%s %s", name, holder.former_key), "");
    }
    if (holder.barred) {
        put(&state->barred, node, "");
    }
}

static const struct val *object_at(struct arena *a, const struct dict *rows, const char *key)
{
    return kube_json_parse(a, slice_str(str_or(get(rows, key), "{}")), NULL);
}

struct revocations *revocations_of(struct arena *a, const struct dict *rows,
                                   const struct cluster_record *record, int64_t revision)
{
    const struct access_list *list = access_list_decode(a, object_at(a, rows, ACCESS_KEY));
    if (list == NULL) {
        return NULL;
    }
    struct revocations *state = xarena_alloc(a, sizeof(*state));
    *state = (struct revocations){.cluster = record->id,
                                  .history = history_name(a, record),
                                  .epoch = record->epoch,
                                  .access_epoch = record->history.access_epoch,
                                  .revision = revision,
                                  .valid.arena = a,
                                  .barred.arena = a,
                                  .listed = table_of(a, object_at(a, rows, REVOCATIONS_KEY)),
                                  .owed.arena = a};
    for (size_t i = 0; i < list->n_credentials; i++) {
        const struct credential *c = &list->credentials[i];
        put(&state->valid, str_printf(a, SUBJECT_KUBECONFIG "%s", c->id), c->user);
    }
    STRINGS_EACH (user, list->barred_users) {
        put(&state->barred, str_printf(a, SUBJECT_USER "%s", *user), "");
    }
    STRINGS_EACH (key, list->revoked_keys) {
        put(&state->barred, str_printf(a, SUBJECT_ADMIN "%s", *key), "");
    }
    DICT_EACH (row, rows) {
        const char *key = key_of(row);
        const char *token = strstr(key, REVOCATIONS_TOKENS);
        if (token != NULL) {
            put(&state->valid,
                str_printf(a, SUBJECT_TOKEN "%s", token + strlen(REVOCATIONS_TOKENS)), "");
        } else if (str_starts(key, HOLDER_PREFIX) && !str_ends(key, HOLDER_DETAILS)) {
            const char *details = get(rows, str_printf(a, "%s" HOLDER_DETAILS, key));
            add_host(a, state, key + strlen(HOLDER_PREFIX), holder_decode(a, row->value, details));
        }
    }
    return state;
}

const char *revocations_name(struct arena *a, const char *subject)
{
    const char *name = strchr(subject, ' ') + 1;
    return str_starts(subject, SUBJECT_HOST) ? str_printf(a, "%.*s", (int)strcspn(name, " "), name)
                                             : name;
}

/* The value in `valid` for the name of a host or node; NULL if that name has no holder. */
static const char *holder_of(struct arena *a, const struct revocations *state, const char *subject)
{
    return get(&state->valid, str_printf(a, SUBJECT_NODE "%s", revocations_name(a, subject)));
}

bool revocations_admit(struct arena *a, const struct revocations *state, const char *subject)
{
    if (str_starts(subject, SUBJECT_HOST)) {
        return get(&state->valid, subject) != NULL || holder_of(a, state, subject) == NULL;
    }
    return str_starts(subject, SUBJECT_KUBECONFIG) || str_starts(subject, SUBJECT_TOKEN)
               ? get(&state->valid, subject) != NULL
               : get(&state->barred, subject) == NULL;
}

/* --- several states --- */

/* All that `state` knows to be revoked, with the values of `owed`. */
static struct dict revoked_in(struct arena *a, const struct revocations *state, bool with_listed)
{
    struct dict all = {.arena = a};
    const struct dict *const tables[] = {&state->barred, &state->listed};
    for (size_t i = 0; i < (with_listed ? 2u : 1u); i++) {
        DICT_EACH (entry, tables[i]) {
            if (!revocations_admit(a, state, key_of(entry))) {
                put(&all, key_of(entry), str_or(holder_of(a, state, key_of(entry)), ""));
            }
        }
    }
    DICT_EACH (entry, &state->owed) {
        put(&all, key_of(entry), entry->value);
    }
    return all;
}

/* Whether the list accounts for what `earlier` knows of the subject. If the store admits it all the
 * same, an administrator has let it in again. A history's name begins with its epoch. */
static bool is_settled(struct arena *a, const struct revocations *state,
                       const struct revocations *earlier, const char *subject)
{
    const char *const *stamp = str_split(a, str_or(get(&state->listed, subject), ""), ' ');
    int64_t revision = 0;
    return string_list_count(stamp) == 2 && str_to_int(stamp[1], &revision) &&
           (str_eq(stamp[0], state->history) || strtoll(stamp[0], NULL, 10) > earlier->epoch ||
            (str_eq(stamp[0], earlier->history) && revision >= earlier->revision));
}

static void list_subject(struct arena *a, struct revocations *state, const char *subject)
{
    put(&state->listed, subject, str_printf(a, "%s %" PRId64, state->history, state->revision));
}

/* An absence proves a revocation only within one history. A restored store also lacks what is newer
 * than its backup, and that has to work again if the restore is undone. */
void revocations_inherit(struct arena *a, struct revocations *state,
                         const struct revocations *earlier)
{
    if (earlier == NULL || !str_eq(earlier->cluster, state->cluster) ||
        earlier->epoch < state->access_epoch) {
        return;
    }
    bool descends =
        str_eq(earlier->history, state->history) && earlier->revision <= state->revision;
    struct dict revoked = revoked_in(a, earlier, !descends);
    DICT_EACH (entry, &earlier->valid) {
        const char *subject = key_of(entry);
        if (descends && get(&state->valid, subject) == NULL) {
            put(&revoked, subject, str_or(holder_of(a, state, subject), ""));
        }
    }
    DICT_EACH (entry, &revoked) {
        const char *subject = key_of(entry);
        bool is_admitted = revocations_admit(a, state, subject);
        bool is_known = get(&state->barred, subject) != NULL ||
                        (!is_admitted && get(&state->listed, subject) != NULL);
        if (descends && is_admitted && get(&earlier->barred, subject) != NULL) {
            list_subject(a, state, subject);
            state->has_lifted = true;
        } else if (!is_known && !is_settled(a, state, earlier, subject)) {
            put(&state->owed, subject, entry->value);
        }
    }
}

static int compare_states(const void *left, const void *right)
{
    const struct revocations *x = *(struct revocations *const *)left;
    const struct revocations *y = *(struct revocations *const *)right;
    if (x->epoch != y->epoch) {
        return x->epoch < y->epoch ? -1 : 1;
    }
    int order = strcmp(x->history, y->history);
    return order != 0 ? order : (x->revision > y->revision) - (x->revision < y->revision);
}

struct revocations *revocations_newest(struct arena *a, struct revocations **states, size_t n)
{
    ASSERT(n > 0);
    const char *cluster = states[0]->cluster;
    qsort(states, n, sizeof(struct revocations *), compare_states);
    struct revocations *newest = NULL;
    for (size_t i = 0; i < n; i++) {
        if (str_eq(states[i]->cluster, cluster)) {
            revocations_inherit(a, states[i], newest);
            newest = states[i];
        }
    }
    return newest;
}

const char *revocations_settle(struct arena *a, struct revocations *state)
{
    if (state->owed.n == 0 && !state->has_lifted) {
        return NULL;
    }
    DICT_EACH (entry, &state->owed) {
        list_subject(a, state, key_of(entry));
    }
    struct val *list = tree_of(a, &state->listed);
    /* Tokens go first, because they expire soon anyway. */
    STRINGS_EACH (kind, STRINGS(SUBJECT_TOKEN, "")) {
        for (struct val *next = NULL, *at = val_first(list); at != NULL; at = next) {
            next = at->next;
            if (list->len > REVOCATIONS_LISTED_MAX && str_starts(at->key, *kind)) {
                val_detach(list, at);
            }
        }
    }
    return kube_json_text(a, list);
}

/* --- words --- */

static const char *describe(struct arena *a, const char *subject, const struct revocations *where)
{
    const char *name = revocations_name(a, subject);
    return str_starts(subject, SUBJECT_KUBECONFIG)
               ? str_printf(a, "  the %s of %s", subject, str_quote(a, get(&where->valid, subject)))
           : str_starts(subject, SUBJECT_TOKEN) ? str_printf(a, "  the join %s", subject)
           : str_starts(subject, SUBJECT_USER)  ? str_printf(a, "  the user %s", str_quote(a, name))
           : str_starts(subject, SUBJECT_ADMIN) ? "  a former admin.kubeconfig"
                                                : str_printf(a, "  the former host %s", name);
}

static const char *const *with_section(struct arena *a, const char *const *lines,
                                       const char *heading, const struct dict *items)
{
    lines = string_list_with(a, lines, items->n > 0 ? heading : NULL);
    for (uint32_t i = 0; i < items->n && i < DESCRIBED_MAX; i++) {
        lines = string_list_with(a, lines, key_of(&items->entries[i]));
    }
    return items->n > DESCRIBED_MAX
               ? string_list_with(a, lines,
                                  str_printf(a, "  and %u more", items->n - DESCRIBED_MAX))
               : lines;
}

const char *const *revocations_describe(struct arena *a, const struct revocations *backup,
                                        const struct revocations *newest, bool goes_back)
{
    const struct dict revoked = revoked_in(a, newest, true);
    struct dict lost = {.arena = a};
    struct dict gained = {.arena = a};
    DICT_EACH (entry, &revoked) {
        if (revocations_admit(a, backup, key_of(entry))) {
            put(&lost, describe(a, key_of(entry), backup), "");
        }
    }
    DICT_EACH (entry, &newest->valid) {
        const char *subject = key_of(entry);
        if ((str_starts(subject, SUBJECT_KUBECONFIG) || str_starts(subject, SUBJECT_TOKEN)) &&
            !revocations_admit(a, backup, subject) && get(&revoked, subject) == NULL) {
            put(&gained, describe(a, subject, newest), "");
        }
    }
    const char *const *lines = with_section(
        a, NULL,
        goes_back ? "Revoked since the backup, and given back by --backup-access:"
                  : "Revoked since the backup, and still refused. To get any of it back, use "
                    "--backup-access:",
        &lost);
    return with_section(a, lines,
                        "Newer than the backup, and refused. Invite them again:", &gained);
}

/* --- the file --- */

const char *revocations_text(struct arena *a, const struct revocations *state)
{
    struct val *tree = val_new_map(a);
    val_set_str(a, tree, "cluster", state->cluster);
    val_set_str(a, tree, "history", state->history);
    val_set_int(a, tree, "epoch", state->epoch);
    val_set_int(a, tree, "accessEpoch", state->access_epoch);
    val_set_int(a, tree, "revision", state->revision);
    val_add(tree, "valid", tree_of(a, &state->valid));
    val_add(tree, "barred", tree_of(a, &state->barred));
    val_add(tree, "listed", tree_of(a, &state->listed));
    val_add(tree, "owed", tree_of(a, &state->owed));
    return kube_json_text(a, tree);
}

struct revocations *revocations_parse(struct arena *a, struct slice json)
{
    const struct val *tree = kube_json_parse(a, json, NULL);
    const struct revocations state = {.cluster = val_str(tree, "cluster"),
                                      .history = val_str(tree, "history"),
                                      .epoch = val_int(tree, "epoch"),
                                      .access_epoch = val_int(tree, "accessEpoch"),
                                      .revision = val_int(tree, "revision"),
                                      .valid = table_of(a, val_get(tree, "valid")),
                                      .barred = table_of(a, val_get(tree, "barred")),
                                      .listed = table_of(a, val_get(tree, "listed")),
                                      .owed = table_of(a, val_get(tree, "owed"))};
    return is_set(state.cluster) && is_set(state.history) ? arena_dup(a, &state, sizeof(state))
                                                          : NULL;
}
