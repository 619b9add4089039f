/* merge.c - merge a configuration into an object, and remove what its manager gave up. */
#include "api/kube/fields/fields_internal.h"

/* An element of the configuration while its list is merged. */
struct applied {
    const struct val *config;
    struct val *live; /* the stored element with the same step */
    size_t n_live;    /* several stored elements with one step are all replaced */
};

static void merge_members(struct arena *a, const struct kube_type *type, struct val *live,
                          const struct val *config)
{
    struct dict members = dict_of_members(a, live);
    VAL_EACH (change, config) {
        struct val *member = dict_get(&members, val_key(change));
        if (member == NULL) {
            member = val_new(a, VAL_NULL);
            member->key = change->key;
            member->key_len = change->key_len;
            val_push(live, member);
        }
        fields_merge(a, kube_member_type(type, val_key(change)), member, change);
    }
}

/* Elements of the configuration take its order. Each other stored element keeps its place behind
 * the last element that is in the same order in both lists. */
static void merge_elements(struct arena *a, const struct kube_type *type, struct val *live,
                           const struct val *config)
{
    struct applied *applied = xarena_calloc(a, config->len, sizeof *applied);
    struct dict by_step = {.arena = a};
    size_t n_applied = 0;
    VAL_EACH (element, config) {
        applied[n_applied].config = element;
        dict_put(&by_step, fields_element_step(a, type, element), &applied[n_applied++]);
    }
    struct stored_element {
        struct val *element;
        struct applied *match;
    } *stored = xarena_calloc(a, live->len, sizeof *stored);
    size_t n_stored = 0;
    VAL_EACH (element, live) {
        struct applied *match = dict_get(&by_step, fields_element_step(a, type, element));
        stored[n_stored++] = (struct stored_element){element, match};
        if (match != NULL) {
            match->live = element;
            match->n_live++;
        }
    }
    val_assign(live, val_new_list(a));
    size_t next = 0;   /* of `stored` */
    size_t shared = 0; /* the first of `applied`, from i on, that is stored too */
    for (size_t i = 0; i <= n_applied; i++) {
        while (shared < n_applied && (shared < i || applied[shared].n_live == 0)) {
            shared++;
        }
        for (; next < n_stored && stored[next].match != &applied[shared]; next++) {
            if (stored[next].match == NULL) {
                val_push(live, stored[next].element);
            }
        }
        if (i < n_applied) {
            struct val *element = applied[i].n_live == 1 ? applied[i].live : val_new(a, VAL_NULL);
            fields_merge(a, type->element, val_push(live, element), applied[i].config);
        }
    }
}

void fields_merge(struct arena *a, const struct kube_type *type, struct val *live,
                  const struct val *config)
{
    enum fields_grain grain = fields_grain_of(type, live);
    if (grain != GRAIN_WHOLE && config->type == VAL_NULL) {
        return;
    }
    if (grain == GRAIN_WHOLE || config->type != live->type) {
        val_assign(live, val_clone(a, config));
    } else if (grain == GRAIN_MEMBERS) {
        merge_members(a, type, live, config);
    } else {
        merge_elements(a, type, live, config);
    }
}

/* The steps below a node: fields by their names, elements by the whole step. */
static struct dict index_steps(struct arena *a, const struct val *set)
{
    struct dict steps = {.arena = a};
    FIELDSET_EACH (step, set) {
        dict_put(&steps, step->key[0] == 'f' ? fieldset_name(step) : val_key(step), step);
    }
    return steps;
}

/* A declared field counts as owned when anything inside it is. */
static bool covers(const struct val *set, bool is_declared)
{
    return is_declared ? set != NULL : fieldset_has_self(set);
}

void fields_prune(struct arena *a, const struct kube_type *type, struct val *v,
                  const struct val *earlier, const struct val *owned, enum fields_emptied emptied)
{
    enum fields_grain grain = fields_grain_of(type, v);
    if (grain == GRAIN_WHOLE || fieldset_first(earlier) == NULL) {
        return;
    }
    struct dict earlier_steps = index_steps(a, earlier);
    struct dict owned_steps = index_steps(a, owned);
    struct val *previous = NULL;
    VAL_EACH (child, v) {
        bool is_member = grain == GRAIN_MEMBERS;
        struct slice key = is_member ? val_key(child) : fields_element_step(a, type, child);
        const struct val *had = dict_get(&earlier_steps, key);
        const struct val *has = dict_get(&owned_steps, key);
        bool is_declared = is_member && kube_field_find(type, key) != NULL;
        if (covers(had, is_declared) && !covers(has, is_declared)) {
            val_detach_after(v, previous);
            continue;
        }
        bool had_content = val_first(child) != NULL;
        fields_prune(a, is_member ? kube_member_type(type, key) : type->element, child, had, has,
                     emptied);
        if (had_content && child->len == 0 && emptied == EMPTIED_BECOMES_NULL) {
            val_assign(child, val_new(a, VAL_NULL));
        }
        /* Of elements with the same step only the first is entered, which keeps this linear. */
        dict_remove(&earlier_steps, key);
        previous = child;
    }
}
