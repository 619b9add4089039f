/* old_definition.c - v1beta1 states once what all versions share, and v1 repeats it in each. */
#include "api/kube/storage/old_definition.h"

#include "base/assert.h"

static const struct {
    const char *in_spec, *in_version;
} shared_fields[] = {
    {"validation", "schema"},
    {"subresources", "subresources"},
    {"additionalPrinterColumns", "additionalPrinterColumns"},
    {"selectableFields", "selectableFields"},
};

static void move(struct arena *a, struct val *v, const char *from, const char *to)
{
    if (val_has(v, from)) {
        val_set(a, v, to, val_unset(v, from));
    }
}

static void upgrade_version(struct arena *a, const struct val *spec, struct val *version)
{
    for (size_t i = 0; i < ARRAY_LEN(shared_fields); i++) {
        const struct val *shared = val_at(spec, shared_fields[i].in_spec);
        if (shared != NULL) {
            val_put(a, version, shared_fields[i].in_version, val_clone(a, shared));
        }
    }
    VAL_EACH (column, val_at(version, "additionalPrinterColumns")) {
        move(a, column, "JSONPath", "jsonPath");
    }
}

void old_definition_upgrade(struct arena *a, struct val *definition)
{
    struct val *spec = val_ensure(a, definition, "spec", VAL_MAP);
    struct val *versions = val_ensure(a, spec, "versions", VAL_LIST);
    if (versions->len == 0) {
        struct val *only = val_push(versions, val_new_map(a));
        val_set_str(a, only, "name", val_str(spec, "version"));
        val_set_bool(a, only, "served", true);
        val_set_bool(a, only, "storage", true);
    }
    VAL_EACH (version, versions) {
        if (val_is(version, VAL_MAP)) {
            upgrade_version(a, spec, version);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(shared_fields); i++) {
        val_remove(spec, shared_fields[i].in_spec);
    }
    val_remove(spec, "version");
    move(a, spec, "conversion.webhookClientConfig", "conversion.webhook.clientConfig");
    move(a, spec, "conversion.conversionReviewVersions",
         "conversion.webhook.conversionReviewVersions");
    val_set_bool(a, spec, "preserveUnknownFields",
                 val_bool_or(spec, "preserveUnknownFields", true));
    val_set_str(a, definition, "apiVersion", "apiextensions.k8s.io/v1");
}
