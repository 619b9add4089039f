/* hints.c - topology hints. An endpoint serves its own zone unless another is short of them. */
#include "controllers/manager/network/hints.h"

#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"
#include "base/dict.h"

#define OVERLOAD_MAX 1.2 /* an endpoint's load against the average; over: no hints */

struct zone {
    const char *name;
    double cpus;
    double surplus; /* endpoints beyond its share */
    size_t cursor;  /* no earlier endpoint is left to give away */
};

const char *hints_zone_of(const struct val *node)
{
    return val_str(val_get(meta_labels(node), LABEL_ZONE), "");
}

bool hints_are_automatic(const struct val *service)
{
    const char *mode = meta_annotation(service, ANNOTATION_TOPOLOGY_HINTS);
    mode = mode != NULL ? mode : meta_annotation(service, ANNOTATION_TOPOLOGY_MODE);
    return mode != NULL && str_in(mode, STRINGS("Auto", "auto"));
}

static bool sends_traffic(const struct val *node)
{
    return meta_condition_is(node, "Ready", "True") &&
           meta_label(node, "node-role.kubernetes.io/control-plane") == NULL &&
           meta_label(node, LABEL_MASTER) == NULL;
}

bool hints_depend_on(const struct val *before, const struct val *after)
{
    return sends_traffic(before) != sends_traffic(after) ||
           !str_eq(hints_zone_of(before), hints_zone_of(after)) ||
           !val_str_is(before, "status.allocatable.cpu", val_str(after, "status.allocatable.cpu"));
}

static void set_hint(struct arena *a, struct val *endpoint, const char *path, const char *name)
{
    if (name[0] != '\0') {
        struct val *hints = val_set(a, endpoint, path, val_new_list(a));
        val_set_str(a, val_push(hints, val_new_map(a)), "name", name);
    }
}

void hints_set_preferred(struct arena *a, const struct val *service, struct val *endpoint)
{
    const char *distribution = val_str(service, "spec.trafficDistribution");
    if (str_in(distribution, STRINGS("PreferClose", "PreferSameZone", "PreferSameNode"))) {
        set_hint(a, endpoint, "hints.forZones", val_str(endpoint, "zone"));
    }
    if (str_eq(distribution, "PreferSameNode")) {
        set_hint(a, endpoint, "hints.forNodes", val_str(endpoint, "nodeName"));
    }
}

static struct zone *zone_named(struct dict *zones, const char *name)
{
    struct zone *zone = dict_ensure(zones, slice_str(name), sizeof(*zone));
    zone->name = name;
    return zone;
}

/* Start each zone with its share as a deficit. Returns NULL or the obstacle. */
static const char *compute_shares(struct sync *s, struct dict *zones, size_t n_ready)
{
    struct objects nodes = cached_list(s->cache, s->arena, KUBE_RESOURCE(nodes), "");
    objects_sort_by_name(nodes);
    double total = 0;
    OBJECTS_EACH (node, nodes) {
        if (sends_traffic(node)) {
            double cpus = quantity_double(quantity_of(val_at(node, "status.allocatable.cpu")));
            if (cpus <= 0 || cpus > INT32_MAX || hints_zone_of(node)[0] == '\0') {
                return "Insufficient Node information: allocatable CPU or zone not specified on "
                       "one or more nodes";
            }
            zone_named(zones, hints_zone_of(node))->cpus += cpus;
            total += cpus;
        }
    }
    if (zones->n < 2) {
        return "Nodes only ready in one zone";
    }
    size_t needed = 0;
    DICT_EACH_VALUE (struct zone, zone, zones) {
        double share = zone->cpus / total * (double)n_ready;
        size_t least = (size_t)(share / OVERLOAD_MAX);
        least += (double)least < share / OVERLOAD_MAX;
        zone->surplus = share > (double)least ? -share : -(double)least;
        needed += least;
    }
    if (zones->n <= n_ready && needed <= n_ready) {
        return NULL;
    }
    const char *obstacle = zones->n > n_ready ? "Insufficient number of endpoints"
                                              : "Unable to allocate minimum required endpoints to "
                                                "each zone without exceeding overload threshold";
    return str_printf(s->arena, "%s (%zu endpoints, %u zones)", obstacle, n_ready, zones->n);
}

/* Give one endpoint from the richest zone to the poorest, if that improves the balance. */
static bool move_one(const struct dict *zones, struct val *const *ready, size_t n_ready)
{
    struct zone *rich = zones->entries[0].value;
    struct zone *poor = rich;
    DICT_EACH_VALUE (struct zone, zone, zones) {
        rich = zone->surplus > rich->surplus ? zone : rich;
        poor = zone->surplus < poor->surplus ? zone : poor;
    }
    if (rich->surplus < 0.5 || poor->surplus > -0.5 || (rich->surplus < 1 && poor->surplus > -1)) {
        return false;
    }
    while (rich->cursor < n_ready) {
        struct val *endpoint = ready[rich->cursor++];
        if (val_str_is(endpoint, "zone", rich->name)) {
            set_hint(zones->arena, endpoint, "hints.forZones", poor->name);
            rich->surplus--;
            poor->surplus++;
            return true;
        }
    }
    return false;
}

const char *hints_balance(struct sync *s, struct val *const *ready, size_t n_ready)
{
    struct dict zones = {.arena = s->arena};
    const char *obstacle = compute_shares(s, &zones, n_ready);
    if (obstacle != NULL) {
        return obstacle;
    }
    for (size_t i = 0; i < n_ready; i++) {
        if (!val_has(ready[i], "zone")) {
            return "One or more endpoints do not have a zone specified";
        }
    }
    for (size_t i = 0; i < n_ready; i++) {
        zone_named(&zones, val_str(ready[i], "zone"))->surplus++;
        set_hint(s->arena, ready[i], "hints.forZones", val_str(ready[i], "zone"));
    }
    for (bool moved = true; moved;) {
        moved = move_one(&zones, ready, n_ready);
    }
    return NULL;
}
