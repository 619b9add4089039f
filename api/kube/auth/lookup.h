/* lookup.h - the stored objects on which access decisions depend.
 *
 * What        Reads of single objects whose names a client has chosen, and waits for the in-memory
 *             views of resources to load.
 * Callers     api/kube/auth and api/kube/admit.
 * Thread      the server's loop. All functions may suspend the request's task.
 */
#ifndef API_KUBE_AUTH_LOOKUP_H
#define API_KUBE_AUTH_LOOKUP_H

#include "api/kube/request/request.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/shared_view.h"

/* Read an object from the store into the request's arena, without its managed fields.
 * Fails with 404 when it is absent. */
struct kube_status *kube_lookup(struct kube_request *r, const struct kube_resource *resource,
                                const char *namespace, const char *name, struct val **out);
/* The same, but only with `paths` and the object's identity (api/kube/storage/part.h). */
struct kube_status *kube_lookup_part(struct kube_request *r, const struct kube_resource *resource,
                                     const char *namespace, const char *name,
                                     const char *const *paths, struct val **out);
/* Wait for the first load of a view. Fails with 503 when the store does not answer. */
struct kube_status *kube_await_view(struct kube_request *r, struct kube_view *view);
struct kube_status *kube_await_shared(struct kube_request *r, struct shared_views *views);

#endif
