/* service.c - which IP families a Service gets, and the order of its allocations. */
#include "api/kube/object/words.h"
#include "api/kube/write/service_internal.h"
#include "base/ip.h"

#define LOW_PLACES_MIN 16u

/* The two lists that have an element for each family, and their names in messages. */
static const struct {
    const char *field, *one, *several;
} family_lists[] = {
    {"clusterIPs", "cluster IP", "cluster IPs"},
    {"ipFamilies", "IP family", "IP families"},
};

struct service_search service_search_of(struct write *w, uint64_t size, uint64_t share,
                                        uint64_t low_max)
{
    uint64_t n_low = size / share < LOW_PLACES_MIN ? LOW_PLACES_MIN : size / share;
    n_low = n_low < low_max ? n_low : low_max;
    return (struct service_search){size, n_low < size ? n_low : 0,
                                   kube_random(w->request->server) / 2};
}

uint64_t service_search_place(const struct service_search *search, uint64_t turn)
{
    uint64_t n_high = search->size - search->n_low;
    return turn < n_high ? search->n_low + (search->random + turn) % n_high
                         : search->size - 1 - turn;
}

static bool is_external(const struct val *spec)
{
    return val_str_is(spec, "type", "ExternalName");
}

static bool is_unchanged(const struct val *spec, const struct val *old, const char *field)
{
    return old != NULL && val_equivalent(val_get(spec, field), val_get(old, field));
}

/* Keep addresses that an update leaves out, and let clusterIPs follow clusterIP. */
static void align_cluster_ips(struct arena *a, struct val *spec, const struct val *old)
{
    bool keeps = old != NULL && !is_external(old) && !is_external(spec);
    if (keeps && !val_has(spec, "clusterIP")) {
        val_carry(a, spec, old, "clusterIP");
    }
    bool same_ip = is_unchanged(spec, old, "clusterIP");
    if ((keeps || same_ip) && val_count(spec, "clusterIPs") == 0) {
        val_carry(a, spec, old, "clusterIPs");
    }
    if (!same_ip && val_equivalent(val_get(spec, "clusterIPs"), val_get(old, "clusterIPs"))) {
        val_remove(spec, "clusterIPs");
        if (val_has(spec, "clusterIP")) {
            val_append(a, spec, "clusterIPs", val_clone(a, val_get(spec, "clusterIP")));
        }
    }
}

/* A headless Service without a selector may name families that the cluster lacks. */
static bool is_unmanaged(const struct val *spec)
{
    return val_str_is(spec, "clusterIP", "None") && val_count(spec, "selector") == 0;
}

/* Fit the two lists to the policy: SingleStack drops a stored second family. */
static void fit_to_policy(const struct check *c, struct val *spec)
{
    bool single = val_str_is(spec, "ipFamilyPolicy", "SingleStack");
    for (size_t i = 0; i < ARRAY_LEN(family_lists); i++) {
        const char *field = family_lists[i].field;
        struct val *list = val_get(spec, field);
        size_t n = val_count(list, "");
        if (single && n == 2 && is_unchanged(spec, c->old, field)) {
            val_detach_after(list, val_first(list));
        } else if (single && n == 2) {
            cause_invalid(
                c, "ipFamilyPolicy",
                "must be 'RequireDualStack' or 'PreferDualStack' when multiple %s are specified",
                family_lists[i].several);
        } else if (!single && n > 0 && n < val_count(c->old, field)) {
            cause_invalid(c, "ipFamilyPolicy", "must be 'SingleStack' to release the secondary %s",
                          family_lists[i].one);
        }
    }
}

static void add_families_of_addresses(struct write *w, const struct check *c, struct val *families)
{
    CHECK_EACH (address, c, "clusterIPs") {
        const char *family = ip_family_of(address->v->string);
        if (family[0] == '\0' || address->index < families->len) {
            continue;
        }
        if (service_range(w, family) != NULL) {
            words_add(w->arena, families, family);
        } else {
            cause_invalid_val(address, "", val_get(c->v, "clusterIPs"),
                              "%s is not configured on this cluster", family);
        }
    }
}

static void add_default_families(struct write *w, const struct check *c, struct val *families)
{
    bool unmanaged = is_unmanaged(c->v);
    bool dual = unmanaged || (service_range(w, "IPv4") != NULL && service_range(w, "IPv6") != NULL);
    if (!dual && val_str_is(c->v, "ipFamilyPolicy", "RequireDualStack")) {
        cause_invalid(c, "ipFamilyPolicy",
                      "this cluster is not configured for dual-stack services");
    }
    CHECK_EACH (family, c, "ipFamilies") {
        if (!unmanaged && service_range(w, family->v->string) == NULL) {
            cause_invalid(family, "", "not configured on this cluster");
        }
    }
    if (families->len == 0) {
        const char *primary = ip_family_of(w->request->server->settings.service_ranges[0]);
        words_add(w->arena, families, primary);
    }
    if (dual && families->len == 1 && !val_str_is(c->v, "ipFamilyPolicy", "SingleStack")) {
        words_add(w->arena, families, val_contains(families, "IPv4") ? "IPv6" : "IPv4");
    }
}

static void choose_families(struct write *w, const struct check *c, struct val *spec)
{
    /* A cluster that gains or loses a family does not change its PreferDualStack Services. */
    if (val_str_is(spec, "ipFamilyPolicy", "PreferDualStack") &&
        is_unchanged(spec, c->old, "ipFamilyPolicy") && is_unchanged(spec, c->old, "type") &&
        is_unchanged(spec, c->old, "clusterIPs") && is_unchanged(spec, c->old, "ipFamilies")) {
        return;
    }
    if (!val_has(spec, "ipFamilyPolicy")) {
        const char *usual = is_unmanaged(spec) ? "RequireDualStack" : "SingleStack";
        const char *stored = val_get_str(c->old, "ipFamilyPolicy");
        val_set_str(w->arena, spec, "ipFamilyPolicy", stored != NULL ? stored : usual);
    }
    check_service_addresses(c->parent);
    if (c->change->causes.n > 0) {
        return;
    }
    fit_to_policy(c, spec);
    struct val *families = val_ensure(w->arena, spec, "ipFamilies", VAL_LIST);
    add_families_of_addresses(w, c, families);
    if (c->change->causes.n == 0) {
        add_default_families(w, c, families);
    }
}

struct kube_status *service_allocate(struct write *w)
{
    struct val *spec = val_ensure(w->arena, w->object, "spec", VAL_MAP);
    struct kube_change change = {
        .arena = w->arena, .resource = w->resource, .object = w->object, .old = w->old};
    struct check root = check_root(&change);
    const struct check *c = CHECK_AT(&root, "spec");
    struct kube_status *status = NULL;
    align_cluster_ips(w->arena, spec, c->old);
    if (!is_external(spec)) {
        choose_families(w, c, spec);
        status = change.causes.n == 0 ? service_claim_addresses(w, c) : NULL;
    }
    if (status == NULL && change.causes.n == 0) {
        status =
            service_release_addresses(w, is_external(spec) ? NULL : val_get(spec, "clusterIPs"));
        status = status != NULL ? status : service_plan_ports(w, c);
    }
    return status != NULL ? status : kube_invalid(w->arena, "", "Service", w->name, &change.causes);
}

struct kube_status *service_release(struct write *w)
{
    w->n_changes = 0;
    service_release_ports(w);
    return service_release_addresses(w, NULL);
}
