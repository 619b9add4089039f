/* cache.c - the life of the discovery component and of its documents. */
#include "api/kube/discovery/cache.h"

#include <stdlib.h>

#include "api/kube/schema/resource.h"
#include "base/mem.h"

static void free_document(void *document)
{
    bytes_deinit(document);
    free(document);
}

struct bytes *kube_discovery_document(struct kube_discovery *discovery, const char *name)
{
    if (discovery->generation != kube_registry_generation(discovery->registry)) {
        discovery->generation = kube_registry_generation(discovery->registry);
        dict_clear(&discovery->documents, free_document);
    }
    return dict_ensure(&discovery->documents, slice_str(name), sizeof(struct bytes));
}

struct kube_discovery *kube_discovery_create(struct kube_server *server)
{
    struct kube_discovery *discovery = xcalloc(1, sizeof(*discovery));
    discovery->registry = server->registry;
    return discovery;
}

void kube_discovery_destroy(struct kube_discovery **discovery)
{
    if (*discovery != NULL) {
        dict_clear(&(*discovery)->documents, free_document);
        free((*discovery)->remote);
        free(*discovery);
        *discovery = NULL;
    }
}

void kube_discovery_set_remote(struct kube_discovery *discovery, const struct val *versions)
{
    if (!val_equivalent(discovery->remote, versions)) {
        free(discovery->remote);
        discovery->remote = val_freeze(versions);
        dict_clear(&discovery->documents, free_document);
    }
}
