/* strategic_list.c - the strategic merge of lists.
 *
 * An element is known by its merge key, or by itself in a list of scalars. Deletions come first,
 * then each element of the patch is merged or appended, and then the list is arranged: the
 * elements that the patch names take the patch's order, and the others keep theirs.
 */
#include <stdlib.h>

#include "api/kube/patch/patch_internal.h"
#include "base/mem.h"

#define UNNAMED SIZE_MAX

/* An element while its list is arranged. */
struct slot {
    struct val *element;
    size_t wanted; /* its place in the patch's order, or UNNAMED */
    size_t first;  /* the position of the first element with the same identity */
    size_t position;
};

/* Merge keys are strings or integers. Decoding refuses any other value after the patch. */
static struct slice identity(const struct val *element, const char *key)
{
    const struct val *v = key != NULL ? val_get(element, key) : element;
    return val_is(v, VAL_INT) ? slice_of(&v->integer, sizeof v->integer) : val_slice(v, "");
}

static bool is_directive(const struct val *element)
{
    return val_get(element, "$patch") != NULL;
}

static struct kube_status *check_element(struct strategic *s, const struct val *element,
                                         const char *key)
{
    if (val_str_is(element, "$patch", "replace")) {
        return NULL;
    }
    if (val_str_is(element, "$patch", "merge")) {
        return kube_fail(s->arena, 500, "", "merging lists cannot yet be specified in the patch");
    }
    if (is_directive(element) && !val_str_is(element, "$patch", "delete")) {
        return strategic_unknown_directive(s, element);
    }
    if (val_get(element, key) == NULL) {
        return kube_fail(s->arena, 500, "", "map: %s does not contain declared merge key: %s",
                         kube_patch_describe(s->arena, element), key);
    }
    return NULL;
}

/* Check that `elements` can be merged with those of `list`. */
static struct kube_status *check_elements(struct strategic *s, const struct val *list,
                                          const struct val *elements, const char *key)
{
    const struct val *sample = val_first(list->len > 0 ? list : elements);
    VAL_EACH (element, elements) {
        if (!val_is(sample, element->type)) {
            return kube_fail(s->arena, 500, "", "list element types are not identical: [%s %s]",
                             kube_patch_describe(s->arena, list),
                             kube_patch_describe(s->arena, elements));
        }
        if (element->type == VAL_LIST) {
            return kube_fail(s->arena, 422, "Invalid", "lists of lists are not supported");
        }
        struct kube_status *status = key != NULL ? check_element(s, element, key) : NULL;
        if (status != NULL) {
            return status;
        }
    }
    return NULL;
}

/* The elements of the patch must be a subsequence of a given order. */
static struct kube_status *check_order(struct strategic *s, const struct val *patch,
                                       const struct val *order, const char *key)
{
    const struct val *next = val_first(order);
    if (next == NULL) {
        return NULL;
    }
    VAL_EACH (element, patch) {
        if (is_directive(element)) {
            continue;
        }
        struct slice wanted = identity(element, key);
        while (next != NULL && !slice_eq(identity(next, key), wanted)) {
            next = next->next;
        }
        if (next == NULL) {
            return kube_fail(
                s->arena, 500, "",
                "The order in patch list:\n%s\n doesn't match $setElementOrder list:\n%s\n",
                kube_patch_describe(s->arena, patch), kube_patch_describe(s->arena, order));
        }
        next = next->next;
    }
    return NULL;
}

/* Remove the scalars of `patch`, or with a key the elements that it marks for deletion. */
static void delete_elements(struct val *list, const struct val *patch, const char *key)
{
    struct dict unwanted = {0};
    VAL_EACH (element, patch) {
        if (key == NULL || val_str_is(element, "$patch", "delete")) {
            dict_add(&unwanted, identity(element, key));
        }
    }
    struct val *previous = NULL;
    VAL_EACH (element, list) {
        if (dict_get(&unwanted, identity(element, key)) != NULL) {
            val_detach_after(list, previous);
        } else {
            previous = element;
        }
    }
    dict_deinit(&unwanted);
}

/* Merge each element of the patch into its first match, or append it. Scalars become unique. */
static struct kube_status *merge_elements(struct strategic *s, const struct kube_field *field,
                                          struct val *list, const struct val *patch)
{
    const char *key = field->merge_key;
    struct dict known = {0};
    struct val *previous = NULL;
    VAL_EACH (element, list) {
        if (dict_get(&known, identity(element, key)) == NULL) {
            dict_put(&known, identity(element, key), element);
        } else if (key == NULL) {
            val_detach_after(list, previous);
            continue;
        }
        previous = element;
    }
    struct kube_status *status = NULL;
    VAL_EACH (change, patch) {
        if (status != NULL || is_directive(change)) {
            continue;
        }
        struct val *match = dict_get(&known, identity(change, key));
        if (match == NULL) {
            dict_put(&known, identity(change, key), val_push(list, val_clone(s->arena, change)));
        } else if (match->type == VAL_MAP && change->type == VAL_MAP) {
            status = strategic_merge_map(s, field->type->element, match, change);
        }
    }
    dict_deinit(&known);
    return status;
}

