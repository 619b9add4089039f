/* endpoint_mirror.c - copy the Endpoints of Services without a selector into EndpointSlices.
 *
 * A key is a Service. The state links each Service to its mirrored slices.
 */
#include "api/kube/object/well_known.h"
#include "api/kube/object/words.h"
#include "controllers/manager/all.h"
#include "controllers/manager/network/slices.h"

#define MANAGER "endpointslicemirroring-controller.k8s.io"

static bool is_mirrored(const struct val *service, const struct val *endpoints)
{
    const struct val *skip =
        val_get(meta_labels(endpoints), "endpointslice.kubernetes.io/skip-mirror");
    return service != NULL && endpoints != NULL && val_count(service, "spec.selector") == 0 &&
           !val_str_is(skip, "", "true") &&
           meta_annotation(endpoints, ENDPOINTS_LEADER_ANNOTATION) == NULL;
}

/* `n_seen` counts the valid addresses of the subset, also those past the limit. */
static void mirror_addresses(struct arena *a, struct slice_plan *plan, const struct val *subset,
                             bool ready, size_t *n_seen)
{
    struct slice_group *groups[2] = {NULL}; /* of IPv4 and IPv6 */
    VAL_EACH (address, val_at(subset, ready ? "addresses" : "notReadyAddresses")) {
        struct ip ip;
        if (ip_parse(val_slice(address, "ip"), &ip) && ++*n_seen <= plan->endpoints_max) {
            struct val *endpoint = val_clone(a, address);
            val_remove(endpoint, "ip");
            words_add(a, val_add(endpoint, "addresses", val_new_list(a)), ip_text(a, &ip));
            val_set_bool(a, endpoint, "conditions.ready", ready);
            struct slice_group **group = &groups[ip.len > 4];
            if (*group == NULL) {
                *group = slices_group(plan, ip_family(&ip), val_at(subset, "ports"));
            }
            slices_want(*group, endpoint);
        }
    }
}

static void mirror(struct sync *s, struct slice_plan *plan)
{
    struct arena *a = s->arena;
    val_carry_all(a, plan->model, plan->owner,
                  STRINGS("metadata.namespace", "metadata.labels", "metadata.annotations"));
    meta_set_annotation(a, plan->model, ANNOTATION_TRIGGER_TIME, NULL);
    meta_set_annotation(a, plan->model, ANNOTATION_LAST_APPLIED, NULL);
    size_t n_skipped = 0;
    VAL_EACH (subset, val_at(plan->owner, "subsets")) {
        size_t n_seen = 0;
        mirror_addresses(a, plan, subset, true, &n_seen);
        mirror_addresses(a, plan, subset, false, &n_seen);
        n_skipped += n_seen > plan->endpoints_max ? n_seen - plan->endpoints_max : 0;
    }
    if (n_skipped > 0) {
        act_event(s, plan->owner, "Warning", "TooManyAddressesToMirror",
                  "A max of %zu addresses can be mirrored to EndpointSlices per Endpoints subset. "
                  "%zu addresses were skipped",
                  plan->endpoints_max, n_skipped);
    }
}

static void sync_service(struct sync *s)
{
    struct slice_plan plan = {
        .owner = sync_object(s, KUBE_RESOURCE(endpoints)),
        .manager = MANAGER,
        .model = val_new_map(s->arena),
        .owns_annotations = true,
        .endpoints_max = s->settings->mirrored_endpoints_max,
        .groups.arena = s->arena,
    };
    if (is_mirrored(sync_object(s, KUBE_RESOURCE(services)), plan.owner)) {
        mirror(s, &plan);
    }
    slices_apply(s, &plan, s->state);
}

static void on_slice(struct sync *s, const struct val *before, const struct val *after)
{
    slices_note(s, s->state, MANAGER, before, after);
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(endpoints), sync_enqueue_object},
    {KUBE_RESOURCE(services), sync_enqueue_object},
    {KUBE_RESOURCE(endpointslices), on_slice},
    {0},
};

const struct controller endpoint_mirror_controller = {
    .name = "endpointslice-mirroring-controller",
    .alias = "endpointslicemirroring",
    .account = "endpointslicemirroring-controller",
    .component = "endpoint-slice-mirroring-controller",
    .watches = watches,
    .sync = sync_service,
    .state_bytes = sizeof(struct dict),
    .deinit = links_clear,
};
