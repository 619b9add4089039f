/* pod_node_selector.c - PodNodeSelector: a namespace's annotation confines its pods to nodes. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/selector.h"

#define ANNOTATION "scheduler.alpha.kubernetes.io/node-selector"
#define SETTINGS "podNodeSelectorPluginConfig"
#define CLUSTER_DEFAULT "clusterDefaultNodeSelector"
#define CONFLICT "pod node label selector conflicts with its namespace node label selector"

/* Add the pairs of "a=b,c=d" to `labels`. Returns false for any other text. */
static bool parse_labels(struct arena *a, const char *text, struct val *labels)
{
    struct selector selector;
    bool valid = selector_parse_labels(a, text, &selector) == NULL;
    for (size_t i = 0; valid && i < selector.n_terms; i++) {
        const struct selector_term *term = &selector.terms[i];
        valid = term->op == SELECTOR_EQUALS && (i == 0 || !str_eq(term->key, term[-1].key));
        val_add(labels, term->key, val_new_str(a, valid ? term->values[0] : ""));
    }
    return valid;
}

/* The state is the map from namespaces, and from CLUSTER_DEFAULT, to lists of labels. */
static enum err create(struct kube_server *server, const struct val *settings, void **state,
                       struct err_ctx *ec)
{
    (void)server;
    struct val *lists = val_get(settings, SETTINGS);
    if (val_has(settings, "") && !val_is(lists, VAL_MAP)) {
        return err_set(ec, ERR_INVALID, "its settings are the map " SETTINGS);
    }
    struct arena *a = xarena_create(0);
    enum err e = OK;
    VAL_EACH (list, lists) {
        if ((!val_is(list, VAL_STRING) && !val_is(list, VAL_NULL)) ||
            !parse_labels(a, val_str(list, ""), val_new_map(a))) {
            e = err_set(ec, ERR_INVALID, "%s is not a list of key=value", list->key);
        }
    }
    arena_destroy(&a);
    *state = lists;
    return e;
}

static struct kube_status *find_labels(struct kube_admission *ad, struct val *labels)
{
    const struct val *namespace = NULL;
    struct kube_status *failure =
        admit_find(ad, KUBE_RESOURCE(namespaces), ad->namespace, &namespace);
    const char *text = meta_annotation(namespace, ANNOTATION);
    text = text != NULL ? text : val_str(val_get(ad->state, CLUSTER_DEFAULT), "");
    return failure != NULL || parse_labels(ad->arena, text, labels)
               ? failure
               : admit_forbid(ad, "the namespace's annotation " ANNOTATION
                                  " is not a list of key=value");
}

static struct kube_status *add_selector(struct kube_admission *ad)
{
    struct val *labels = val_new_map(ad->arena);
    struct kube_status *failure = find_labels(ad, labels);
    return failure == NULL && admit_merge_labels(ad, "spec.nodeSelector", labels) != NULL
               ? admit_forbid(ad, CONFLICT)
               : failure;
}

static struct kube_status *check(struct kube_admission *ad)
{
    struct val *labels = val_new_map(ad->arena);
    struct kube_status *failure = find_labels(ad, labels);
    const struct val *own = val_at(ad->object, "spec.nodeSelector");
    if (failure != NULL || !selector_map_matches(labels, own)) {
        return failure != NULL ? failure : admit_forbid(ad, CONFLICT);
    }
    struct val *allowed = val_new_map(ad->arena);
    (void)parse_labels(ad->arena, val_str(val_get(ad->state, ad->namespace), ""), allowed);
    return allowed->len > 0 && !selector_map_matches(own, allowed)
               ? admit_forbid(
                     ad, "pod node label selector labels conflict with its namespace whitelist")
               : NULL;
}

const struct admit_plugin admit_pod_node_selector = {
    .name = "PodNodeSelector",
    .operations = ADMIT_CREATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "",
    .create = create,
    .mutate = add_selector,
    .validate = check,
};
