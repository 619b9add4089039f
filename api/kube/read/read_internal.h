/* read_internal.h - what the files of api/kube/read share.
 *
 * What        The options of lists and watches, and the walk over the objects that they select.
 * Callers     api/kube/read.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_READ_READ_INTERNAL_H
#define API_KUBE_READ_READ_INTERNAL_H

#include "api/kube/read/filter.h"
#include "api/kube/read/read.h"
#include "api/kube/request/render.h"
#include "api/kube/request/reply.h"
#include "api/kube/storage/encoding_cache.h"

/* A list or watch produces nothing more while so many bytes wait for its client. */
#define READ_QUEUE_BYTES ((size_t)256 << 10)

/* --- options.c --- */

struct list_options {
    struct filter filter;
    const char *version;        /* resourceVersion as it was sent; "" when absent */
    int64_t revision;           /* `version` as a number; 0: any revision will do */
    const char *match;          /* resourceVersionMatch; "" when absent */
    const char *continue_token; /* "" when absent */
    int64_t limit;              /* the page size that the client asks for; 0: no limit */
    int64_t timeout_s;          /* timeoutSeconds; 0: none */
    bool watch;
    bool bookmarks;
    bool initial_events;
    const struct kube_derivation *derivation; /* NULL: the resource is stored */
};

struct kube_status *list_options_parse(struct kube_request *r, bool watch,
                                       struct list_options *out);
/* The request's resourceVersion; 0 when absent. */
struct kube_status *read_parse_revision(struct kube_request *r, int64_t *out);

/* --- selection.c --- */

struct selection {
    const struct filter *filter;
    int64_t limit;            /* the most matching objects to return; 0: no limit */
    bool continued;           /* the request has a continue token */
    struct storage_scan scan; /* its `visit` is called for each matching object */
    /* If this is set, scan.visit gets the objects that are derived from the matches instead. */
    const struct kube_derivation *derivation;
};

/* Wait a moment for the store to reach `revision`. Fails with 504. */
struct kube_status *read_await_revision(struct kube_request *r,
                                        const struct kube_resource *resource, int64_t revision);
/* Works out from `options` which keys a list reads, and at which revision. The caller then sets
 * scan.visit and scan.arg. */
struct kube_status *selection_init(struct selection *selection, struct kube_request *r,
                                   const struct list_options *options);
/* Lets the scan deliver outlines, which are abridged objects (storage/row.h), if they have all that
 * `render` shows. */
void selection_allow_outlines(struct selection *selection, const struct render *render);
struct kube_status *selection_run(const struct selection *selection, struct kube_request *r,
                                  struct list_metadata *out);

/* --- list.c, watch.c, components.c --- */

struct kube_status *read_list(struct kube_request *r, const struct list_options *options,
                              const struct render *render);
struct kube_status *read_watch(struct kube_request *r, const struct list_options *options,
                               const struct render *render);
struct encoding_cache *read_encoding_cache(struct kube_read *read);
bool read_has_memory_limit(const struct kube_read *read);
struct kube_status *read_component(struct kube_request *r);
struct kube_status *read_components(struct kube_request *r, const struct filter *filter);

#endif
