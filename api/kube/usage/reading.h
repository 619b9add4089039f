/* reading.h - what one kubelet has measured, in a compact form.
 *
 * What        Made from the kubelet's Summary of stats/v1alpha1, and from the reading before it.
 * Callers     api/kube/usage.
 * Thread      any.
 */
#ifndef API_KUBE_USAGE_READING_H
#define API_KUBE_USAGE_READING_H

#include "api/kube/object/val.h"

#define READING_CONTAINERS_MAX 2048u /* containers of one node; further pods are left out */
#define READING_NAME_BYTES 64u       /* room for a container's name, a DNS label, and its NUL */

struct usage_sample {
    uint64_t pod; /* the pod's reading_pod_key; 0 in the sample of the node itself */
    char container[READING_NAME_BYTES];
    int64_t start_us, time_us, window_us;
    int64_t cpu_ns;
    int64_t nano_cores, memory_bytes;
};

struct usage_reading {
    bool provisional; /* a second reading, soon after, would give better CPU rates */
    struct usage_sample node;
    size_t n_containers;
    /* The containers of a pod are adjacent, and either all or none of them are here. */
    struct usage_sample containers[];
};

uint64_t reading_pod_key(struct slice uid);
/* `previous` may be NULL. Returns one block for free(), or NULL when `json` has no figures for the
 * node. */
struct usage_reading *reading_parse(struct slice json, const struct usage_reading *previous);

#endif
