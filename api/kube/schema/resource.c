/* resource.c - the registry: two sorted arrays of the same resources.
 *
 * One is in discovery order. The other is sorted by plural and group, for the binary search that
 * every request makes.
 */
#include "api/kube/schema/resource.h"

#include <stdlib.h>

#include "base/mem.h"

struct kube_registry {
    const struct kube_resource **listed;  /* owned; holds the references */
    const struct kube_resource **by_path; /* owned */
    size_t n;
    uint64_t generation;
};

enum stability { STABILITY_UNKNOWN, STABILITY_ALPHA, STABILITY_BETA, STABILITY_STABLE };

struct version {
    enum stability stability;
    unsigned long major, minor;
};

const char *const kube_verb_names[] = {
    "create", "delete", "deletecollection", "get", "list", "patch", "update", "watch", NULL};

unsigned kube_verb_of(const char *name)
{
    for (unsigned i = 0; kube_verb_names[i] != NULL; i++) {
        if (strcmp(kube_verb_names[i], name) == 0) {
            return 1u << i;
        }
    }
    return 0;
}

const struct kube_subresource *kube_subresource_find(const struct kube_resource *resource,
                                                     const char *name)
{
    for (size_t i = 0; i < resource->n_subresources; i++) {
        if (strcmp(resource->subresources[i].name, name) == 0) {
            return &resource->subresources[i];
        }
    }
    return NULL;
}

const struct kube_resource *kube_resource_ref(const struct kube_resource *resource)
{
    if (resource != NULL && resource->custom != NULL) {
        resource->custom->refs++;
    }
    return resource;
}

void kube_resource_unref(const struct kube_resource **resource)
{
    struct kube_custom *custom = *resource == NULL ? NULL : (*resource)->custom;
    *resource = NULL;
    if (custom != NULL && --custom->refs == 0) {
        custom->destroy(custom);
    }
}

/* Take `word` and the number behind it off the front of *text. */
static bool take_numbered(const char **text, const char *word, unsigned long *number)
{
    size_t len = strlen(word);
    if (strncmp(*text, word, len) != 0 || (*text)[len] < '0' || (*text)[len] > '9') {
        return false;
    }
    char *end = NULL;
    *number = strtoul(*text + len, &end, 10);
    *text = end;
    return true;
}

static struct version parse_version(const char *text)
{
    struct version v = {0};
    if (take_numbered(&text, "v", &v.major)) {
        v.stability = take_numbered(&text, "alpha", &v.minor)  ? STABILITY_ALPHA
                      : take_numbered(&text, "beta", &v.minor) ? STABILITY_BETA
                                                               : STABILITY_STABLE;
    }
    return *text == '\0' ? v : (struct version){0};
}

int kube_version_compare(const char *x, const char *y)
{
    struct version a = parse_version(x);
    struct version b = parse_version(y);
    if (a.stability != b.stability) {
        return a.stability > b.stability ? -1 : 1;
    }
    if (a.major != b.major) {
        return a.major > b.major ? -1 : 1;
    }
    if (a.minor != b.minor) {
        return a.minor > b.minor ? -1 : 1;
    }
    return strcmp(x, y);
}

/* Built-in groups have the order of resources.txt; all others come behind them. */
static int group_rank(const char *group)
{
    int rank = 0;
    while (rank < KUBE_RESOURCE_COUNT && strcmp(kube_resources[rank].group, group) != 0) {
        rank++;
    }
    return rank;
}

static int discovery_order(const struct kube_resource *x, const struct kube_resource *y)
{
    int order = strcmp(x->group, y->group);
    if (order != 0) {
        int rank = group_rank(x->group) - group_rank(y->group);
        return rank != 0 ? rank : order;
    }
    order = kube_version_compare(x->version, y->version);
    return order != 0 ? order : strcmp(x->plural, y->plural);
}

/* A NULL version in `y` equals every version. */
static int path_order(const struct kube_resource *x, const struct kube_resource *y)
{
    int order = strcmp(x->plural, y->plural);
    if (order == 0) {
        order = strcmp(x->group, y->group);
    }
    if (order != 0 || y->version == NULL || strcmp(x->version, y->version) == 0) {
        return order;
    }
    return kube_version_compare(x->version, y->version);
}

