/* cache.h - the encoded documents of discovery and OpenAPI.
 *
 * What        Bytes by name. All of them are dropped when the set of served resources changes.
 * Callers     discovery.c, openapi.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_DISCOVERY_CACHE_H
#define API_KUBE_DISCOVERY_CACHE_H

#include "api/kube/discovery/discovery.h"
#include "base/dict.h"

struct kube_discovery {
    const struct kube_registry *registry;
    struct val *remote;  /* owned; see kube_discovery_set_remote */
    uint64_t generation; /* of the registry, when the documents were made */
    struct dict documents;
};

/* The document `name`. It is empty when the caller has yet to fill it. */
struct bytes *kube_discovery_document(struct kube_discovery *discovery, const char *name);

#endif
