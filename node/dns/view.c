/* view.c - keep the indexes in step with the cache. */
#include "node/dns/view.h"

#include <stdio.h>

#include "api/kube/object/well_known.h"
#include "controllers/frame/meta.h"

#define KEY_BYTES 128u /* a namespace and a Service have names of 63 bytes at most */

static const char *const *const kept_paths[DNS_TABLES] = {
    [DNS_SERVICES] =
        CACHE_KEEP("spec.clusterIPs", "spec.type", "spec.externalName", "spec.ports.name",
                   "spec.ports.protocol", "spec.ports.port", "spec.externalIPs",
                   "status.loadBalancer.ingress.ip", "status.loadBalancer.ingress.hostname"),
    [DNS_NAMESPACES] = CACHE_KEEP("metadata.labels"),
    [DNS_SLICES] =
        CACHE_KEEP("metadata.labels." LABEL_SERVICE_NAME, "ports", "endpoints.addresses",
                   "endpoints.conditions.ready", "endpoints.hostname", "endpoints.targetRef.name"),
    [DNS_PODS] = CACHE_KEEP("status.podIPs"),
};

static struct slice service_key(char key[KEY_BYTES], const struct val *object, const char *name)
{
    (void)snprintf(key, KEY_BYTES, "%s/%s", meta_namespace(object), name);
    return slice_str(key);
}

static void index_addresses(struct object_index *index, const struct val *object,
                            const struct val *addresses, bool present)
{
    VAL_EACH (address, addresses) {
        struct ip ip;
        if (ip_parse(val_slice(address, address->type == VAL_MAP ? "ip" : ""), &ip)) {
            object_index_set(index, slice_of(ip.bytes, ip.len), object, present);
        }
    }
}

/* Each kind has only its own of these fields. */
static void index_object(struct dns_view *view, const struct val *object, bool present)
{
    index_addresses(&view->by_address[DNS_SERVICES], object, val_probe(object, "spec.clusterIPs"),
                    present);
    index_addresses(&view->by_external_address, object, val_probe(object, "spec.externalIPs"),
                    present);
    index_addresses(&view->by_external_address, object,
                    val_probe(object, "status.loadBalancer.ingress"), present);
    index_addresses(&view->by_address[DNS_PODS], object, val_probe(object, "status.podIPs"),
                    present);
    const char *service = val_get_str(val_probe(object, "metadata.labels"), LABEL_SERVICE_NAME);
    if (service != NULL && val_probe(object, "endpoints") != NULL) {
        char key[KEY_BYTES];
        object_index_set(&view->by_service, service_key(key, object, service), object, present);
        VAL_EACH (endpoint, val_at(object, "endpoints")) {
            index_addresses(&view->by_address[DNS_SLICES], object, val_at(endpoint, "addresses"),
                            present);
        }
    }
}

static void on_changed(void *arg, const struct kube_resource *resource, const struct val *before,
                       const struct val *after)
{
    (void)resource;
    static const char *const contents[] = {"spec", "ports", "endpoints"};
    struct dns_view *view = arg;
    index_object(view, before, false);
    index_object(view, after, true);
    for (size_t i = 0; i < ARRAY_LEN(contents); i++) {
        if (!val_equal(val_probe(before, contents[i]), val_probe(after, contents[i]))) {
            view->serial = view->now_s;
        }
    }
}

void dns_view_init(struct dns_view *view)
{
    *view = (struct dns_view){0};
    kube_cache_init(&view->cache);
    view->cache.changed = on_changed;
    view->cache.arg = view;
    const struct kube_resource *resources[DNS_TABLES] = {
        KUBE_RESOURCE(services), KUBE_RESOURCE(namespaces), KUBE_RESOURCE(endpointslices),
        KUBE_RESOURCE(pods)};
    for (size_t i = 0; i < DNS_TABLES; i++) {
        view->tables[i] = cache_table_for(&view->cache, resources[i]);
        view->tables[i]->detail = CACHE_OBJECTS;
        view->tables[i]->kept_paths = kept_paths[i];
    }
    view->tables[DNS_PODS]->field_selector =
        "status.phase!=Succeeded,status.phase!=Failed,status.phase!=Unknown";
}

void dns_view_deinit(struct dns_view *view)
{
    kube_cache_deinit(&view->cache);
    object_index_deinit(&view->by_service);
    object_index_deinit(&view->by_external_address);
    for (size_t i = 0; i < DNS_TABLES; i++) {
        object_index_deinit(&view->by_address[i]);
    }
}

bool dns_view_is_loaded(const struct dns_view *view)
{
    for (size_t i = 0; i < DNS_TABLES; i++) {
        if (view->tables[i]->served && !view->tables[i]->loaded) {
            return false;
        }
    }
    return true;
}

struct objects dns_view_slices(const struct dns_view *view, const struct val *service)
{
    char key[KEY_BYTES];
    return object_index_get(&view->by_service, service_key(key, service, meta_name(service)));
}

struct objects dns_view_at(const struct dns_view *view, enum dns_table table, const struct ip *ip)
{
    return object_index_get(&view->by_address[table], slice_of(ip->bytes, ip->len));
}

struct objects dns_view_at_external(const struct dns_view *view, const struct ip *ip)
{
    return object_index_get(&view->by_external_address, slice_of(ip->bytes, ip->len));
}
