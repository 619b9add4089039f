/* resource_quota.c - count what each ResourceQuota's namespace uses.
 *
 * Admission adds to status.used before the object exists, and a count at that moment takes the
 * amount back. So a full count runs only when usage may have dropped. A new object leads to a count
 * that can only raise the figures, under the quota's key with RAISE_SUFFIX.
 */
#include "api/kube/object/quantity.h"
#include "api/kube/object/quota.h"
#include "base/dict.h"
#include "controllers/manager/all.h"

#define RAISE_SUFFIX "/raise"
#define BATCH_US (TIMESTAMP_SECOND / 10)    /* changes within this time share one count */
#define RECOUNT_US (300 * TIMESTAMP_SECOND) /* frees what failed requests have reserved */
#define REPAIR_US (30 * TIMESTAMP_SECOND)   /* after another client has changed status.hard */
#define UNKNOWN_US (5 * TIMESTAMP_SECOND)   /* while a counted resource is not served */

static bool is_limited(const struct val *quota, const struct kube_resource *resource)
{
    VAL_EACH (limit, val_at(quota, "spec.hard")) {
        if (quota_counts(resource->group, resource->plural, limit->key)) {
            return true;
        }
    }
    return false;
}

static struct val *usage_of(struct arena *a, int64_t now_us, const struct val *quota,
                            const struct kube_resource *resource, const struct val *object)
{
    return quota_in_scope(quota, resource->group, resource->plural, object)
               ? quota_usage(a, resource->group, resource->plural, object, now_us)
               : NULL;
}

static const struct val *payer_of(struct sync *s, struct arena *a, const struct val *claim)
{
    const char *name = quota_claim_pod(claim);
    const struct val *pod =
        name != NULL ? cached_get(s->cache, KUBE_RESOURCE(pods), s->namespace, name) : NULL;
    if (!quota_pod_may_pay(pod, claim)) {
        return NULL;
    }
    OBJECTS_EACH (other,
                  cached_owned_by(s->cache, a, KUBE_RESOURCE(resourceclaims), meta_uid(pod))) {
        if (quota_pod_prefers(pod, other, claim)) {
            return NULL;
        }
    }
    return pod;
}

static struct dict provided_resources(struct sync *s)
{
    struct dict provided = {.arena = s->arena};
    OBJECTS_EACH (class, cached_list(s->cache, s->arena, KUBE_RESOURCE(deviceclasses), "")) {
        quota_add_class(&provided, class);
    }
    return provided;
}

/* `sums` holds a struct quantity for each name of the quota that some resource counts against. */
static void count_resource(struct sync *s, const struct val *quota,
                           const struct kube_resource *resource, struct dict *sums)
{
    VAL_EACH (limit, val_at(quota, "spec.hard")) {
        if (quota_counts(resource->group, resource->plural, limit->key) &&
            dict_get(sums, val_key(limit)) == NULL) {
            dict_put(sums, val_key(limit), xarena_calloc(s->arena, 1, sizeof(struct quantity)));
        }
    }
    bool are_claims = resource == KUBE_RESOURCE(resourceclaims);
    struct dict provided = are_claims ? provided_resources(s) : (struct dict){0};
    struct arena *scratch = xarena_create(0);
    OBJECTS_EACH (object, cached_list(s->cache, s->arena, resource, s->namespace)) {
        struct val *usage = usage_of(scratch, s->now_us, quota, resource, object);
        if (are_claims && usage != NULL) {
            quantities_add(scratch, usage,
                           quota_extended_usage(scratch, object, &provided,
                                                payer_of(s, scratch, object), s->now_us));
        }
        VAL_EACH (amount, usage) {
            struct quantity *sum = dict_get(sums, val_key(amount));
            if (sum != NULL) {
                *sum = quantity_add(*sum, quantity_of(amount));
            }
        }
        arena_reset(scratch);
    }
    arena_destroy(&scratch);
}

