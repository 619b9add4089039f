/* rbac_rule.c - what a PolicyRule allows.
 *
 * A wanted rule can be covered by several held rules together. It is therefore taken apart into
 * single rights. Their number is the product of four list lengths, so the work has a budget.
 */
#include "api/kube/auth/rbac_rule.h"

#include "api/kube/auth/rbac_index.h"
#include "api/kube/object/words.h"
#include "base/dict.h"

enum clause { BY_RESOURCE, BY_NAME, BY_GROUP, BY_VERB, N_CLAUSES };

/* One verb on one resource or path. */
struct right {
    const char *verb;
    const char *group;
    const char *resource; /* with its subresource */
    const char *name;     /* NULL: all objects */
    const char *path;     /* NULL for a resource */
    struct rbac_clause clauses[N_CLAUSES];
};

struct coverage {
    struct arena *arena;
    struct rbac_index held;
    size_t n_missing;
    size_t missing_bytes;
    struct dict missing; /* the start of a line -> its list of verbs */
    struct val *lines;
};

static bool lists(const struct val *rule, const char *key, const char *word)
{
    VAL_EACH (entry, val_get(rule, key)) {
        if (val_str_is(entry, "", word) || val_str_is(entry, "", "*")) {
            return true;
        }
    }
    return false;
}

static bool lists_resource(const struct val *rule, struct slice plural, const char *subresource)
{
    VAL_EACH (entry, val_get(rule, "resources")) {
        const char *text = val_str(entry, "");
        size_t length = strcspn(text, "/");
        bool same = slice_eq(slice_of(text, length), plural) || (length == 1 && *text == '*');
        bool same_part = *subresource == '\0'
                             ? text[length] == '\0'
                             : text[length] == '/' && str_eq(text + length + 1, subresource);
        /* The "resource" of a token audience can hold slashes itself. */
        bool same_whole = *subresource == '\0' && slice_eq(slice_str(text), plural);
        if (str_eq(text, "*") || (same && same_part) || same_whole) {
            return true;
        }
    }
    return false;
}

static bool lists_name(const struct val *rule, const char *name)
{
    const struct val *names = val_get(rule, "resourceNames");
    return val_first(names) == NULL || (name != NULL && val_contains(names, name));
}

static bool lists_path(const struct val *rule, const char *path)
{
    VAL_EACH (entry, val_get(rule, "nonResourceURLs")) {
        const char *pattern = val_str(entry, "");
        size_t length = strlen(pattern);
        while (length > 0 && pattern[length - 1] == '*') {
            length--;
        }
        bool matches =
            pattern[length] == '*' ? strncmp(path, pattern, length) == 0 : str_eq(path, pattern);
        if (matches) {
            return true;
        }
    }
    return false;
}

bool rbac_rule_allows(const struct val *rule, const struct kube_access *access)
{
    const struct kube_target *t = &access->target;
    if (!t->is_resource) {
        return lists_path(rule, access->path) && lists(rule, "verbs", t->verb);
    }
    return lists(rule, "apiGroups", t->group) && lists(rule, "verbs", t->verb) &&
           lists_resource(rule, slice_str(t->plural), t->subresource) && lists_name(rule, t->name);
}

static void note_missing(struct coverage *c, const struct right *right)
{
    struct arena *a = c->arena;
    c->n_missing++;
    c->missing_bytes += strlen(right->verb);
    if (right->path != NULL) {
        c->missing_bytes += strlen(right->path);
        words_addf(a, c->lines, "{NonResourceURLs:[%s], Verbs:[%s]}", str_quote(a, right->path),
                   str_quote(a, right->verb));
        return;
    }
    const char *names =
        right->name == NULL ? "" : str_printf(a, "ResourceNames:[%s], ", str_quote(a, right->name));
    struct slice start =
        slice_str(str_printf(a, "{APIGroups:[%s], Resources:[%s], %s", str_quote(a, right->group),
                             str_quote(a, right->resource), names));
    c->missing_bytes += start.len;
    struct val *verbs = dict_get(&c->missing, start);
    if (verbs == NULL) {
        verbs = val_new_list(a);
        dict_put(&c->missing, start, verbs);
    }
    if (!val_contains(verbs, right->verb)) {
        words_add(a, verbs, right->verb);
    }
}

