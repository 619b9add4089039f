/* shims.h - how containerd's configuration asks the kubelet to let pods share shims.
 *
 * What        A handler lists both names in its pod_annotations. With only the first, the pods'
 *             own annotations go on choosing their shims.
 * Callers     run/shims.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_CRI_SHIMS_H
#define NODE_KUBELET_CRI_SHIMS_H

#include "api/kube/object/val.h"

#define CRI_SHIM_GROUP "io.containerd.runc.v2.group"
#define CRI_SHARED_SHIMS "pintle.invalid/shared-shims"

/* Whether containerd's configuration lets the pods of this runtime handler share shims. `reply` is
 * the answer to a verbose Status call, and may be NULL. The handler "" is the default one. */
bool cri_shares_shims(struct arena *a, const struct val *reply, const char *handler);

#endif
