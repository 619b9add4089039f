/* switches.c - --runtime-config. The most specific switch that names a resource decides. */
#include "api/kube/schema/resource.h"
#include "api/kube/serve/internal.h"

static bool is_enabled(struct arena *a, const struct val *switches,
                       const struct kube_resource *resource)
{
    const char *version = resource->group[0] == '\0' ? "api/v1" : resource->api_version;
    const char *const names[] = {str_printf(a, "%s/%s", resource->api_version, resource->plural),
                                 resource->api_version, version, "api/ga", "api/all"};
    for (size_t i = 0; i < ARRAY_LEN(names); i++) {
        const struct val *setting = val_get(switches, names[i]);
        if (setting != NULL) {
            return setting->boolean;
        }
    }
    return true;
}

static enum err parse_switch(struct kube_serve *serve, struct arena *a, const char *item,
                             struct val *switches, struct err_ctx *ec)
{
    const char *equals = strchrnul(item, '=');
    const char *name = str_trim(a, str_of_slice(a, slice_of(item, (size_t)(equals - item))));
    const char *value = str_lower(a, *equals == '=' ? str_trim(a, equals + 1) : "");
    bool on = str_in(value, STRINGS("", "true", "1"));
    if (!on && !str_in(value, STRINGS("false", "0"))) {
        return err_set(ec, ERR_INVALID, "--runtime-config: %s must be true or false", name);
    }
    bool stable = strstr(name, "alpha") == NULL && strstr(name, "beta") == NULL;
    const char **parts = str_split(a, name, '/');
    const struct kube_registry *registry = serve->server.registry;
    if (stable && parts[0] != NULL && parts[1] != NULL &&
        kube_registry_serves(registry, parts[0], NULL) &&
        (!kube_registry_serves(registry, parts[0], parts[1]) ||
         !str_eq(name, str_lower(a, name)))) {
        return err_set(ec, ERR_INVALID,
                       "--runtime-config: %s is no served version, or is not in lower case", name);
    }
    if (on && !stable) {
        log_warn(serve->server.log, "only stable API versions are served",
                 F_STR("runtime-config", item));
    }
    val_put(a, switches, name, val_new_bool(a, on));
    return OK;
}

enum err serve_apply_switches(struct kube_serve *serve, struct err_ctx *ec)
{
    struct arena *a = xarena_create(0);
    struct val *switches = val_new_map(a);
    const char *const *items = serve->config.api_switches;
    enum err e = OK;
    for (size_t i = 0; e == OK && items != NULL && items[i] != NULL; i++) {
        e = parse_switch(serve, a, items[i], switches, ec);
    }
    for (size_t i = 0; e == OK && i < KUBE_RESOURCE_COUNT; i++) {
        if (!is_enabled(a, switches, &kube_resources[i])) {
            kube_registry_remove(serve->server.registry, &kube_resources[i]);
        }
    }
    arena_destroy(&a);
    return e;
}