/* The check_ functions return false when a limit ends the work. */
static bool check_verbs(struct coverage *c, const struct val *wanted, struct right right)
{
    VAL_EACH (verb, val_get(wanted, "verbs")) {
        right.verb = val_str(verb, "");
        right.clauses[BY_VERB] = rbac_index_verb(&c->held, right.verb);
        if (right.path != NULL
                ? !rbac_index_grants_path(&c->held, right.clauses[BY_VERB], right.path)
                : !rbac_index_grants(&c->held, right.clauses, N_CLAUSES)) {
            note_missing(c, &right);
        }
        if (c->held.n_steps >= RBAC_STEPS_MAX || c->n_missing >= RBAC_MISSING_MAX ||
            c->missing_bytes >= RBAC_MISSING_BYTES_MAX) {
            return false;
        }
    }
    return ++c->held.n_steps < RBAC_STEPS_MAX;
}

static bool check_names(struct coverage *c, const struct val *wanted, struct right right)
{
    const struct val *names = val_get(wanted, "resourceNames");
    VAL_EACH (name, names) {
        right.name = val_str(name, "");
        right.clauses[BY_NAME] = rbac_index_name(&c->held, right.name);
        if (!check_verbs(c, wanted, right)) {
            return false;
        }
    }
    right.clauses[BY_NAME] = rbac_index_name(&c->held, NULL);
    return val_first(names) != NULL || check_verbs(c, wanted, right);
}

static bool check_rule(struct coverage *c, const struct val *wanted)
{
    VAL_EACH (group, val_get(wanted, "apiGroups")) {
        VAL_EACH (resource, val_get(wanted, "resources")) {
            struct right right = {.group = val_str(group, ""), .resource = val_str(resource, "")};
            right.clauses[BY_GROUP] = rbac_index_group(&c->held, right.group);
            right.clauses[BY_RESOURCE] = rbac_index_resource(&c->held, right.resource);
            if (!check_names(c, wanted, right)) {
                return false;
            }
        }
    }
    VAL_EACH (path, val_get(wanted, "nonResourceURLs")) {
        if (!check_verbs(c, wanted, (struct right){.resource = "", .path = val_str(path, "")})) {
            return false;
        }
    }
    return true;
}

const char *rbac_rules_missing(struct arena *a, const struct val *held, const struct val *wanted)
{
    struct coverage c = {.arena = a,
                         .held = rbac_index_of(a, held),
                         .missing = {.arena = a},
                         .lines = val_new_list(a)};
    const struct val *rule = val_first(wanted);
    while (rule != NULL && check_rule(&c, rule)) {
        rule = rule->next;
    }
    DICT_EACH (entry, &c.missing) {
        words_addf(a, c.lines, "%sVerbs:%s}", (const char *)entry->key.data,
                   words_quoted(a, entry->value));
    }
    words_sort_unique(c.lines);
    if (rule != NULL) {
        words_add(a, c.lines, "(the rules combine to more rights than can be checked)");
    }
    return words_join(a, c.lines, "\n");
}

static struct val *wildcard_rule(struct arena *a, const char *const *keys)
{
    struct val *rule = val_new_map(a);
    for (; *keys != NULL; keys++) {
        val_add(rule, *keys, words_of(a, STRINGS("*")));
    }
    return rule;
}

struct val *rbac_rules_everything(struct arena *a)
{
    struct val *rules = val_new_list(a);
    val_push(rules, wildcard_rule(a, STRINGS("verbs", "apiGroups", "resources")));
    val_push(rules, wildcard_rule(a, STRINGS("verbs", "nonResourceURLs")));
    return rules;
}
