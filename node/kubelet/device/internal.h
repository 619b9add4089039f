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
#define DEVICE_RESOURCES_MAX 1024u     /* over: a plugin for a further one is refused */
#define DEVICE_PLUGIN_GRACE_MS 300000u /* pods wait so long for a plugin to come back */

struct device_resource {
    struct kubelet *k;
    char *name;                  /* owned */
    struct rpc_channel *channel; /* owned by the task that watches it; NULL: there is no plugin */
    bool from_registry, wants_pre_start, has_preferences;
    int64_t made_us;     /* of the plugin's socket in the registry; else 0 */
    struct val *devices; /* owned: the last list; NULL until one has come */
    bool live;           /* a plugin stands behind that list; otherwise no device is healthy */
    uint64_t lost_ms;    /* since when it is not live */
};

struct node_devices {
    bool stopped;
    struct rpc_server *registration, *lister; /* owned; may be NULL */

    struct dict resources; /* owned, by name */
    struct val *counts;    /* owned: facts->devices */
    struct val *ledger;    /* owned: see ledger.h */
    bool ledger_is_saved;
    uint64_t doubts_until_ms;   /* 0 unless the checkpoint was missing or damaged */
    struct val *first_capacity; /* owned: the Node's, during doubts; NULL until it is known */

    struct val *claims; /* owned: see claim_list.h */
    bool claims_are_saved;
    struct val *drivers;        /* owned: by name, when it left; 0 while it is there */
    struct dict health_watches; /* owned, by driver: see dra_health.c */
    bool slices_are_listed;
    uint64_t slice_pause_ms;
};

/* devices.c */
/* Replace an owned tree by a copy. */
void devices_keep(struct val **owned, const struct val *tree);
/* Let the pods that ask for `resource`, or with NULL those that have claims, try again. */
void devices_wake_pods(struct kubelet *k, struct arena *a, const char *resource);
/* Whether what a pod holds is worth waiting for: it is ending, or may turn out to be gone. */
bool devices_will_be_free(const struct kubelet *k, const char *uid);
bool devices_pod_asks(struct arena *a, const struct val *pod, const char *resource);

/* device_plugins.c */
MUST_CHECK const char *device_plugins_start(struct kubelet *k, struct task *task, struct arena *a);
/* Its plugin is away, and may still come back. */
bool device_resource_is_awaited(const struct device_resource *r);
/* It may be that of a plugin which a lost checkpoint had named. */
bool device_resource_is_in_doubt(const struct kubelet *k, const char *name);
struct val *device_resource_healthy_ids(struct arena *a, const struct device_resource *r);
void device_resource_free(struct device_resource *r);
MUST_CHECK const char *device_ledger_save(struct kubelet *k, struct task *task, struct arena *a);

/* allocate.c: drop the entries of pods that have stopped. */
void device_ledger_prune(struct kubelet *k, struct arena *a);

/* claims.c */
MUST_CHECK const char *claims_load(struct kubelet *k, struct arena *a);
void claims_sweep(struct kubelet *k, struct task *task, struct arena *a);

/* dra_drivers.c: those that accept connections. */
struct plugin_list dra_drivers(struct kubelet *k, struct task *task, struct arena *a);

/* dra_health.c: follow these drivers, and let old reports expire. */
void dra_health_review(struct kubelet *k, struct arena *a, struct plugin_list drivers);
/* For an element of claim_resources: its "health" and "message", or NULL. */
const struct val *dra_health_of(const struct kubelet *k, struct arena *a, const struct val *device);
/* After the kubelet's tasks have ended. */
void dra_health_destroy(struct kubelet *k);

/* pod_resources.c */
MUST_CHECK const char *pod_resources_start(struct kubelet *k, struct arena *a);

#endif
