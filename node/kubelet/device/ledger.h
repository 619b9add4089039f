/* ledger.h - which container has which devices of a device plugin.
 *
 * What        Pure functions. A ledger is the list PodDeviceEntries of upstream's file
 *             kubelet_internal_checkpoint. An entry has PodUID, ContainerName, ResourceName,
 *             DeviceIDs (lists by NUMA node, or under -1) and AllocResp (the plugin's answer).
 *             `devices` is the list of a ListAndWatchResponse.
 * Callers     this folder.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_DEVICE_LEDGER_H
#define NODE_KUBELET_DEVICE_LEDGER_H

#include "api/kube/object/val.h"

#define LEDGER_NO_NUMA_NODE "-1"

/* A container's request for `n` devices of one resource. */
struct device_need {
    const struct val *pod, *container;
    const char *resource;
    int64_t n;
};

/* The devices that can fill a request, as lists of IDs. */
struct device_offer {
    struct val *kept; /* those to reuse from the pod's init containers, at most as many as needed */
    struct val *free;
};

/* Returns the ledger, or NULL if the text is no checkpoint. *registered has the resources as keys. */
struct val *ledger_decode(struct arena *a, struct slice text, const struct val **registered);
/* `registered` has the list of healthy IDs for each resource. Its keys get sorted. */
const char *ledger_encode(struct arena *a, const struct val *ledger, struct val *registered);

const struct val *ledger_find(const struct val *ledger, const struct device_need *need);
struct val *ledger_entry(struct arena *a, const struct device_need *need, const struct val *ids,
                         const struct val *devices, struct slice answer);
/* The IDs of an entry, each once. */
struct val *ledger_ids(struct arena *a, const struct val *entry);
/* Merge the plugin's answer in `entry`, with its variables, mounts and devices, into `extras`. What
 * `extras` has already is kept. Returns false if the answer is malformed. */
MUST_CHECK bool ledger_add_answer(struct arena *a, const struct val *entry, struct val *extras);

struct val *device_healthy_ids(struct arena *a, const struct val *devices);
struct device_offer device_offer(struct arena *a, const struct val *ledger,
                                 const struct device_need *need, const struct val *healthy);
/* At most `n` IDs: the kept ones, then the free ones that are preferred, then other free ones. */
struct val *device_choose(struct arena *a, struct device_offer offer, const struct val *preferred,
                          int64_t n);

#endif
