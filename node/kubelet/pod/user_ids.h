/* user_ids.h - the IDs of a pod's user namespace.
 *
 * What        A pod with hostUsers: false has a range of the host's IDs, for users and groups alike.
 *             The range is kept in upstream's file ROOT/pods/UID/userns.
 * Callers     node/kubelet/run.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_POD_USER_IDS_H
#define NODE_KUBELET_POD_USER_IDS_H

#include "api/kube/object/val.h"

#define ID_RANGE_UNIT 65536

struct id_range {
    int64_t first, n; /* n is 0: there is no range */
};

/* Set *pool to the host IDs that pods may get. That is the range of the user kubelet in the texts
 * of /etc/subuid and /etc/subgid, or else all IDs but the first `per_pod`. Returns NULL, or why
 * that range is unusable. */
MUST_CHECK const char *id_pool_of(struct arena *a, const char *subuid, const char *subgid,
                                  int64_t per_pod, struct id_range *pool);
/* A range of the pool that overlaps none in `used`. The search begins at a place that the pod's UID
 * gives, so a pod rarely has the IDs of an earlier one, or of one on another node. */
struct id_range id_range_choose(struct id_range pool, int64_t per_pod, const struct id_range *used,
                                size_t n_used, const char *pod_uid);

struct id_range id_range_decode(struct arena *a, struct slice text);
const char *id_range_encode(struct arena *a, struct id_range range);
/* Add the range as ID mappings to the user namespace and the mounts in CRI's PodSandboxConfig or
 * ContainerConfig. */
void id_range_apply(struct arena *a, struct id_range range, struct val *config);

#endif
