/* slices.c - turn a plan into writes.
 *
 * A group is the endpoints of one family and one set of ports. Each existing slice first keeps
 * those of its endpoints that are still wanted. New ones go into slices that change anyway, then
 * into the fullest slice with room for all of them, then into new slices.
 */
#include "controllers/manager/network/slices.h"

#include "api/kube/object/well_known.h"

#define SLICES KUBE_RESOURCE(endpointslices)
#define MANAGER_LABEL "endpointslice.kubernetes.io/managed-by"

struct draft {
    struct draft *next;
    const struct val *current; /* NULL for a new slice */
    struct val *endpoints;
    bool changed;
};

struct slice_group {
    const char *family;
    struct val *ports;
    struct dict unplaced; /* endpoints by endpoint_key */
    struct draft *drafts;
};

static struct slice group_key(struct arena *a, const char *family, const struct val *ports)
{
    return slice_str(str_printf(a, "%s%s", family, backend_ports_key(a, ports)));
}

static struct slice endpoint_key(struct arena *a, const struct val *endpoint)
{
    return slice_str(
        str_printf(a, "%s %s %s", val_str(val_first(val_at(endpoint, "addresses")), ""),
                   val_str(endpoint, "hostname"), val_str(endpoint, "targetRef.name")));
}

struct slice_group *slices_group(struct slice_plan *plan, const char *family,
                                 const struct val *ports)
{
    struct arena *a = plan->groups.arena;
    struct slice key = group_key(a, family, ports);
    struct slice_group *group = dict_get(&plan->groups, key);
    if (group == NULL) {
        group = xarena_alloc(a, sizeof(*group));
        *group = (struct slice_group){
            .family = family, .ports = val_clone(a, ports), .unplaced.arena = a};
        VAL_EACH (port, group->ports) {
            val_set_str(a, port, "name", val_str(port, "name")); /* present even when empty */
        }
        dict_put(&plan->groups, key, group);
    }
    return group;
}

void slices_want(struct slice_group *group, struct val *endpoint)
{
    dict_put(&group->unplaced, endpoint_key(group->unplaced.arena, endpoint), endpoint);
}

static struct draft *add_draft(struct arena *a, struct slice_group *group, struct draft draft)
{
    draft.next = group->drafts;
    group->drafts = xarena_alloc(a, sizeof(draft));
    *group->drafts = draft;
    return group->drafts;
}

/* Returns false when nothing in the slice is wanted. */
static bool keep_wanted(struct arena *a, const struct slice_plan *plan, const struct val *slice)
{
    struct slice_group *group = dict_get(
        &plan->groups, group_key(a, val_str(slice, "addressType"), val_at(slice, "ports")));
    if (group == NULL || !meta_is_controlled_by(slice, plan->owner)) {
        return false;
    }
    struct val *kept = val_new_list(a);
    VAL_EACH (endpoint, val_at(slice, "endpoints")) {
        struct val *wanted = dict_remove(&group->unplaced, endpoint_key(a, endpoint));
        if (wanted != NULL) {
            val_push(kept, wanted);
        }
    }
    bool is_placeholder = group->drafts == NULL && group->unplaced.n == 0;
    if (kept->len == 0 && !is_placeholder) {
        return false;
    }
    bool same =
        val_equivalent(kept, val_at(slice, "endpoints")) &&
        val_equal(meta_labels(slice), meta_labels(plan->model)) &&
        (!plan->owns_annotations || val_equivalent(val_at(slice, "metadata.annotations"),
                                                   val_at(plan->model, "metadata.annotations")));
    add_draft(a, group, (struct draft){.current = slice, .endpoints = kept, .changed = !same});
    return true;
}

static struct draft *draft_with_room(struct arena *a, struct slice_group *group, size_t n,
                                     size_t max)
{
    struct draft *fullest = NULL;
    for (struct draft *draft = group->drafts; draft != NULL; draft = draft->next) {
        size_t used = draft->endpoints->len;
        if (draft->changed && used < max) {
            return draft;
        }
        if (used + n <= max && (fullest == NULL || used > fullest->endpoints->len)) {
            fullest = draft;
        }
    }
    return fullest != NULL ? fullest
                           : add_draft(a, group, (struct draft){.endpoints = val_new_list(a)});
}