static int compare_slots(const void *left, const void *right)
{
    const struct slot *x = left;
    const struct slot *y = right;
    if (x->wanted != y->wanted) {
        return x->wanted < y->wanted ? -1 : 1;
    }
    if (x->first != y->first) {
        return x->first < y->first ? -1 : 1;
    }
    return (x->position > y->position) - (x->position < y->position);
}

/* Fill `slots`: first the elements that `order` names, then the others. Counts the former. */
static size_t sort_slots(struct slot *slots, const struct val *list, const struct val *order,
                         const char *key)
{
    struct dict firsts = {0};
    size_t n = 0;
    VAL_EACH (element, list) {
        const struct slot *first = dict_get(&firsts, identity(element, key));
        slots[n] = (struct slot){element, UNNAMED, first != NULL ? first->position : n, n};
        if (first == NULL) {
            dict_put(&firsts, identity(element, key), &slots[n]);
        }
        n++;
    }
    size_t place = 0;
    VAL_EACH (element, order) {
        struct slot *first = dict_get(&firsts, identity(element, key));
        if (first != NULL && first->wanted == UNNAMED && !is_directive(element)) {
            first->wanted = place++;
        }
    }
    dict_deinit(&firsts);
    size_t n_named = 0;
    for (size_t i = 0; i < n; i++) {
        slots[i].wanted = slots[slots[i].first].wanted;
        n_named += slots[i].wanted != UNNAMED ? 1 : 0;
    }
    qsort(slots, n, sizeof *slots, compare_slots);
    return n_named;
}

/* An unnamed element goes before a named one only if it stood there among the first `n_old`. */
static void arrange(struct val *list, size_t n_old, const struct val *order, const char *key)
{
    size_t n = list->len;
    struct slot *slots = xcalloc(n + 1, sizeof *slots);
    size_t n_named = sort_slots(slots, list, order, key);
    val_assign(list, &(struct val){.type = VAL_LIST});
    size_t other = n_named;
    for (size_t named = 0; named < n_named; named++) {
        while (other < n && slots[named].first < n_old && slots[other].first < slots[named].first) {
            val_push(list, slots[other++].element);
        }
        val_push(list, slots[named].element);
    }
    while (other < n) {
        val_push(list, slots[other++].element);
    }
    free(slots);
}

static void replace_elements(struct strategic *s, struct val *list, const struct val *patch)
{
    val_assign(list, val_new_list(s->arena));
    VAL_EACH (element, patch) {
        if (!is_directive(element)) {
            val_push(list, val_clone(s->arena, element));
        }
    }
}

struct kube_status *strategic_merge_list(struct strategic *s, const struct kube_field *field,
                                         struct val *list, const struct val *patch,
                                         const struct val *order)
{
    if (field == NULL || !field->patch_merge) {
        if (patch != NULL) {
            val_assign(list, val_clone(s->arena, patch));
        }
        return NULL;
    }
    const char *key = field->merge_key;
    struct kube_status *status = strategic_charge(s, list, key);
    status = status != NULL ? status : check_elements(s, list, patch, key);
    status = status != NULL ? status : check_elements(s, list, order, key);
    status = status != NULL ? status : check_order(s, patch, order, key);
    if (status != NULL) {
        return status;
    }
    size_t n_before = list->len;
    if (val_find(patch, "$patch", "replace") != NULL || (n_before == 0 && order != NULL)) {
        replace_elements(s, list, patch);
        patch = NULL;
    } else if (key != NULL) {
        delete_elements(list, patch, key);
    }
    /* Under $setElementOrder, upstream counts one new element as old for each deleted one. */
    size_t n_old = order != NULL ? n_before : list->len;
    status = patch != NULL ? merge_elements(s, field, list, patch) : NULL;
    arrange(list, n_old, order != NULL ? order : patch, key);
    return status;
}

struct kube_status *strategic_delete_scalars(struct strategic *s, struct val *list,
                                             const struct val *unwanted)
{
    struct kube_status *status = strategic_charge(s, list, NULL);
    status = status != NULL ? status : check_elements(s, list, unwanted, NULL);
    if (status == NULL && !val_is(list->first, VAL_MAP)) {
        delete_elements(list, unwanted, NULL);
    }
    return status;
}
