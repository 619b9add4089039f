/* cache_layouts.c - a table for each kind. A member that is not listed is shared. */
#include "controllers/frame/cache_layouts.h"

#include "api/kube/object/well_known.h"

// clang-format off
#define OWN(key) {key, NULL}
#define WITHIN(key, ...) {key, (const struct val_layout[]){__VA_ARGS__, {0}}}
/* Shared by itself, so that the members around it can be shared when it differs. */
#define APART(key) {key, (const struct val_layout[]){{0}}}

#define IDENTITY \
    OWN("name"), OWN("uid"), OWN("resourceVersion"), OWN("creationTimestamp"), \
    OWN("deletionTimestamp"), APART("annotations")

/* The volume with a pod's token has a random name. */
static const struct val_layout container[] = {WITHIN("volumeMounts", OWN("name")), {0}};

static const struct val_layout container_status[] = {
    OWN("containerID"), APART("state"), APART("lastState"), WITHIN("volumeMounts", OWN("name")), {0},
};

static const struct val_layout pod[] = {
    WITHIN("metadata", IDENTITY),
    WITHIN("spec", OWN("nodeName"), OWN("hostname"), APART("affinity"), WITHIN("volumes", OWN("name")),
           {"containers", container}, {"initContainers", container}),
    WITHIN("status", OWN("podIP"), WITHIN("podIPs", OWN("ip")), OWN("hostIP"), APART("hostIPs"),
           OWN("startTime"), APART("conditions"),
           {"containerStatuses", container_status}, {"initContainerStatuses", container_status}),
    {0},
};

/* A Deployment and its ReplicaSets have the same pod spec. A template keeps its order. */
static const struct val_layout workload[] = {
    WITHIN("metadata", IDENTITY, APART("labels"), OWN("ownerReferences"), OWN("generateName")),
    WITHIN("spec", OWN("replicas"), APART("selector"), WITHIN("template", APART("metadata"))),
    WITHIN("status", WITHIN("conditions", OWN("lastUpdateTime"), OWN("lastTransitionTime"),
                            OWN("message"))),
    {0},
};

static const struct val_layout node[] = {
    WITHIN("metadata", IDENTITY, WITHIN("labels", OWN(LABEL_HOSTNAME))),
    OWN("spec"),
    WITHIN("status", WITHIN("conditions", OWN("lastHeartbeatTime"), OWN("lastTransitionTime")),
           WITHIN("nodeInfo", OWN("machineID"), OWN("systemUUID"), OWN("bootID")), APART("images"),
           OWN("addresses"), OWN("volumesInUse"), OWN("volumesAttached")),
    {0},
};

static const struct val_layout service[] = {
    WITHIN("metadata", IDENTITY, APART("labels")),
    WITHIN("spec", OWN("clusterIP"), OWN("clusterIPs"), APART("selector"), APART("ports")),
    {0},
};

static const struct val_layout pod_reference[] = {OWN("name"), OWN("uid"), {0}};
static const struct val_layout address[] = {
    OWN("ip"), OWN("hostname"), OWN("nodeName"), {"targetRef", pod_reference}, {0},
};

static const struct val_layout endpoints[] = {
    WITHIN("metadata", IDENTITY),
    WITHIN("subsets", {"addresses", address}, {"notReadyAddresses", address}),
    {0},
};

static const struct val_layout endpoint_slice[] = {
    WITHIN("metadata", IDENTITY, OWN("generateName"), APART("labels"),
           WITHIN("ownerReferences", OWN("name"), OWN("uid"))),
    WITHIN("endpoints", OWN("addresses"), OWN("hostname"), OWN("nodeName"),
           {"targetRef", pod_reference}),
    {0},
};

static const struct {
    const struct kube_resource *resource;
    const struct val_layout *layout;
} layouts[] = {
    {KUBE_RESOURCE(pods), pod},
    {KUBE_RESOURCE(deployments), workload},
    {KUBE_RESOURCE(replicasets), workload},
    {KUBE_RESOURCE(nodes), node},
    {KUBE_RESOURCE(services), service},
    {KUBE_RESOURCE(endpoints), endpoints},
    {KUBE_RESOURCE(endpointslices), endpoint_slice},
};
// clang-format on

const struct val_layout *cache_layout_of(const struct kube_resource *resource)
{
    for (size_t i = 0; i < ARRAY_LEN(layouts); i++) {
        if (layouts[i].resource == resource) {
            return layouts[i].layout;
        }
    }
    return NULL;
}
