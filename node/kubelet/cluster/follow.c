/* follow.c - one informer and a cache of one table. */
#include "node/kubelet/cluster/follow.h"

#include <stdlib.h>

#include "base/mem.h"
#include "controllers/client/informer.h"

struct follower {
    struct follower_config config;
    struct kube_cache cache;
    struct informer *informer; /* owned */
};

static void on_change(void *arg, const struct kube_resource *resource, const struct val *before,
                      const struct val *after)
{
    (void)resource;
    const struct follower *f = arg;
    if (f->config.changed != NULL) {
        f->config.changed(f->config.arg, before, after);
    }
}

static void on_listed(void *arg)
{
    const struct follower *f = arg;
    if (f->config.listed != NULL) {
        f->config.listed(f->config.arg);
    }
}

static void prepare_nothing(void *arg)
{
    (void)arg;
}

struct follower *follower_start(struct kube_client *client, const struct follower_config *config)
{
    struct follower *f = xalloc(sizeof(*f));
    f->config = *config;
    struct cache_table *table = kube_cache_init_one(&f->cache, config->resource);
    f->cache.changed = on_change;
    f->cache.arg = f;
    table->detail = CACHE_OBJECTS;
    table->kept_paths = config->kept_paths;
    table->listed = on_listed;
    table->namespace =
        config->namespace != NULL ? str_copy(f->cache.arena, config->namespace) : NULL;
    table->field_selector =
        config->fields != NULL ? str_copy(f->cache.arena, config->fields) : NULL;
    table->label_selector =
        config->labels != NULL ? str_copy(f->cache.arena, config->labels) : NULL;
    f->informer = informer_start(client, table, prepare_nothing, NULL);
    return f;
}

void follower_stop(struct follower **follower)
{
    if (*follower != NULL) {
        informer_stop(&(*follower)->informer);
        kube_cache_deinit(&(*follower)->cache);
        free(*follower);
        *follower = NULL;
    }
}

int64_t follower_revision(const struct follower *f)
{
    return cache_table_of(&f->cache, f->config.resource)->revision;
}

bool follower_is_loaded(const struct follower *f)
{
    return f != NULL && cached_is_loaded(&f->cache, f->config.resource);
}

const struct val *follower_get(const struct follower *f, const char *namespace, const char *name)
{
    return f != NULL ? cached_get(&f->cache, f->config.resource, namespace, name) : NULL;
}

struct objects follower_list(const struct follower *f, struct arena *a, const char *namespace)
{
    return f != NULL ? cached_list(&f->cache, a, f->config.resource, namespace)
                     : (struct objects){0};
}
