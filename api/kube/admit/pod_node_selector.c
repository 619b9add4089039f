/* pod_node_selector.c - PodNodeSelector: a namespace's annotation confines its pods to nodes. */
#include "api/kube/admit/plugin.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/selector.h"

#define ANNOTATION "scheduler.alpha.kubernetes.io/node-selector"
#define CONFLICT "pod node label selector conflicts with its namespace node label selector"

static struct kube_status *find_labels(struct kube_admission *ad, struct val *labels)
{
    const struct val *namespace = NULL;
    struct kube_status *failure =
        admit_find(ad, KUBE_RESOURCE(namespaces), ad->namespace, &namespace);
    const char *text = meta_annotation(namespace, ANNOTATION);
    if (text == NULL) {
        return failure;
    }
    struct selector selector;
    bool valid = selector_parse_labels(ad->arena, text, &selector) == NULL;
    for (size_t i = 0; valid && i < selector.n_terms; i++) {
        const struct selector_term *term = &selector.terms[i];
        valid = term->op == SELECTOR_EQUALS && (i == 0 || !str_eq(term->key, term[-1].key));
        val_add(labels, term->key, val_new_str(ad->arena, valid ? term->values[0] : ""));
    }
    return valid ? NULL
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
    return failure == NULL && !selector_map_matches(labels, val_at(ad->object, "spec.nodeSelector"))
               ? admit_forbid(ad, CONFLICT)
               : failure;
}

const struct admit_plugin admit_pod_node_selector = {
    .name = "PodNodeSelector",
    .operations = ADMIT_CREATE,
    .resource = KUBE_RESOURCE(pods),
    .subresource = "",
    .mutate = add_selector,
    .validate = check,
};
