/* endpoint_slice.c - keep EndpointSlices for each Service with a selector.
 *
 * A key is a Service. The garbage collector removes the slices of a deleted one.
 */
#include "api/kube/object/words.h"
#include "controllers/manager/all.h"
#include "controllers/manager/network/hints.h"
#include "controllers/manager/network/slices.h"

#define MANAGER "endpointslice-controller.k8s.io"

enum hint_state { HINTS_UNREPORTED, HINTS_ON, HINTS_OFF };

static struct val *endpoint_of(struct sync *s, const struct val *service, const struct val *pod,
                               const char *family, bool serving)
{
    struct arena *a = s->arena;
    const bool publish_all = val_bool(service, "spec.publishNotReadyAddresses");
    const char *address = backend_address(a, pod, family);
    if (address == NULL) {
        return NULL;
    }
    const struct val *node =
        cached_get(s->cache, KUBE_RESOURCE(nodes), "", val_str(pod, "spec.nodeName"));
    if (node == NULL && !publish_all) {
        return NULL;
    }
    const bool terminating = meta_is_deleting(pod);
    struct val *endpoint = backend_identity(a, service, pod);
    words_add(a, val_add(endpoint, "addresses", val_new_list(a)), address);
    val_set_bool(a, endpoint, "conditions.ready", publish_all || (serving && !terminating));
    val_set_bool(a, endpoint, "conditions.serving", serving);
    val_set_bool(a, endpoint, "conditions.terminating", terminating);
    val_add_nonempty(a, endpoint, "zone", hints_zone_of(node));
    if (!hints_are_automatic(service)) {
        hints_set_preferred(a, service, endpoint);
    }
    return endpoint;
}

static void report_hints(struct sync *s, const struct val *service, const char *family,
                         const char *obstacle)
{
    struct backends *backends = s->state;
    enum hint_state *by_family =
        records_ensure(&backends->balanced, s->key, 2 * sizeof(*by_family));
    enum hint_state *state = &by_family[str_eq(family, "IPv6")];
    if (obstacle != NULL && *state != HINTS_OFF) {
        act_event(s, service, "Warning", "TopologyAwareHintsDisabled", "%s, addressType: %s",
                  obstacle, family);
    } else if (obstacle == NULL && *state != HINTS_ON) {
        act_event(s, service, "Normal", "TopologyAwareHintsEnabled",
                  "Topology Aware Hints has been enabled, addressType: %s", family);
    }
    *state = obstacle != NULL ? HINTS_OFF : HINTS_ON;
}

/* `groups` has those of this family by the offers of their pods. */
static struct slice_group *group_of(struct slice_plan *plan, const struct service_ports *ports,
                                    const char *family, const struct val *pod, struct dict *groups)
{
    const struct port_offers offers = service_ports_offered(ports, pod);
    const struct slice key = slice_of(offers.items, offers.n * sizeof(*offers.items));
    struct slice_group *group = dict_get(groups, key);
    if (group == NULL) {
        group = slices_group(plan, family, service_ports_list(ports, offers));
        dict_put(groups, key, group);
    }
    return group;
}

static void plan_family(struct sync *s, struct slice_plan *plan, const struct service_ports *ports,
                        struct objects pods, const struct dict *withdrawn, const char *family)
{
    const struct val *service = plan->owner;
    struct val **ready = xarena_calloc(s->arena, pods.n, sizeof(*ready));
    size_t n_ready = 0;
    struct dict groups = {.arena = s->arena};
    OBJECTS_EACH (pod, pods) {
        struct val *endpoint = endpoint_of(s, service, pod, family, backend_serves(withdrawn, pod));
        if (endpoint != NULL) {
            slices_want(group_of(plan, ports, family, pod, &groups), endpoint);
        }
        if (val_bool(endpoint, "conditions.ready")) {
            ready[n_ready++] = endpoint;
        }
    }
    if (groups.n == 0) {
        slices_group(plan, family, NULL);
    }
    if (hints_are_automatic(service)) {
        report_hints(s, service, family, hints_balance(s, ready, n_ready));
    }
}

static void sync_service(struct sync *s)
{
    struct backends *backends = s->state;
    const struct val *service = sync_object(s, KUBE_RESOURCE(services));
    if (!hints_are_automatic(service)) {
        records_remove(&backends->balanced, s->key);
    }
    if (!backends_are_selected(service)) {
        return;
    }
    struct objects pods = selection_pods(s, &backends->selection);
    struct slice_plan plan = {
        .owner = service,
        .manager = MANAGER,
        .model = backends_new_object(s->arena, service),
        .trigger_time = backends_trigger_time(s, service, pods),
        .endpoints_max = s->settings->slice_endpoints_max,
        .groups.arena = s->arena,
    };
    const struct service_ports ports = service_ports_of(s->arena, service);
    const struct dict withdrawn = backends_withdrawn(s, service, &ports, pods);
    VAL_EACH (family, val_at(service, "spec.ipFamilies")) {
        plan_family(s, &plan, &ports, pods, &withdrawn, val_str(family, ""));
    }
    slices_apply(s, &plan, &backends->slices);
}

static void on_slice(struct sync *s, const struct val *before, const struct val *after)
{
    struct backends *backends = s->state;
    slices_note(s, &backends->slices, MANAGER, before, after);
}

static void on_node(struct sync *s, const struct val *before, const struct val *after)
{
    struct backends *backends = s->state;
    if (before == NULL || after == NULL || !str_eq(hints_zone_of(before), hints_zone_of(after))) {
        struct objects pods = cached_on_node(s->cache, s->arena, KUBE_RESOURCE(pods),
                                             meta_name(after != NULL ? after : before));
        OBJECTS_EACH (pod, pods) {
            selection_note_pod(s, &backends->selection, NULL, pod);
        }
    }
    backends_on_node(s, before, after);
    if (backends->balanced.n > 0 && hints_depend_on(before, after)) {
        DICT_EACH (service, &backends->balanced) {
            sync_enqueue(s, str_of_slice(s->arena, service->key));
        }
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(services), backends_on_service},
    {KUBE_RESOURCE(pods), backends_on_pod},
    {KUBE_RESOURCE(endpointslices), on_slice},
    {KUBE_RESOURCE(nodes), on_node},
    {0},
};

const struct controller endpoint_slice_controller = {
    .name = "endpointslice-controller",
    .alias = "endpointslice",
    .account = "endpointslice-controller",
    .component = "endpoint-slice-controller",
    .watches = watches,
    .sync = sync_service,
    .state_bytes = sizeof(struct backends),
    .deinit = backends_deinit,
};
