/* cache_table.h - the writing side of the cache.
 *
 * What        One table for each resource, with its objects and the state of its list and watch.
 * Callers     manager.c, and the shells that feed a manager.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_CACHE_TABLE_H
#define CONTROLLERS_FRAME_CACHE_TABLE_H

#include "api/kube/object/val_pool.h"
#include "controllers/frame/cache.h"

/* Builds the list of field paths that val_keep leaves in an object: the given ones, and those that
 * the cache itself needs. */
#define CACHE_KEEP(...)                                                                            \
    STRINGS("metadata.name", "metadata.namespace", "metadata.resourceVersion", __VA_ARGS__)

enum cache_detail { CACHE_NOTHING, CACHE_METADATA, CACHE_OBJECTS };

struct cache_table {
    const struct kube_resource *resource;
    struct kube_cache *cache;
    const char *namespace;     /* the only one that the informer asks for; NULL: all */
    void (*listed)(void *arg); /* optional: called with the cache's `arg` after each list */
    enum cache_detail detail;  /* how much of each object the controllers need */
    bool served;               /* the API server's discovery lists the resource */
    bool loaded;               /* at least one list has been completed */
    bool failing;              /* the last list failed */
    /* The last list failed with 404, because it reached an older server than discovery did. */
    bool not_found;
    int64_t revision;        /* every change up to this resourceVersion is in the table */
    int64_t listed_revision; /* the resourceVersion of the last list */
    uint64_t n_changes;
    /* For the informer; each may be NULL, and is borrowed as long as the table. */
    const char *label_selector, *field_selector;
    const char *const *kept_paths; /* the fields to keep, from CACHE_KEEP; all others are dropped */
    uint64_t n_lists;              /* private */
    struct dict entries;           /* private */
    struct dict buckets;           /* private */
};

struct kube_cache {
    /* Called after each change; `before` is freed afterwards. */
    void (*changed)(void *arg, const struct kube_resource *resource, const struct val *before,
                    const struct val *after);
    void *arg;
    struct dict tables;       /* by "apiVersion/plural/kind/scope"; a table is never removed */
    char *discovery_failures; /* owned; NULL before the first discovery */
    /* Set this before the first object arrives if the cache holds a whole cluster. Objects then
     * share memory, and pods are indexed by label. */
    bool is_cluster_wide;
    struct val_pool pool;                              /* private */
    struct arena *arena;                               /* private */
    struct cache_table *built_in[KUBE_RESOURCE_COUNT]; /* private */
};

void kube_cache_init(struct kube_cache *cache);
/* A cache of one built-in resource. Returns its table. */
struct cache_table *kube_cache_init_one(struct kube_cache *cache,
                                        const struct kube_resource *resource);
void kube_cache_deinit(struct kube_cache *cache);

/* The table for a resource, or for a description of one. A new table copies the description. */
struct cache_table *cache_table_for(struct kube_cache *cache, const struct kube_resource *resource);
/* The table of a built-in resource, or of one that came from this cache. */
struct cache_table *cache_table_of(const struct kube_cache *cache,
                                   const struct kube_resource *resource);

/* To load the result of a LIST, call begin, then put for each item, then end. The end removes the
 * objects that the list did not have. */
void cache_list_begin(struct cache_table *table);
void cache_list_put(struct cache_table *table, const struct val *object);
/* Optional, for a shell that ends a list in pieces: remove the next object that the list lacked.
 * *position starts as SIZE_MAX. Returns false when none is left. */
bool cache_list_sweep(struct cache_table *table, size_t *position);
void cache_list_end(struct cache_table *table, int64_t revision);
/* A watch event. One that the table has already seen changes nothing. Objects are copied. */
void cache_observe(struct cache_table *table, const char *type, const struct val *object);

#endif
