/* service_cidr.c - keep a ServiceCIDR while a service address lies in it and in no other. */
#include "api/kube/object/well_known.h"
#include "controllers/manager/all.h"

#define FINALIZER "networking.k8s.io/service-cidr-finalizer"
#define NOTICE_US (10 * TIMESTAMP_SECOND) /* for every API server to stop allocating from it */

static bool covers(const struct val *service_cidr, const struct ip *ip)
{
    VAL_EACH (text, val_at(service_cidr, "spec.cidrs")) {
        struct cidr range;
        if (cidr_parse(val_slice(text, ""), &range) && cidr_contains(&range, ip)) {
            return true;
        }
    }
    return false;
}

static bool stays_covered(struct objects service_cidrs, const struct ip *ip)
{
    OBJECTS_EACH (service_cidr, service_cidrs) {
        if (!meta_is_deleting(service_cidr) && covers(service_cidr, ip)) {
            return true;
        }
    }
    return false;
}

static bool is_in_use(struct sync *s, const struct val *service_cidr)
{
    struct objects all = cached_list(s->cache, s->arena, KUBE_RESOURCE(servicecidrs), "");
    OBJECTS_EACH (address, cached_list(s->cache, s->arena, KUBE_RESOURCE(ipaddresses), "")) {
        const char *manager = meta_label(address, LABEL_ADDRESS_MANAGER);
        struct ip ip;
        if (manager != NULL && str_eq(manager, "ipallocator.k8s.io") &&
            ip_parse(slice_str(meta_name(address)), &ip) && covers(service_cidr, &ip) &&
            !stays_covered(all, &ip)) {
            return true;
        }
    }
    return false;
}

static void set_ready(struct sync *s, const struct val *service_cidr, const char *status,
                      const char *reason, const char *message)
{
    struct val *changed = val_clone(s->arena, service_cidr);
    meta_set_condition(s->arena, changed, s->now_us, "Ready", status, reason, message);
    act_update(s, KUBE_RESOURCE(servicecidrs), "status", service_cidr, changed);
}

static void patch_finalizer(struct sync *s, const struct val *service_cidr, const char *path)
{
    struct val *patch = val_new_map(s->arena);
    val_append_str(s->arena, patch, path, FINALIZER);
    act_patch(s, KUBE_RESOURCE(servicecidrs), "", service_cidr, ACTION_STRATEGIC_PATCH, patch);
}

static void sync_deleted(struct sync *s, const struct val *service_cidr)
{
    int64_t release_us = timestamp_at(service_cidr, "metadata.deletionTimestamp") + NOTICE_US;
    if (is_in_use(s, service_cidr)) {
        set_ready(s, service_cidr, "False", "Terminating",
                  "There are still IPAddresses referencing the ServiceCIDR, please remove them or "
                  "create a new ServiceCIDR");
    } else if (s->now_us < release_us) {
        sync_enqueue_at(s, s->key, release_us);
    } else if (meta_has_finalizer(service_cidr, FINALIZER)) {
        patch_finalizer(s, service_cidr, "metadata.$deleteFromPrimitiveList/finalizers");
    }
}

static void sync_service_cidr(struct sync *s)
{
    const struct val *service_cidr = sync_object(s, KUBE_RESOURCE(servicecidrs));
    if (meta_is_deleting(service_cidr)) {
        sync_deleted(s, service_cidr);
    } else if (meta_has_finalizer(service_cidr, FINALIZER)) {
        set_ready(s, service_cidr, "True", "", "Kubernetes Service CIDR is ready");
    } else if (service_cidr != NULL) {
        patch_finalizer(s, service_cidr, "metadata.finalizers");
    }
}

/* A cluster has only a few ServiceCIDRs. */
static void on_change(struct sync *s, const struct val *before, const struct val *after)
{
    (void)before;
    if (after == NULL || s->resource == KUBE_RESOURCE(servicecidrs)) {
        sync_enqueue_all(s, KUBE_RESOURCE(servicecidrs), "");
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(servicecidrs), on_change},
    {KUBE_RESOURCE(ipaddresses), on_change},
    {0},
};

const struct controller service_cidr_controller = {
    .name = "service-cidr-controller",
    .account = "service-cidrs-controller",
    .agent = "service-cidr-controller",
    .watches = watches,
    .sync = sync_service_cidr,
};