typedef int order_fn(const struct kube_resource *x, const struct kube_resource *y);

static size_t lower_bound(const struct kube_resource *const *array, size_t n,
                          const struct kube_resource *wanted, order_fn *order)
{
    size_t low = 0;
    while (low < n) {
        size_t middle = low + (n - low) / 2;
        if (order(array[middle], wanted) < 0) {
            low = middle + 1;
        } else {
            n = middle;
        }
    }
    return low;
}

static void insert(const struct kube_resource ***array, size_t n,
                   const struct kube_resource *resource, order_fn *order)
{
    size_t at = lower_bound(*array, n, resource, order);
    *array = xrealloc(*array, (n + 1) * sizeof(void *));
    memmove(*array + at + 1, *array + at, (n - at) * sizeof(void *));
    (*array)[at] = resource;
}

static void erase(const struct kube_resource **array, size_t n,
                  const struct kube_resource *resource, order_fn *order)
{
    size_t at = lower_bound(array, n, resource, order);
    memmove(array + at, array + at + 1, (n - at - 1) * sizeof(void *));
}

struct kube_registry *kube_registry_create(void)
{
    struct kube_registry *registry = xcalloc(1, sizeof(*registry));
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        kube_registry_add(registry, &kube_resources[i]);
    }
    return registry;
}

void kube_registry_destroy(struct kube_registry **registry)
{
    struct kube_registry *r = *registry;
    if (r == NULL) {
        return;
    }
    for (size_t i = 0; i < r->n; i++) {
        kube_resource_unref(&r->listed[i]);
    }
    free(r->listed);
    free(r->by_path);
    free(r);
    *registry = NULL;
}

const struct kube_resource *kube_registry_find(const struct kube_registry *registry,
                                               const char *group, const char *version,
                                               const char *plural)
{
    struct kube_resource wanted = {.group = group, .version = version, .plural = plural};
    size_t at = lower_bound(registry->by_path, registry->n, &wanted, path_order);
    bool found = at < registry->n && path_order(registry->by_path[at], &wanted) == 0;
    return found ? registry->by_path[at] : NULL;
}

static bool belongs_to(const struct kube_resource *resource, const char *group, const char *version)
{
    return strcmp(resource->group, group) == 0 &&
           (version == NULL || strcmp(resource->version, version) == 0);
}

const struct kube_resource *kube_registry_find_kind(const struct kube_registry *registry,
                                                    const char *group, const char *version,
                                                    const char *kind)
{
    for (size_t i = 0; i < registry->n; i++) {
        const struct kube_resource *resource = registry->listed[i];
        if (strcmp(resource->kind, kind) == 0 && belongs_to(resource, group, version)) {
            return resource;
        }
    }
    return NULL;
}

bool kube_registry_serves(const struct kube_registry *registry, const char *group,
                          const char *version)
{
    for (size_t i = 0; i < registry->n; i++) {
        if (belongs_to(registry->listed[i], group, version)) {
            return true;
        }
    }
    return false;
}

size_t kube_registry_count(const struct kube_registry *registry)
{
    return registry->n;
}

const struct kube_resource *kube_registry_at(const struct kube_registry *registry, size_t index)
{
    return registry->listed[index];
}

bool kube_registry_add(struct kube_registry *registry, const struct kube_resource *resource)
{
    if (kube_registry_find(registry, resource->group, resource->version, resource->plural) !=
        NULL) {
        return false;
    }
    insert(&registry->by_path, registry->n, resource, path_order);
    insert(&registry->listed, registry->n, kube_resource_ref(resource), discovery_order);
    registry->n++;
    registry->generation++;
    return true;
}

void kube_registry_remove(struct kube_registry *registry, const struct kube_resource *resource)
{
    if (kube_registry_find(registry, resource->group, resource->version, resource->plural) !=
        resource) {
        return;
    }
    erase(registry->listed, registry->n, resource, discovery_order);
    erase(registry->by_path, registry->n, resource, path_order);
    registry->n--;
    registry->generation++;
    kube_resource_unref(&resource);
}

uint64_t kube_registry_generation(const struct kube_registry *registry)
{
    return registry->generation;
}
