/* containerd.h - what each version of containerd can do.
 *
 * What        The only place that compares its versions. docs/reference/kubernetes/runtime.md
 *             shows this table, with the features that need no such comparison.
 * Callers     run/runtime_care.c, and cluster.
 * Thread      any.
 */
#ifndef NODE_KUBELET_CRI_CONTAINERD_H
#define NODE_KUBELET_CRI_CONTAINERD_H

#include <stdbool.h>

enum containerd_trait {
    CONTAINERD_ENDS_STALLED_PULLS,
    CONTAINERD_SYNCS_LAYERS, /* it syncs unpacked layers to disk, for imports as well as pulls */
    CONTAINERD_TAKES_BIN_DIRS,
    CONTAINERD_MOUNTS_IMAGES,
    CONTAINERD_MOUNTS_IMAGE_SUB_PATHS,
    CONTAINERD_SHARES_SHIMS,
    /* Its release series is later than that of the containerd which Pintle ships. */
    CONTAINERD_IS_UNTESTED,
    /* The removal of the setting registry.configs, which holds credentials, is announced for this
     * version. */
    CONTAINERD_MAY_IGNORE_CREDENTIALS,
};

/* The first version with the trait, such as "2.1". */
const char *containerd_since(enum containerd_trait trait);
/* `version` is CRI's runtime_version, or the output of `containerd --version`. A text without a
 * version has no trait. */
bool containerd_has(const char *version, enum containerd_trait trait);

#endif
