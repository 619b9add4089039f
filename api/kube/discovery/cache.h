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

/* When the cached documents take more memory, the least recently used ones are dropped. */
#define DOCUMENTS_BYTES_MAX ((size_t)64 << 20)
#define DOCUMENT_IDLE_MS 600000u /* a document that is unused for so long is dropped */

/* Builds a document, on a worker thread. `previous` is the cached version of the same name, or
 * NULL. */
typedef struct document *document_builder(const struct served *served,
                                          const struct document *previous, const void *arg);

struct document_order {
    const char *name;
    uint64_t version;  /* a hash of all that the document depends on */
    const char *queue; /* documents of one queue are built one after another */
    document_builder *build;
    const void *arg;
};

/* Takes a snapshot of what the request's loop serves, in the request's arena. Its list of resources
 * is filled in only when a document has to be built, so the caller must not suspend before
 * document_get. */
struct served *served_take(struct kube_request *r);
void served_release(struct served **served);

/* A reference to the document. It suspends if that has to be built. */
struct document *document_get(struct kube_request *r, struct served *served,
                              const struct document_order *order);
/* As document_get, for a reply without compression. A large document's uncompressed text is then
 * cached too, if it fits. */
struct document *document_get_text(struct kube_request *r, struct served *served,
                                   const struct document_order *order);

#endif
