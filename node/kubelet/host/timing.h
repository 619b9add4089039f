/* timing.h - how long the kubelet's work takes, as histograms with upstream's names.
 *
 * What        `uint64_t began_ns = node_timing_begin(); ...; node_timing_end(k, ..., began_ns);`
 * Callers     node/kubelet.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOST_TIMING_H
#define NODE_KUBELET_HOST_TIMING_H

#include "node/kubelet/kubelet.h"

enum node_timing {
    TIMING_RUNTIME_CALL,
    TIMING_POD_START,
    TIMING_POD_ACTION,
    TIMING_RELIST,
    TIMING_RELIST_INTERVAL,
    TIMING_CGROUP,
    TIMING_VOLUME,
};

uint64_t node_timing_begin(void);
/* `labels` is as for metrics_histogram. */
void node_timing_end(const struct kubelet *k, enum node_timing what, const char *labels,
                     uint64_t began_ns);
/* Count and time the calls on a channel to the runtime. */
void node_timing_watch(struct kubelet *k, struct rpc_channel *channel);

#endif
