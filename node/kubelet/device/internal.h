/* internal.h - the state that the files of this folder share.
 *
 * What        The resources of device plugins, and the two checkpoints.
 * Callers     this folder.
 * Thread      the loop's. An owned tree is frozen, and is valid until the task suspends.
 * Lifetime    A resource stays while its plugin is connected, or a pod that asks for it may run.
 */
#ifndef NODE_KUBELET_DEVICE_INTERNAL_H
#define NODE_KUBELET_DEVICE_INTERNAL_H

#include <stdlib.h>

#include "api/kube/object/pod.h"
#include "api/task/periodic.h"
#include "base/mem.h"
#include "controllers/frame/meta.h"
#include "node/kubelet/device/calls.h"
#include "node/kubelet/device/devices.h"
#include "node/kubelet/device/rpc_server.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/pod/resources.h"
#include "node/kubelet/run/pods.h"

/* Plugins have this path built in, so it does not follow --root-dir. */
#define DEVICE_PLUGIN_DIR "/var/lib/kubelet/device-plugins"
/* With this many resource names, a plugin for a further one is refused. */
#define DEVICE_RESOURCES_MAX 1024u
#define DEVICE_PLUGIN_GRACE_MS 300000u /* pods wait so long for a plugin to come back */

struct device_resource {
    struct kubelet *k;
    char *name;                  /* owned */
    struct rpc_channel *channel; /* owned by the task that watches it; NULL: there is no plugin */
    bool from_registry, wants_pre_start, has_preferences;
    int64_t made_us;     /* the time of the plugin's socket in plugins_registry; 0 without one */
    struct val *devices; /* owned: the plugin's last list of devices; NULL before the first */
    bool live;           /* that list is from a connected plugin; otherwise no device is healthy */
    uint64_t lost_ms;    /* when `live` became false */
};

struct node_devices {
    bool stopped;
    struct rpc_server *registration, *lister; /* owned; may be NULL */

    struct dict resources; /* owned, by name */
    struct val *counts;    /* owned: the tree that facts->devices points to */
    struct val *ledger;    /* owned: see ledger.h */
    bool ledger_is_saved;
    /* After a missing or damaged checkpoint, any extended resource of the Node may belong to a
     * plugin that has not registered again. Pods wait for such plugins until this time. Otherwise
     * it is 0. */
    uint64_t doubts_until_ms;
    /* `first_capacity` is an owned copy of the Node's capacity as it was first seen during that
     * wait. It is NULL until the Node is known. */
    struct val *first_capacity;

    struct val *claims; /* owned: see claim_list.h */
    bool claims_are_saved;
    /* `drivers` is an owned map from each DRA driver's name to the time at which it left, or to 0
     * while it is registered. */
    struct val *drivers;
    struct dict health_watches; /* owned, by driver: see dra_health.c */
    bool slices_are_listed;
    uint64_t slice_pause_ms;
};

/* devices.c */
/* Replace an owned tree by a copy. */
void devices_keep(struct val **owned, const struct val *tree);
/* Let the pods that ask for `resource`, or with NULL those that have claims, try again. */
void devices_wake_pods(struct kubelet *k, struct arena *a, const char *resource);
/* Whether the devices of the pod with this UID are worth waiting for: the pod is ending, or it is
 * unknown and may turn out to be gone. */
bool devices_will_be_free(const struct kubelet *k, const char *uid);
bool devices_pod_asks(struct arena *a, const struct val *pod, const char *resource);

/* device_plugins.c */
MUST_CHECK const char *device_plugins_start(struct kubelet *k, struct task *task, struct arena *a);
/* Whether the resource's plugin is disconnected, and still has time to come back. */
bool device_resource_is_awaited(const struct device_resource *r);
/* Whether `name` may be the resource of a plugin that was in a lost checkpoint and has not
 * registered again yet. */
bool device_resource_is_in_doubt(const struct kubelet *k, const char *name);
struct val *device_resource_healthy_ids(struct arena *a, const struct device_resource *r);
void device_resource_free(struct device_resource *r);
MUST_CHECK const char *device_ledger_save(struct kubelet *k, struct task *task, struct arena *a);

/* allocate.c: drop the entries of pods that have stopped. */
void device_ledger_prune(struct kubelet *k, struct arena *a);

/* claims.c */
MUST_CHECK const char *claims_load(struct kubelet *k, struct arena *a);
void claims_sweep(struct kubelet *k, struct task *task, struct arena *a);

/* dra_drivers.c: returns the registered DRA drivers that accept connections. */
struct plugin_list dra_drivers(struct kubelet *k, struct task *task, struct arena *a);

/* dra_health.c: follow these drivers, and let old reports expire. */
void dra_health_review(struct kubelet *k, struct arena *a, struct plugin_list drivers);
/* Returns the "health" and "message" that a DRA driver last reported for a device, or NULL.
 * `device` is an element of a DynamicResource's claim_resources. */
const struct val *dra_health_of(const struct kubelet *k, struct arena *a, const struct val *device);
/* Call it after the kubelet's tasks have ended. */
void dra_health_destroy(struct kubelet *k);

/* pod_resources.c */
MUST_CHECK const char *pod_resources_start(struct kubelet *k, struct arena *a);

#endif
