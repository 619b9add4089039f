/* served.c - from discovery documents to descriptions of resources. */
#include "controllers/client/served.h"

#include "api/kube/object/meta.h"
#include "base/dict.h"

static void add_version(struct arena *a, const char *group, const struct val *version,
                        struct dict *found, struct bytes *failures)
{
    const char *name = val_str(version, "version");
    const char *api_version = group[0] != '\0' ? str_printf(a, "%s/%s", group, name) : name;
    if (val_str_is(version, "freshness", "Stale")) {
        bytes_printf(failures, "%s%s", failures->len > 0 ? "," : "", api_version);
    }
    VAL_EACH (item, val_get(version, "resources")) {
        struct kube_resource *resource = xarena_alloc(a, sizeof(*resource));
        *resource = (struct kube_resource){
            .id = KUBE_RESOURCE_COUNT,
            .group = group,
            .version = name,
            .api_version = api_version,
            .plural = val_str(item, "resource"),
            .kind = val_str(item, "responseKind.kind"),
            .namespaced = val_str_is(item, "scope", "Namespaced"),
        };
        VAL_EACH (verb, val_get(item, "verbs")) {
            resource->verbs |= kube_verb_of(val_str(verb, ""));
        }
        struct slice key = slice_str(str_printf(a, "%s.%s", resource->plural, group));
        if (dict_get(found, key) == NULL) {
            dict_put(found, key, resource);
        }
    }
}

struct served served_resources(struct arena *a, const struct val *documents)
{
    struct dict found = {.arena = a};
    struct bytes failures = {0};
    VAL_EACH (document, documents) {
        VAL_EACH (group, val_get(document, "items")) {
            VAL_EACH (version, val_get(group, "versions")) {
                add_version(a, meta_name(group), version, &found, &failures);
            }
        }
    }
    struct served served = {
        .resources = xarena_calloc(a, found.n + 1, sizeof(*served.resources)),
        .failures = str_take_bytes(a, &failures),
    };
    DICT_EACH (entry, &found) {
        served.resources[served.n++] = *(const struct kube_resource *)entry->value;
    }
    return served;
}
