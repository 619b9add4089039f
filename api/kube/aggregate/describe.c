/* describe.c - an aggregated server's APIResourceList in the form of aggregated discovery.
 *
 * Every server has that list, and it holds all that the aggregated form does.
 */
#include "api/kube/aggregate/internal.h"
#include "api/kube/object/json.h"
#include "api/kube/object/normalize.h"
#include "api/kube/request/accept.h"

static void set_kind_and_verbs(struct arena *a, struct val *entry, const struct val *listed)
{
    struct val *kind = val_ensure(a, entry, "responseKind", VAL_MAP);
    val_carry_all(a, kind, listed, STRINGS("group", "version", "kind"));
    val_carry(a, entry, listed, "verbs");
}

/* A subresource may come without its parent, as custom metrics do. The parent then has an empty
 * kind, and clients skip it. */
static struct val *entry_for(struct dict *by_name, struct val *entries, struct slice name,
                             const struct val *listed)
{
    struct arena *a = by_name->arena;
    struct val *entry = dict_get(by_name, name);
    if (entry == NULL) {
        entry = val_push(entries, val_new_map(a));
        val_add(entry, "resource", val_new_slice(a, name));
        val_add(entry, "responseKind", val_new_map(a));
        val_set_str(a, entry, "scope", val_bool(listed, "namespaced") ? "Namespaced" : "Cluster");
        dict_put(by_name, name, entry);
    }
    return entry;
}

static struct val *entries_of(struct arena *a, const struct val *list)
{
    struct val *entries = val_new_list(a);
    struct dict by_name = {.arena = a};
    VAL_EACH (listed, val_at(list, "resources")) {
        const char *name = val_str(listed, "name");
        size_t len = strcspn(name, "/");
        struct val *entry = entry_for(&by_name, entries, slice_of(name, len), listed);
        if (name[len] == '/') {
            entry = val_append_map(a, entry, "subresources");
            val_set_str(a, entry, "subresource", name + len + 1);
        } else {
            val_set_str(a, entry, "singularResource", val_str(listed, "singularName"));
            val_carry(a, entry, listed, "shortNames");
            val_carry(a, entry, listed, "categories");
        }
        set_kind_and_verbs(a, entry, listed);
    }
    return entries;
}

/* Its URL changes with the document. NULL when the server has no document for this version. */
static const char *openapi_url(struct kube_request *r, const struct val *api_service)
{
    struct fetch_result answer = aggregate_get(r, api_service, "/openapi/v3", KUBE_MEDIA_JSON);
    if (answer.err != OK) {
        return NULL;
    }
    const char *part = str_printf(r->arena, "apis/%s/%s", val_str(api_service, "spec.group"),
                                  val_str(api_service, "spec.version"));
    const struct val *index = kube_json_parse(r->arena, answer.body, NULL);
    return val_get_str(val_get(val_at(index, "paths"), part), "serverRelativeURL");
}

struct val *aggregate_describe(struct kube_request *r, const struct val *api_service,
                               struct slice resource_list)
{
    struct arena *a = r->arena;
    struct val *list = kube_json_parse(a, resource_list, NULL);
    if (!val_is(list, VAL_MAP) ||
        kube_normalize(a, list, KUBE_TYPE(meta_v1_APIResourceList), NULL) != NULL) {
        return NULL;
    }
    struct val *version = val_new_map(a);
    val_add(version, "resources", entries_of(a, list));
    const char *url = openapi_url(r, api_service);
    if (url != NULL) {
        val_set_str(a, version, "openapi", url);
    }
    return version;
}
