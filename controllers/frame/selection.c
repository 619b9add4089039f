/* selection.c - match pods against the selectors that are filed under one of their labels. */
#include "controllers/frame/selection.h"

#include "api/kube/object/selector.h"

static bool selects(const struct val *holder, const struct val *pod)
{
    const struct val *selector = val_at(holder, "spec.selector");
    if (val_str_is(holder, "kind", "Service")) {
        return val_first(selector) != NULL && selector_map_matches(selector, meta_labels(pod));
    }
    return selector_object_matches(selector, meta_labels(pod));
}

/* A selector that requires no exact label is filed under its namespace. */
static const char *label_key(struct arena *a, const struct val *object, const struct val *label)
{
    const char *namespace = meta_namespace(object);
    return label != NULL ? str_printf(a, "%s/%s=%s", namespace, label->key, val_str(label, ""))
                         : namespace;
}

static const char *holder_key(struct arena *a, const struct val *holder)
{
    const char *path =
        val_str_is(holder, "kind", "Service") ? "spec.selector" : "spec.selector.matchLabels";
    const struct val *least = val_first(val_at(holder, path));
    VAL_EACH (label, val_at(holder, path)) {
        least = strcmp(label->key, least->key) < 0 ? label : least;
    }
    return val_has(holder, "spec.selector") ? label_key(a, holder, least) : NULL;
}

void selection_deinit(struct selection *selection)
{
    links_clear(&selection->holders);
    links_clear(&selection->pods);
}

void selection_note_holder(struct sync *s, struct selection *selection, const struct val *before,
                           const struct val *after)
{
    const char *key = meta_key(s->arena, after != NULL ? after : before);
    sync_enqueue(s, key);
    if (val_equal(val_at(before, "spec.selector"), val_at(after, "spec.selector"))) {
        return;
    }
    selection->resource = s->resource;
    links_remove(s, &selection->holders, holder_key(s->arena, before), before);
    links_remove_key(&selection->pods, key);
    if (after == NULL) {
        return;
    }
    links_add(s, &selection->holders, holder_key(s->arena, after), after);
    struct objects pods =
        cached_list(s->cache, s->arena, KUBE_RESOURCE(pods), meta_namespace(after));
    for (size_t i = 0; i < pods.n; i++) {
        if (selects(after, pods.items[i])) {
            links_add(s, &selection->pods, key, pods.items[i]);
        }
    }
}

static void note_label(struct sync *s, struct selection *selection, const struct val *pod,
                       const struct val *label, bool present)
{
    struct objects holders =
        links_find(s, &selection->holders, label_key(s->arena, pod, label), selection->resource);
    for (size_t i = 0; i < holders.n; i++) {
        if (selects(holders.items[i], pod)) {
            const char *key = meta_key(s->arena, holders.items[i]);
            (present ? links_add : links_remove)(s, &selection->pods, key, pod);
            sync_enqueue(s, key);
        }
    }
}

static void note_labels(struct sync *s, struct selection *selection, const struct val *pod,
                        bool present)
{
    if (pod != NULL && selection->holders.n > 0) {
        note_label(s, selection, pod, NULL, present);
        VAL_EACH (label, meta_labels(pod)) {
            note_label(s, selection, pod, label, present);
        }
    }
}

void selection_note_pod(struct sync *s, struct selection *selection, const struct val *before,
                        const struct val *after)
{
    if (after == NULL || !val_equal(meta_labels(before), meta_labels(after))) {
        note_labels(s, selection, before, false);
    }
    note_labels(s, selection, after, true);
}

struct objects selection_pods(struct sync *s, const struct selection *selection)
{
    return links_find(s, &selection->pods, s->key, KUBE_RESOURCE(pods));
}
