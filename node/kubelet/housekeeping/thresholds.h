/* thresholds.h - when a node is under pressure, and which pod has to leave.
 *
 * What        The pure core of eviction: measurements and the time go in, decisions come out.
 * Callers     eviction.c; config.c, facts.c and the command `node` read the thresholds.
 * Thread      its owner's.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_THRESHOLDS_H
#define NODE_KUBELET_HOUSEKEEPING_THRESHOLDS_H

#include "node/kubelet/host/facts.h"

/* If several signals are over their thresholds, the earliest in this list is handled first. */
enum eviction_signal {
    SIGNAL_MEMORY,
    /* The memory of the cgroup of all pods. It uses the thresholds of SIGNAL_MEMORY. */
    SIGNAL_POD_MEMORY,
    SIGNAL_NODE_BYTES,
    SIGNAL_NODE_INODES,
    SIGNAL_IMAGE_BYTES,
    SIGNAL_IMAGE_INODES,
    SIGNAL_PIDS,
    N_SIGNALS
};

struct signal_facts {
    const char *name;     /* the signal's name in the configuration */
    const char *resource; /* its name in messages, and in a pod's requests */
    enum node_pressure pressure;
};
extern const struct signal_facts eviction_signals[N_SIGNALS];

/* A number, or a share of the capacity. */
struct threshold_amount {
    int64_t number;
    float share;
    int64_t share_max; /* as in "5% up to 10Gi"; 0: no limit */
};

struct threshold {
    enum eviction_signal signal;
    bool hard;
    struct threshold_amount limit;
    /* evictionMinimumReclaim: once evictions have begun, they go on until this much more than the
     * limit is available. */
    struct threshold_amount reclaim;
    uint64_t grace_ms;
    bool met, overdue;
    uint64_t met_since_ms;
};

struct thresholds {
    struct threshold rows[2 * N_SIGNALS]; /* by signal, hard before soft */
    size_t n;
    uint64_t transition_ms;
    uint64_t pressure_until_ms[N_PRESSURES];
};

struct signal_level {
    int64_t available, capacity; /* a capacity of 0: unknown */
};

struct eviction_candidate {
    const void *pod;
    int64_t priority;
    int64_t excess; /* usage less request */
};

/* For the built-in `small-hosts`: set its lower thresholds for free disk space, wherever the
 * configuration would otherwise get upstream's defaults. Call it before the defaults are added. */
void thresholds_default_for_small_hosts(struct arena *a, struct val *config);
/* Read the eviction fields of a defaulted configuration. Returns NULL, or what is wrong. */
MUST_CHECK const char *thresholds_parse(struct arena *a, const struct val *config,
                                        struct thresholds *out);
/* Like thresholds_parse, for a configuration that is known to be valid. */
struct thresholds thresholds_of(const struct val *config);
int64_t threshold_value(struct threshold_amount amount, int64_t capacity);
/* The hard limit of a signal; 0 without one. */
int64_t thresholds_hard(const struct thresholds *t, enum eviction_signal signal, int64_t capacity);
/* A warning about the first threshold of a disk that is near or met; NULL if there is none. */
const char *thresholds_disk_warning(struct arena *a, const struct thresholds *t,
                                    const struct signal_level levels[N_SIGNALS]);
/* Update the thresholds with one measurement, and set the node's `pressure` conditions. Returns the
 * threshold for which something has to be freed now, or NULL. */
const struct threshold *thresholds_step(struct thresholds *t,
                                        const struct signal_level levels[N_SIGNALS],
                                        uint64_t now_ms, bool pressure[N_PRESSURES]);
/* Whether `x` is evicted before `y`. Pods that use more than their request go first, then those of
 * lower priority, and then those further above their request. */
bool eviction_precedes(struct eviction_candidate x, struct eviction_candidate y);

#endif
