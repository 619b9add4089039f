/* settings.h - what the flags of the programs tell the controllers.
 *
 * What        Plain values. A file is given by its content, because controllers read none.
 * Callers     tools/pintle-kube fills it; controllers read it.
 * Thread      immutable.
 */
#ifndef CONTROLLERS_FRAME_SETTINGS_H
#define CONTROLLERS_FRAME_SETTINGS_H

#include "api/kube/object/val.h"
#include "base/ip.h"

struct node_settings {
    int64_t period_us; /* the time between two checks of the zones' health */
    /* How long a node, and a newly registered node, may send no heartbeat before it counts as
     * unreachable. */
    int64_t grace_us, startup_grace_us;
    double eviction_rate, secondary_eviction_rate; /* nodes a second, in each zone */
    double unhealthy_zone_share;
    int64_t large_zone_nodes;

    /* One range for each IP family. Without pod ranges the nodes get none. */
    struct cidr pod_ranges[2], service_ranges[2];
    size_t n_pod_ranges, n_service_ranges;
    unsigned node_prefix_bits[2]; /* the prefix length of a node's part of each pod range */
};

enum signer {
    SIGNER_API_CLIENT,
    SIGNER_KUBELET_CLIENT,
    SIGNER_KUBELET_SERVING,
    SIGNER_LEGACY,
    N_SIGNERS
};

struct signer_files {
    struct slice certificate, key;
};

/* Certificates and keys are PEM text. An empty key turns off what needs it. */
struct access_settings {
    struct slice root_ca, token_key;
    struct signer_files signers[N_SIGNERS];
    int64_t certificate_life_us;
    /* A generated service account token is disabled after it has been unused for this long, and
     * deleted after the same time again. */
    int64_t unused_token_us;
};

struct autoscaler_settings {
    int64_t period_us;
    /* The stabilization window for scaling down: a higher proposal prevents a smaller size for this
     * long. */
    int64_t down_window_us;
    /* For this long after a pod's start, its CPU usage counts only once the pod is ready. */
    int64_t warm_up_us;
    /* A pod that became unready within this time of its start counts as never having been ready. */
    int64_t readiness_delay_us;
    double tolerance;
};

struct controller_settings {
    const char *instance; /* this host's name, for events */
    /* The rate limit for each controller's requests, and for all Events together. 0 is no limit. */
    double requests_per_s;
    int64_t requests_burst;         /* at least 1 if requests_per_s is set */
    struct metrics *metrics;        /* may be NULL; no decision depends on it */
    const struct kube_gates *gates; /* see api/kube/schema/gates.h; may be NULL */
    struct node_settings nodes;
    struct access_settings access;
    struct autoscaler_settings autoscaler;
    size_t slice_endpoints_max, mirrored_endpoints_max; /* at least 1 */
    bool never_provisions, never_forces_detach;
    const struct scheduler_config *scheduler; /* NULL: the default profile */
    int64_t ended_pods_max; /* terminated pods that are kept; 0 or less: no limit */
    bool keeps_garbage;     /* the garbage collector is off */
};

#endif
