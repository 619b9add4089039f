/* plan_endpoints.c - merge a Service's slices, and choose endpoints by conditions and hints. */
#include "api/kube/object/well_known.h"
#include "controllers/frame/meta.h"
#include "node/proxy/plan.h"

/* A slice that has a port of some name and protocol. */
struct target {
    const struct target *next;
    const struct val *slice;
    int64_t number;
};

static struct val *describe(const struct svc_plan *p, const struct val *endpoint, const char *ip,
                            int64_t port)
{
    const char *node = p->settings->node_name;
    const char *zone = meta_label(p->node, LABEL_ZONE);
    const struct val *nodes = val_at(endpoint, "hints.forNodes");
    const struct val *zones = val_at(endpoint, "hints.forZones");
    const struct {
        const char *name;
        bool holds;
    } traits[] = {
        {"ready", val_bool_or(endpoint, "conditions.ready", true)},
        {"serving", val_bool_or(endpoint, "conditions.serving", true)},
        {"terminating", val_bool(endpoint, "conditions.terminating")},
        {"local", val_str_is(endpoint, "nodeName", node)},
        {"nodeless", val_str_is(endpoint, "nodeName", "")},
        {"hasNodeHint", val_first(nodes) != NULL},
        {"forThisNode", val_find(nodes, "name", node) != NULL},
        {"hasZoneHint", val_first(zones) != NULL},
        {"forThisZone", zone != NULL && val_find(zones, "name", zone) != NULL},
    };
    struct val *v = val_new_map(p->arena);
    val_add(v, "ip", val_new_str(p->arena, ip));
    val_add(v, "port", val_new_int(p->arena, port));
    for (size_t i = 0; i < ARRAY_LEN(traits); i++) {
        if (traits[i].holds) {
            val_add(v, traits[i].name, val_new_bool(p->arena, true));
        }
    }
    return v;
}

/* Of two endpoints with one address, the livelier one counts. */
static int liveliness(const struct val *endpoint)
{
    return !val_bool(endpoint, "terminating") * 8 + val_bool(endpoint, "ready") * 4 +
           val_bool(endpoint, "serving") * 2 + val_bool(endpoint, "local");
}

static struct slice port_key(struct arena *a, const struct val *port)
{
    return slice_str(str_join(a, STRINGS(val_str(port, "protocol"), val_str(port, "name")), "/"));
}

struct dict svc_plan_targets(const struct svc_plan *p, struct objects slices)
{
    struct dict index = {.arena = p->arena};
    for (size_t i = slices.n; i > 0; i--) {
        const struct val *slice = slices.items[i - 1];
        bool is_ours = val_str_is(slice, "addressType", p->family->name);
        VAL_EACH (port, is_ours ? val_at(slice, "ports") : NULL) {
            struct slice key = port_key(p->arena, port);
            const struct target *next = dict_get(&index, key);
            const struct target target = {next, slice, val_int(port, "port")};
            if (next == NULL || next->slice != slice) {
                dict_put(&index, key, arena_dup(p->arena, &target, sizeof(target)));
            }
        }
    }
    return index;
}

static struct val *merge(const struct svc_plan *p, const struct target *targets)
{
    struct val *all = val_new_map(p->arena);
    struct dict seen = {.arena = p->arena};
    for (const struct target *target = targets; target != NULL; target = target->next) {
        int64_t number = target->number;
        if (number < 1 || number > UINT16_MAX) {
            continue;
        }
        VAL_EACH (endpoint, val_at(target->slice, "endpoints")) {
            const char *ip = svc_address(p, val_str(val_first(val_at(endpoint, "addresses")), ""));
            if (ip == NULL) {
                continue;
            }
            const char *key = str_printf(p->arena, "%s/%d", ip, (int)number);
            struct val *fresh = describe(p, endpoint, ip, number);
            struct val *known = dict_get(&seen, slice_str(key));
            if (known == NULL) {
                dict_put(&seen, slice_str(key), val_add(all, key, fresh));
            } else if (liveliness(fresh) > liveliness(known)) {
                val_assign(known, fresh);
            }
        }
    }
    val_sort_keys(all);
    return all;
}

static struct val *those(struct arena *a, const struct val *endpoints, const char *trait)
{
    struct val *chosen = val_new_map(a);
    VAL_EACH (endpoint, endpoints) {
        if (val_bool(endpoint, trait)) {
            val_add(chosen, endpoint->key, val_clone(a, endpoint));
        }
    }
    return chosen;
}

/* Hints count when every endpoint has one and at least one points here. */
static struct val *follow_hints(struct arena *a, struct val *ready)
{
    static const char *const hints[][2] = {{"hasNodeHint", "forThisNode"},
                                           {"hasZoneHint", "forThisZone"}};
    for (size_t i = 0; i < ARRAY_LEN(hints); i++) {
        struct val *near = those(a, ready, hints[i][1]);
        if (near->len > 0 && those(a, ready, hints[i][0])->len == ready->len) {
            return near;
        }
    }
    return ready;
}

static struct val *or_terminating(struct arena *a, struct val *ready, const struct val *endpoints)
{
    return ready->len > 0 ? ready : those(a, those(a, endpoints, "terminating"), "serving");
}

struct svc_endpoints svc_plan_endpoints(const struct svc_plan *p, const struct val *port,
                                        const struct dict *targets)
{
    struct arena *a = p->arena;
    struct val *all = merge(p, dict_get(targets, port_key(a, port)));
    const struct val *here = those(a, all, "local");
    return (struct svc_endpoints){
        .all = all,
        .cluster = or_terminating(a, follow_hints(a, those(a, all, "ready")), all),
        .local = or_terminating(a, those(a, here, "ready"), here),
    };
}
