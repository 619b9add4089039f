/* reduced_pod.c - see reduced_pod.h. */
#include "api/kube/request/reduced_pod.h"

#include "api/kube/object/json_part.h"
#include "api/kube/object/selector.h"
#include "api/kube/schema/resource.h"

#define PORT_PATHS(list) list ".ports.name", list ".ports.containerPort", list ".ports.protocol"

/* The readers are node/netpol, the name server's `pods verified`, and the smoke test, which looks
 * for ready pods. Nodes of the last release must find their fields here too. */
static const char *const shown_paths[] = {"metadata.name",
                                          "metadata.namespace",
                                          "metadata.uid",
                                          "metadata.labels",
                                          "metadata.creationTimestamp",
                                          "metadata.deletionTimestamp",
                                          "spec.nodeName",
                                          "spec.hostNetwork",
                                          PORT_PATHS("spec.containers"),
                                          PORT_PATHS("spec.initContainers"),
                                          "spec.initContainers.restartPolicy",
                                          "status.phase",
                                          "status.podIP",
                                          "status.podIPs",
                                          "status.conditions.type",
                                          "status.conditions.status",
                                          NULL};

bool reduce_pod(struct arena *a, const char *own_node, struct stored *pod)
{
    struct val *tree = kube_json_parse_part(a, pod->json, KUBE_RESOURCE(pods)->type,
                                            (struct json_part){PART_ONLY, shown_paths});
    if (tree != NULL && (own_node == NULL || !val_str_is(tree, "spec.nodeName", own_node))) {
        val_keep(tree, shown_paths); /* The parser has kept the elements of lists whole. */
        pod->json = storage_encode(a, KUBE_RESOURCE(pods), tree);
    }
    return tree != NULL;
}

bool reduced_pod_answers(struct arena *a, const char *field_selector)
{
    struct selector fields;
    bool answers = selector_parse_fields(a, field_selector, &fields) == NULL;
    for (size_t i = 0; answers && i < fields.n_terms; i++) {
        answers = str_in(fields.terms[i].key, shown_paths);
    }
    return answers;
}
