/* custom.h - custom resources.
 *
 * What        Follows the CustomResourceDefinitions in the store and keeps their resources in the
 *             registry. In the background it accepts their names, and deletes the objects of a
 *             definition that is being deleted.
 * Callers     api/kube/serve.
 * Thread      each loop has the component. Only the primary loop watches the definitions and does
 *             the background work.
 * Invariants  A change to a definition through this server is in effect for later requests.
 */
#ifndef API_KUBE_CUSTOM_CUSTOM_H
#define API_KUBE_CUSTOM_CUSTOM_H

#include "api/kube/request/request.h"

struct kube_definitions; /* opaque */

/* Also sets server->custom_hooks. */
struct kube_definitions *kube_definitions_create(struct kube_server *server);
void kube_definitions_destroy(struct kube_definitions **definitions);
/* Bring the loop's registry up to date, before a request for a path below /api, /apis or
 * /openapi uses it.
 * It may suspend. Fails with 503 when the definitions lag behind the server's own writes. */
struct kube_status *kube_definitions_await(struct kube_request *r);
/* Fails with 500 if the definition of the request's resource is stored in an unknown version. */
struct kube_status *kube_definitions_require(struct kube_request *r);
/* Fails with 500 if any definition is stored in an unknown version. The failure's details name
 * it. */
struct kube_status *kube_definitions_require_all(struct kube_request *r);

#endif
