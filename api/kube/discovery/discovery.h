/* discovery.h - the documents in which a server describes its API.
 *
 * What        /api, /apis, their groups and versions, aggregated discovery, and OpenAPI v2 and v3.
 *             A document is built on its first request and then cached (cache.h).
 * Callers     api/kube/serve.
 * Thread      each loop has the component. The cached documents and the APIServices belong to the
 *             primary loop.
 */
#ifndef API_KUBE_DISCOVERY_DISCOVERY_H
#define API_KUBE_DISCOVERY_DISCOVERY_H

#include "api/kube/request/request.h"

/* The priorities of a custom version, unless its APIService has others. */
#define KUBE_CUSTOM_GROUP_PRIORITY 1000
#define KUBE_CUSTOM_VERSION_PRIORITY 100

struct kube_discovery *kube_discovery_create(struct kube_server *server);
void kube_discovery_destroy(struct kube_discovery **discovery);

/* Handles any method on /api, /api/VERSION, /apis, /apis/GROUP and /apis/GROUP/VERSION.
 * `unreadable` is "", or names a CRD or an APIService that cannot be read, so that its resources
 * are unknown. Aggregated discovery lists it as stale, so that the deletion of a namespace waits
 * for those resources. */
struct kube_status *kube_discovery_serve(struct kube_request *r, const char *unreadable);
/* Handles any method on a path below /openapi. */
struct kube_status *kube_openapi_serve(struct kube_request *r);
/* Append the paths of these documents to the list `paths`, for the index at "/". */
void kube_discovery_paths(struct kube_request *r, struct val *paths);

/* Set the APIServices: a map from "GROUP/VERSION" to the group, the version and the priorities of a
 * spec. A version of another server also has "remote", an APIVersionDiscovery, and hides the
 * registry's resources of that version. If the server has an OpenAPI v3 document for it, "remote"
 * has "openapi", a text that changes with that document. If it has a document of version 2, there
 * is an "excerpt" beside "remote", with the "text" from openapi_excerpt and its "hash".
 * The map is copied. */
void kube_discovery_set_services(struct kube_discovery *discovery, const struct val *services);

#endif
