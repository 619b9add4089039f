/* model.c - the model's objects, their history and their URLs. */
#include "tests/controllers/model.h"

#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/selector.h"
#include "base/mem.h"
#include "base/url_escape.h"

#define KEY_BYTES 512u

void model_deinit(struct model *m)
{
    for (struct model_table *t = m->tables; t < m->tables + KUBE_RESOURCE_COUNT; t++) {
        for (size_t i = 0; i < t->n_events; i++) {
            free(t->history[i].object);
        }
        free(t->history);
        dict_deinit(&t->objects);
    }
}

const struct val *model_get(const struct model *m, const struct kube_resource *resource,
                            const char *namespace, const char *name)
{
    char key[KEY_BYTES];
    ASSERT(strlen(namespace) + strlen(name) + sizeof("/") <= sizeof(key));
    stpcpy(resource->namespaced ? stpcpy(stpcpy(key, namespace), "/") : key, name);
    return dict_get(&m->tables[resource->id].objects, slice_str(key));
}

struct objects model_list(const struct model *m, struct arena *a,
                          const struct kube_resource *resource, const char *namespace,
                          const char *labels)
{
    struct selector selector = {0};
    ASSERT(labels[0] == '\0' || selector_parse_labels(a, labels, &selector) == NULL);
    const struct dict *all = &m->tables[resource->id].objects;
    struct objects found = {.items = xarena_calloc(a, all->n + 1, sizeof(*found.items))};
    DICT_EACH (entry, all) {
        if ((namespace[0] == '\0' || str_eq(meta_namespace(entry->value), namespace)) &&
            (labels[0] == '\0' || selector_matches(&selector, meta_labels(entry->value)))) {
            found.items[found.n++] = entry->value;
        }
    }
    return found;
}

static const struct val *commit(struct model *m, struct arena *a,
                                const struct kube_resource *resource, struct val *object,
                                bool stays)
{
    struct model_table *t = &m->tables[resource->id];
    val_set_str(a, object, "metadata.resourceVersion", str_printf(a, "%" PRId64, ++m->revision));
    struct val *frozen = val_freeze(object);
    struct slice key = slice_str(meta_key(m->arena, frozen));
    const struct val *before =
        stays ? dict_put(&t->objects, key, frozen) : dict_remove(&t->objects, key);
    if ((t->n_events & (t->n_events - 1)) == 0) {
        t->history = xrealloc(t->history, (2 * t->n_events + 1) * sizeof(*t->history));
    }
    const char *type = before != NULL ? "MODIFIED" : "ADDED";
    t->history[t->n_events++] = (struct model_event){stays ? type : "DELETED", frozen};
    if (m->changed != NULL) {
        m->changed(m->arg, resource, before, stays ? frozen : NULL);
    }
    return frozen;
}

const struct val *model_store(struct model *m, struct arena *a,
                              const struct kube_resource *resource, struct val *object)
{
    return commit(m, a, resource, object, true);
}

const struct val *model_remove(struct model *m, struct arena *a,
                               const struct kube_resource *resource, struct val *object)
{
    return commit(m, a, resource, object, false);
}

static const char *next_segment(const char ***segments)
{
    return **segments != NULL ? *(*segments)++ : "";
}

void model_route(struct call *c, const char *url)
{
    const char **halves = str_split(c->arena, url, '?');
    const char **rest = str_split(c->arena, halves[0] + 1, '/');
    const char *group = str_eq(next_segment(&rest), "apis") ? next_segment(&rest) : "";
    const char *version = next_segment(&rest);
    const char *plural = next_segment(&rest);
    c->name = next_segment(&rest);
    c->subresource = next_segment(&rest);
    c->namespace = c->labels = "";
    if (str_eq(plural, "namespaces") &&
        !str_in(c->subresource, STRINGS("", "status", "finalize"))) {
        c->namespace = c->name;
        plural = c->subresource;
        c->name = next_segment(&rest);
        c->subresource = next_segment(&rest);
    }
    c->resource = NULL;
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT && c->resource == NULL; i++) {
        const struct kube_resource *r = &kube_resources[i];
        if (str_eq(r->plural, plural) && str_eq(r->group, group) && str_eq(r->version, version)) {
            c->resource = r;
        }
    }
    struct url_param parameter;
    while (halves[1] != NULL && url_query_next(c->arena, &halves[1], &parameter)) {
        if (slice_eq(parameter.key, slice_str("labelSelector"))) {
            c->labels = str_of_slice(c->arena, parameter.value);
        }
    }
}