static struct val *count_usage(struct sync *s, const struct val *quota, bool only_raise)
{
    struct dict sums = {.arena = s->arena};
    size_t cursor = 0;
    for (const struct kube_resource *r; (r = cached_next_resource(s->cache, &cursor)) != NULL;) {
        if (cached_is_loaded(s->cache, r) && is_limited(quota, r)) {
            count_resource(s, quota, r, &sums);
        }
    }
    const struct dict stated = dict_of_members(s->arena, val_at(quota, "status.used"));
    struct val *used = val_new_map(s->arena);
    VAL_EACH (limit, val_at(quota, "spec.hard")) {
        const struct quantity *sum = dict_get(&sums, val_key(limit));
        const struct val *old = dict_get(&stated, val_key(limit));
        int order = sum != NULL ? quantity_cmp(*sum, quantity_of(old)) : 0;
        if (old != NULL && (order == 0 || (only_raise && order < 0))) {
            val_add(used, limit->key, val_clone(s->arena, old));
        } else if (sum != NULL) {
            val_add_nonempty(s->arena, used, limit->key, quantity_text(s->arena, *sum));
        } else if (str_starts(limit->key, "count/")) {
            sync_enqueue_at(s, str_printf(s->arena, "%s" RAISE_SUFFIX, meta_key(s->arena, quota)),
                            s->now_us + UNKNOWN_US);
        }
    }
    return used;
}

static void sync_quota(struct sync *s)
{
    bool only_raise = str_ends(s->name, RAISE_SUFFIX);
    const struct val *quota = cached_get(s->cache, KUBE_RESOURCE(resourcequotas), s->namespace,
                                         str_split(s->arena, s->name, '/')[0]);
    if (quota == NULL) {
        return;
    }
    struct val *changed = val_clone(s->arena, quota);
    val_set(s->arena, changed, "status.hard", val_clone(s->arena, val_at(quota, "spec.hard")));
    val_set(s->arena, changed, "status.used", count_usage(s, quota, only_raise));
    act_update(s, KUBE_RESOURCE(resourcequotas), "status", quota, changed);
    sync_enqueue_at(s, meta_key(s->arena, quota), s->now_us + RECOUNT_US);
}

static void on_quota(struct sync *s, const struct val *before, const struct val *after)
{
    if (!val_equal(val_get(before, "spec"), val_get(after, "spec"))) {
        sync_enqueue_object(s, before, after);
    } else if (!val_equivalent(val_at(after, "spec.hard"), val_at(after, "status.hard"))) {
        sync_enqueue_at(s, meta_key(s->arena, after), s->now_us + REPAIR_US);
    }
}

static void on_device_class(struct sync *s, const struct val *before, const struct val *after)
{
    const char *path = "spec.extendedResourceName";
    if (val_equal(val_at(before, path), val_at(after, path))) {
        return;
    }
    OBJECTS_EACH (quota, cached_list(s->cache, s->arena, KUBE_RESOURCE(resourcequotas), "")) {
        if (is_limited(quota, KUBE_RESOURCE(resourceclaims))) {
            sync_enqueue_at(s, meta_key(s->arena, quota), s->now_us + BATCH_US);
        }
    }
}

static void on_content(struct sync *s, const struct val *before, const struct val *after)
{
    if (!s->resource->namespaced) {
        return;
    }
    struct arena *a = s->arena;
    struct objects quotas = cached_list(s->cache, a, KUBE_RESOURCE(resourcequotas),
                                        meta_namespace(after != NULL ? after : before));
    OBJECTS_EACH (quota, quotas) {
        if (is_limited(quota, s->resource) &&
            (before == NULL || after == NULL ||
             !val_equal(usage_of(a, s->now_us, quota, s->resource, before),
                        usage_of(a, s->now_us, quota, s->resource, after)))) {
            const char *suffix = before == NULL ? RAISE_SUFFIX : "";
            sync_enqueue_at(s, str_printf(a, "%s%s", meta_key(a, quota), suffix),
                            s->now_us + BATCH_US);
        }
    }
}

/* Objects of other resources are only counted, so their metadata is enough. */
static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(resourcequotas), on_quota},
    {KUBE_RESOURCE(pods), NULL},
    {KUBE_RESOURCE(services), NULL},
    {KUBE_RESOURCE(persistentvolumeclaims), NULL},
    {KUBE_RESOURCE(resourceclaims), NULL},
    {KUBE_RESOURCE(deviceclasses), on_device_class},
    {0},
};

const struct controller resource_quota_controller = {
    .name = "resourcequota-controller",
    .alias = "resourcequota",
    .account = "resourcequota-controller",
    .watches = watches,
    .changed_anywhere = on_content,
    .sync = sync_quota,
};
