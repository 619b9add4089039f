/* cache.h - the documents that all loops and clients share.
 *
 * What        The newest version of each document that was asked for, by name. A missing one is
 *             built on a worker thread, once for all who wait.
 *             See api/kube/README.md, "OpenAPI documents".
 * Callers     discovery.c, openapi.c.
 * Thread      any loop, in a request's task.
 */
#ifndef API_KUBE_DISCOVERY_CACHE_H
#define API_KUBE_DISCOVERY_CACHE_H

#include "api/kube/discovery/discovery.h"
#include "api/kube/discovery/document.h"

#define DOCUMENTS_BYTES_MAX ((size_t)64 << 20) /* over: the least recently used ones are dropped */
#define DOCUMENT_IDLE_MS 600000u               /* then it is dropped */

/* Runs on a worker thread. `previous` is the cached version of the same name, or NULL. */
typedef struct document *document_builder(const struct served *served,
                                          const struct document *previous, const void *arg);

struct document_order {
    const char *name;
    uint64_t version;  /* a hash of all that the document depends on */
    const char *queue; /* documents of one queue are built one after another */
    document_builder *build;
    const void *arg;
};

/* What the request's loop serves now. The result is in the request's arena. It lacks the resources
 * until a build needs them, so the caller must not suspend before document_get. */
struct served *served_take(struct kube_request *r);
void served_release(struct served **served);

/* A reference to the document. It suspends if that has to be built. */
struct document *document_get(struct kube_request *r, struct served *served,
                              const struct document_order *order);
/* The same for a reply without compression. A large document's text is cached too, if it fits. */
struct document *document_get_text(struct kube_request *r, struct served *served,
                                   const struct document_order *order);

#endif
