/* cache.c - the life of the discovery component and of its documents. */
#include "api/kube/discovery/cache.h"

#include <stdlib.h>

#include "api/kube/schema/resource.h"
#include "base/mem.h"

struct document {
    struct bytes content;
    char name[];
};

static void drop_documents(struct kube_discovery *discovery)
{
    DICT_EACH (entry, &discovery->documents) {
        struct document *document = entry->value;
        bytes_deinit(&document->content);
        free(document);
    }
    dict_deinit(&discovery->documents);
    discovery->documents = (struct dict){0};
}

struct bytes *kube_discovery_document(struct kube_discovery *discovery, const char *name)
{
    if (discovery->generation != kube_registry_generation(discovery->registry)) {
        discovery->generation = kube_registry_generation(discovery->registry);
        drop_documents(discovery);
    }
    struct document *document = dict_get(&discovery->documents, slice_str(name));
    if (document == NULL) {
        size_t size = strlen(name) + 1;
        document = xcalloc(1, sizeof(*document) + size);
        memcpy(document->name, name, size);
        dict_put(&discovery->documents, slice_str(document->name), document);
    }
    return &document->content;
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
        drop_documents(*discovery);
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
        drop_documents(discovery);
    }
}
