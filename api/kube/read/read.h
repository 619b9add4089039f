/* read.h - the verbs get, list and watch.
 *
 * What        Handlers for every stored resource, and for componentstatuses.
 * Callers     api/kube/serve; api/kube/write selects the objects of deletecollection here.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_READ_READ_H
#define API_KUBE_READ_READ_H

#include "api/kube/request/request.h"
#include "api/kube/storage/storage.h"

struct kube_read *kube_read_create(struct kube_server *server);
/* Shutdown: end every watch cleanly, now and from now on. */
void kube_read_stop(struct kube_read *read);
void kube_read_destroy(struct kube_read **read);
/* End the watches of custom resources that have left the registry. */
void kube_read_end_retired(struct kube_read *read);

/* Handles the verb get, also for subresources that show the whole object, such as status. */
struct kube_status *kube_get(struct kube_request *r);
/* Handles the verbs list and watch, also under the old /watch/ paths. A watch keeps its request
 * alive after this returns. */
struct kube_status *kube_list(struct kube_request *r);

/* Visit the objects that a list with the request's parameters would return. `visit` is called as
 * in storage_scan, so it may suspend. *revision is that of the list. */
struct kube_status *kube_list_each(struct kube_request *r,
                                   bool (*visit)(void *arg, struct arena *scratch,
                                                 const struct storage_item *item),
                                   void *arg, int64_t *revision);

/* Describes a resource that is not stored, such as PodMetrics. Each of its objects is computed from
 * one object of `source`. */
struct kube_derivation {
    const struct kube_resource *source;
    /* `survey` sees the JSON of each selected source. Then `prepare` is called, and may suspend. */
    void (*survey)(void *arg, struct arena *scratch, struct slice json);
    void (*prepare)(void *arg);
    /* Returns the JSON of the object that is derived from one source object, in the form of
     * storage_encode. The result is empty if none is derived. */
    struct slice (*derive)(void *arg, struct arena *scratch, struct slice json);
    void *arg;
};

/* Handles get and list for a derived resource. Selectors apply to the source objects. Lists are not
 * paginated. */
struct kube_status *kube_read_derived(struct kube_request *r, const struct kube_derivation *d);

#endif