static void place_new(struct arena *a, struct slice_group *group, size_t max)
{
    size_t placed = 0;
    while (placed < group->unplaced.n || group->drafts == NULL) {
        ASSERT(max > 0);
        struct draft *draft = draft_with_room(a, group, group->unplaced.n - placed, max);
        draft->changed = true;
        while (placed < group->unplaced.n && draft->endpoints->len < max) {
            val_push(draft->endpoints, group->unplaced.entries[placed++].value);
        }
    }
}

/* One update of a spare slice replaces a creation and a deletion. */
static const struct val *take_spare(struct objects *spare, const struct val *owner,
                                    const char *family)
{
    for (size_t i = 0; i < spare->n; i++) {
        const struct val *slice = spare->items[i];
        if (val_str_is(slice, "addressType", family) && meta_is_controlled_by(slice, owner)) {
            spare->items[i] = spare->items[--spare->n];
            return slice;
        }
    }
    return NULL;
}

static void write_draft(struct sync *s, const struct slice_plan *plan,
                        const struct slice_group *group, const struct draft *draft)
{
    struct arena *a = s->arena;
    struct val *slice = val_clone(a, draft->current != NULL ? draft->current : plan->model);
    val_carry(a, slice, plan->model, "metadata.labels");
    if (plan->owns_annotations) {
        val_carry(a, slice, plan->model, "metadata.annotations");
    }
    meta_set_annotation(a, slice, ANNOTATION_TRIGGER_TIME, plan->trigger_time);
    val_set_str(a, slice, "addressType", group->family);
    val_set(a, slice, "endpoints", draft->endpoints->len > 0 ? draft->endpoints : NULL);
    val_set(a, slice, "ports", val_first(group->ports) != NULL ? val_clone(a, group->ports) : NULL);
    struct action *action = NULL;
    if (draft->current != NULL) {
        action = act_update(s, SLICES, "", draft->current, slice);
    } else if (!meta_is_deleting(plan->owner)) {
        val_set_str(a, slice, "metadata.generateName", str_printf(a, "%s-", s->name));
        val_append(a, slice, "metadata.ownerReferences", meta_controller_reference(a, plan->owner));
        action = act_create(s, SLICES, slice);
    }
    if (action != NULL) { /* a failure still keeps the spare slices, which may have to stand in */
        action->despite_failure = true;
    }
    act_on_failure(s, action, plan->owner, "FailedToUpdateEndpointSlices",
                   "Error updating Endpoint Slices for Service %s: ", s->key);
}

void slices_apply(struct sync *s, struct slice_plan *plan, const struct dict *index)
{
    meta_set_label(s->arena, plan->model, LABEL_SERVICE_NAME, s->name);
    meta_set_label(s->arena, plan->model, MANAGER_LABEL, plan->manager);
    struct objects existing = links_find(s, index, s->key, SLICES);
    struct objects spare = {.items = existing.items};
    OBJECTS_EACH (slice, existing) {
        if (!meta_is_deleting(slice) && !keep_wanted(s->arena, plan, slice)) {
            spare.items[spare.n++] = slice;
        }
    }
    DICT_EACH_VALUE (struct slice_group, group, &plan->groups) {
        place_new(s->arena, group, plan->endpoints_max);
        for (struct draft *draft = group->drafts; draft != NULL; draft = draft->next) {
            if (draft->current == NULL) {
                draft->current = take_spare(&spare, plan->owner, group->family);
            }
            if (draft->changed) {
                write_draft(s, plan, group, draft);
            }
        }
    }
    OBJECTS_EACH (slice, spare) {
        struct action *removal = act_delete_unchanged(s, SLICES, slice);
        removal->blocks_nothing = true;
        removal->news = NULL;
    }
}

/* The key of the slice's Service, which is also queued; NULL for a slice of another manager. */
static const char *enqueue_service(struct sync *s, const char *manager, const struct val *slice)
{
    const char *service = meta_label(slice, LABEL_SERVICE_NAME);
    if (service == NULL || !val_str_is(val_get(meta_labels(slice), MANAGER_LABEL), "", manager)) {
        return NULL;
    }
    const char *key = str_printf(s->arena, "%s/%s", meta_namespace(slice), service);
    sync_enqueue_at(s, key, s->now_us + ENDPOINTS_REPAIR_US);
    return key;
}

void slices_note(struct sync *s, struct dict *index, const char *manager, const struct val *before,
                 const struct val *after)
{
    links_remove(s, index, enqueue_service(s, manager, before), before);
    links_add(s, index, enqueue_service(s, manager, after), after);
}
