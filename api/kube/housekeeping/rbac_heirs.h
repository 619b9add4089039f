/* rbac_heirs.h - default roles and bindings that were split off from older ones.
 *
 * What        Such an object starts as a copy of the older one, if that exists. So an upgrade keeps
 *             the rights that an administrator has added, and restores none that were taken away.
 * Callers     bootstrap.c, before it ensures the defaults.
 * Thread      the server's loop, in a task.
 */
#ifndef API_KUBE_HOUSEKEEPING_RBAC_HEIRS_H
#define API_KUBE_HOUSEKEEPING_RBAC_HEIRS_H

#include "api/kube/request/request.h"
#include "api/kube/schema/resource.h"

/* Creates the missing split-off objects of `resource`, which is a kind of role or binding, as
 * copies of the older ones. */
struct kube_status *housekeeping_rbac_heirs(struct kube_request *r,
                                            const struct kube_resource *resource);

#endif
