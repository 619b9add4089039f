/* custom.h - custom resources.
 *
 * What        Follows the CustomResourceDefinitions in the store and keeps their resources in the
 *             registry. In the background it accepts their names, and deletes the objects of a
 *             definition that is being deleted.
 * Callers     api/kube/serve.
 * Thread      the server's loop.
 * Invariants  A change to a definition through this server is in effect when its write returns.
 */
#ifndef API_KUBE_CUSTOM_CUSTOM_H
#define API_KUBE_CUSTOM_CUSTOM_H

#include "api/kube/request/server.h"

struct kube_definitions; /* opaque */

/* Also sets server->custom_hooks. */
struct kube_definitions *kube_definitions_create(struct kube_server *server);
void kube_definitions_destroy(struct kube_definitions **definitions);

#endif
