/* service_ports.c - chain the ports of each class, and look up a pod's ports among the classes. */
#include "controllers/manager/network/service_ports.h"

#include <stdlib.h>

#include "api/kube/object/pod.h"

#define NUMBERED "" /* the key of the class without a name */

static struct slice class_key(struct arena *a, const struct val *port, const char *name_field)
{
    return slice_str(
        str_join(a, STRINGS(val_str(port, "protocol"), val_str(port, name_field)), "/"));
}

struct service_ports service_ports_of(struct arena *a, const struct val *service)
{
    struct service_ports ports = {.arena = a, .classes.arena = a};
    size_t n = val_count(service, "spec.ports");
    ports.specs = xarena_calloc(a, n + 1, sizeof(const struct val *));
    ports.next = xarena_calloc(a, n + 1, sizeof(*ports.next));
    int64_t position = 0;
    VAL_EACH (spec, val_at(service, "spec.ports")) {
        ports.specs[position++] = spec;
    }
    while (position-- > 0) {
        const struct val *spec = ports.specs[position];
        bool is_named = val_is(val_at(spec, "targetPort"), VAL_STRING);
        if (is_named || val_int(spec, "targetPort") != 0) {
            const int64_t *later = dict_put(
                &ports.classes, is_named ? class_key(a, spec, "targetPort") : slice_str(NUMBERED),
                &ports.next[position]);
            ports.next[position] = later != NULL ? later - ports.next : -1;
        }
    }
    return ports;
}

/* `found` has the offers by the key of their class. The first port of a name counts. */
static void offer(const struct service_ports *ports, struct slice key, int64_t number,
                  struct dict *found)
{
    const int64_t *first = dict_get(&ports->classes, key);
    if (first != NULL) {
        const struct port_offer fresh = {first - ports->next, number};
        dict_put_new(found, key, arena_dup(ports->arena, &fresh, sizeof(fresh)));
    }
}

static void offer_named(const struct service_ports *ports, const struct val *container,
                        struct dict *found)
{
    VAL_EACH (port, val_at(container, "ports")) {
        if (val_has(port, "name") && val_int(port, "containerPort") != 0) {
            offer(ports, class_key(ports->arena, port, "name"), val_int(port, "containerPort"),
                  found);
        }
    }
}

static int by_class(const void *left, const void *right)
{
    const struct port_offer *x = left;
    const struct port_offer *y = right;
    return (x->class > y->class) - (x->class < y->class);
}

struct port_offers service_ports_offered(const struct service_ports *ports, const struct val *pod)
{
    struct dict found = {.arena = ports->arena};
    offer(ports, slice_str(NUMBERED), 0, &found);
    if (found.n < ports->classes.n) {
        VAL_EACH (container, val_at(pod, "spec.containers")) {
            offer_named(ports, container, &found);
        }
        VAL_EACH (container, val_at(pod, "spec.initContainers")) {
            offer_named(ports, pod_is_sidecar(container) ? container : NULL, &found);
        }
    }
    struct port_offers offers = {xarena_calloc(ports->arena, found.n + 1, sizeof(*offers.items)),
                                 0};
    DICT_EACH_VALUE (const struct port_offer, each, &found) {
        offers.items[offers.n++] = *each;
    }
    qsort(offers.items, offers.n, sizeof(*offers.items), by_class);
    return offers;
}

struct val *service_ports_list(const struct service_ports *ports, struct port_offers offers)
{
    struct arena *a = ports->arena;
    size_t n = 0;
    for (size_t i = 0; i < offers.n; i++) {
        for (int64_t at = offers.items[i].class; at >= 0; at = ports->next[at]) {
            n++;
        }
    }
    struct port_offer *singles = xarena_calloc(a, n + 1, sizeof(*singles)); /* of one port each */
    for (size_t i = 0, filled = 0; i < offers.n; i++) {
        for (int64_t at = offers.items[i].class; at >= 0; at = ports->next[at]) {
            singles[filled++] = (struct port_offer){at, offers.items[i].number};
        }
    }
    qsort(singles, n, sizeof(*singles), by_class);
    struct val *list = val_new_list(a);
    for (const struct port_offer *single = singles; single < singles + n; single++) {
        struct val *port = val_push(list, val_clone(a, ports->specs[single->class]));
        int64_t number = single->number != 0 ? single->number : val_int(port, "targetPort");
        val_remove(port, "targetPort");
        val_remove(port, "nodePort");
        val_set_int(a, port, "port", number);
    }
    return list;
}
