/* objects.h - the objects that pods refer to, and plain calls to the API server.
 *
 * What        An object is watched from its first use until its last pod is released. A change
 *             makes those pods set up their volumes again.
 * Callers     volumes, environments, image pulls.
 * Thread      the loop's, in a task.
 */
#ifndef NODE_KUBELET_CLUSTER_OBJECTS_H
#define NODE_KUBELET_CLUSTER_OBJECTS_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"
#include "api/task/task.h"
#include "controllers/client/client.h"

struct follower;
struct kubelet;

struct node_selection {
    const struct kube_resource *resource;
    const char *namespace; /* "": all */
    const char *fields;    /* a field selector, or "" */
};

void node_objects_start(struct kubelet *k);
void node_objects_destroy(struct kubelet *k);

/* Get a ConfigMap or a Secret of the pod's namespace, and go on watching it for the pod. `resource`
 * is KUBE_RESOURCE(configmaps) or (secrets). */
struct api_reply node_object_get(struct kubelet *k, struct task *task, struct arena *a,
                                 const struct val *pod, const struct kube_resource *resource,
                                 const char *name);
/* Like node_object_get, for all objects that `what` selects. They are in *out, which is valid until
 * the task suspends. The reply only tells whether it has succeeded. */
struct api_reply node_objects_select(struct kubelet *k, struct task *task, struct arena *a,
                                     const struct val *pod, struct node_selection what,
                                     const struct follower **out);
/* Note that the pod no longer uses a selection of node_objects_select. */
void node_objects_unselect(struct kubelet *k, struct arena *a, const struct val *pod,
                           struct node_selection what);
/* Note that a pod no longer uses any object. node_volumes_tear_down calls it. */
void node_objects_release(struct kubelet *k, const char *uid);

/* One uncached request. `body` may be NULL. A PATCH is a strategic merge. */
struct api_reply node_call(struct kubelet *k, struct task *task, struct arena *a,
                           const char *method, const char *path, const struct val *body);
/* GET one object. */
struct api_reply node_read(struct kubelet *k, struct task *task, struct arena *a,
                           const struct kube_resource *resource, const char *namespace,
                           const char *name);
/* Replace an object that has a resourceVersion, or create one that has none. */
struct api_reply node_write(struct kubelet *k, struct task *task, struct arena *a,
                            const struct kube_resource *resource, struct val *object);

#endif
