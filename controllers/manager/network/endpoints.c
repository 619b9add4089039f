/* endpoints.c - keep an Endpoints object for each Service with a selector.
 *
 * A key is a Service. Endpoints without a Service are deleted only when the Service goes and at
 * the start, because users may create the two in either order.
 */
#include "api/kube/object/well_known.h"
#include "controllers/manager/all.h"
#include "controllers/manager/network/backends.h"

#define ADDRESSES_MAX 1000u /* over: the rest is left out, and the object is annotated */
#define CAPACITY_ANNOTATION "endpoints.kubernetes.io/over-capacity"
#define LEFTOVERS_KEY "leftovers"
#define COMPONENT "endpoint-controller"

static const char *const address_lists[] = {"addresses", "notReadyAddresses"};

struct backend {
    const struct val *pod;
    const char *ip;
    const char *list; /* one of address_lists */
};

/* The pods that make one offer. The pods of a Service without ports make one of the class -1. */
struct audience {
    struct port_offer offer;
    struct bytes pods;           /* owned: their positions, each a size_t */
    const struct audience *twin; /* another offer of the same pods */
};

static int by_address(const struct val *x, const struct val *y)
{
    int order = strcmp(val_str(x, "ip"), val_str(y, "ip"));
    return order != 0 ? order : strcmp(val_str(x, "targetRef.uid"), val_str(y, "targetRef.uid"));
}

/* Returns the struct audience of each offer. `backends` has room for all pods. */
static struct dict find_audiences(struct sync *s, const struct val *service,
                                  const struct service_ports *ports, struct objects pods,
                                  struct backend *backends)
{
    struct arena *a = s->arena;
    const struct dict withdrawn = backends_withdrawn(s, service, ports, pods);
    const char *family = val_str(val_first(val_at(service, "spec.ipFamilies")), "");
    const bool publish_all = val_bool(service, "spec.publishNotReadyAddresses");
    struct dict audiences = {.arena = a};
    for (size_t i = 0; i < pods.n; i++) {
        const struct val *pod = pods.items[i];
        const char *ip = backend_address(a, pod, family);
        if (ip == NULL || (meta_is_deleting(pod) && !publish_all)) {
            continue;
        }
        backends[i] = (struct backend){
            pod, ip, address_lists[publish_all || backend_serves(&withdrawn, pod) ? 0 : 1]};
        struct port_offer portless = {.class = -1};
        const struct port_offers offers = val_count(service, "spec.ports") > 0
                                              ? service_ports_offered(ports, pod)
                                              : (struct port_offers){&portless, 1};
        for (const struct port_offer *offer = offers.items; offer < offers.items + offers.n;
             offer++) {
            struct audience *audience =
                dict_ensure(&audiences, slice_of(offer, sizeof(*offer)), sizeof(*audience));
            audience->offer = *offer;
            bytes_add(&audience->pods, &i, sizeof(i));
        }
    }
    return audiences;
}

static struct val *subset_of(struct arena *a, const struct val *service,
                             const struct service_ports *ports, const struct backend *backends,
                             const struct audience *audience)
{
    struct val *subset = val_new_map(a);
    struct port_offers offers = {0};
    for (const struct audience *twin = audience; twin != NULL; twin = twin->twin) {
        offers.n++;
    }
    offers.items = xarena_calloc(a, offers.n, sizeof(*offers.items));
    struct port_offer *offer = offers.items;
    for (const struct audience *twin = audience; twin != NULL; twin = twin->twin) {
        *offer++ = twin->offer;
    }
    val_add(subset, "ports", service_ports_list(ports, offers));
    for (size_t at = 0, i; at < audience->pods.len; at += sizeof(i)) {
        memcpy(&i, audience->pods.data + at, sizeof(i));
        struct val *address = backend_identity(a, service, backends[i].pod);
        val_set_str(a, address, "ip", backends[i].ip);
        val_append(a, subset, backends[i].list, address);
    }
    for (size_t i = 0; i < ARRAY_LEN(address_lists); i++) {
        val_sort(val_at(subset, address_lists[i]), by_address);
    }
    return subset;
}

/* Ports with the same pods share a subset. */
static struct val *subsets_of(struct sync *s, const struct val *service, struct objects pods)
{
    struct arena *a = s->arena;
    const struct service_ports ports = service_ports_of(a, service);
    struct backend *backends = xarena_calloc(a, pods.n + 1, sizeof(*backends));
    const struct dict audiences = find_audiences(s, service, &ports, pods, backends);
    struct dict by_pods = {.arena = a};
    DICT_EACH_VALUE (struct audience, audience, &audiences) {
        audience->twin = dict_put(&by_pods, bytes_slice(&audience->pods), audience);
    }
    struct val *subsets = val_new_list(a);
    DICT_EACH_VALUE (const struct audience, audience, &by_pods) {
        val_push(subsets, subset_of(a, service, &ports, backends, audience));
    }
    DICT_EACH_VALUE (struct audience, audience, &audiences) {
        bytes_deinit(&audience->pods);
    }
    return subsets;
}

/* Ready addresses come first, and each subset keeps its share. Returns whether any was dropped. */
static bool truncate_subsets(struct val *subsets)
{
    size_t room = ADDRESSES_MAX;
    bool truncated = false;
    for (size_t i = 0; i < ARRAY_LEN(address_lists); i++) {
        size_t total = 0;
        VAL_EACH (subset, subsets) {
            total += val_count(subset, address_lists[i]);
        }
        VAL_EACH (subset, subsets) {
            size_t n = val_count(subset, address_lists[i]);
            size_t kept = total > room ? (n * room + total - 1) / total : n;
            total -= n;
            room -= kept;
            for (; n > kept; n--) {
                val_detach_after(val_at(subset, address_lists[i]), NULL);
                truncated = true;
            }
        }
    }
    VAL_EACH (subset, subsets) {
        if (val_count(subset, address_lists[0]) + val_count(subset, address_lists[1]) == 0) {
            val_detach(subsets, subset);
        }
    }
    return truncated;
}

/* The order of subsets and ports does not count, since upstream sorts them by a hash. */
static bool same_subsets(struct arena *a, const struct val *current, const struct val *wanted)
{
    struct dict index = {.arena = a};
    VAL_EACH (subset, current) {
        dict_put(&index, slice_str(backend_ports_key(a, val_at(subset, "ports"))), subset);
    }
    VAL_EACH (subset, wanted) {
        const struct val *twin =
            dict_get(&index, slice_str(backend_ports_key(a, val_at(subset, "ports"))));
        for (size_t i = 0; i < ARRAY_LEN(address_lists); i++) {
            if (!val_equivalent(val_at(twin, address_lists[i]), val_at(subset, address_lists[i]))) {
                return false;
            }
        }
    }
    return val_count(current, "") == wanted->len;
}

static void publish(struct sync *s, const struct val *service, const struct val *current)
{
    struct arena *a = s->arena;
    const struct backends *backends = s->state;
    struct objects pods = selection_pods(s, &backends->selection);
    const char *trigger = backends_trigger_time(s, service, pods);
    struct val *subsets = subsets_of(s, service, pods);
    bool truncated = truncate_subsets(subsets);
    struct val *fresh = backends_new_object(a, service);
    meta_set_label(a, fresh, "endpoints.kubernetes.io/managed-by", COMPONENT);
    if (val_equal(meta_labels(current), meta_labels(fresh)) &&
        same_subsets(a, val_at(current, "subsets"), subsets) &&
        truncated == (meta_annotation(current, CAPACITY_ANNOTATION) != NULL)) {
        return;
    }
    struct val *next = current != NULL ? val_clone(a, current) : fresh;
    val_set(a, next, "subsets", subsets);
    meta_set_annotation(a, next, ANNOTATION_TRIGGER_TIME, trigger);
    meta_set_annotation(a, next, CAPACITY_ANNOTATION, truncated ? "truncated" : NULL);
    if (current == NULL) {
        val_set_str(a, next, "metadata.name", s->name);
        struct action *create = act_create(s, KUBE_RESOURCE(endpoints), next);
        act_on_failure(s, create, next, "FailedToCreateEndpoint",
                       "Failed to create endpoint for service %s: ", s->key);
    } else {
        val_carry(a, next, fresh, "metadata.labels");
        act_on_failure(s, act_update(s, KUBE_RESOURCE(endpoints), "", current, next), current,
                       "FailedToUpdateEndpoint", "Failed to update endpoint %s: ", s->key);
    }
}

static void sync_service(struct sync *s)
{
    if (str_eq(s->key, LEFTOVERS_KEY)) {
        sync_enqueue_all(s, KUBE_RESOURCE(endpoints), "");
        return;
    }
    const struct val *service = sync_object(s, KUBE_RESOURCE(services));
    const struct val *current = sync_object(s, KUBE_RESOURCE(endpoints));
    if (backends_are_selected(service)) {
        publish(s, service, current);
    } else if (service == NULL && current != NULL &&
               meta_annotation(current, ENDPOINTS_LEADER_ANNOTATION) == NULL) {
        act_delete(s, KUBE_RESOURCE(endpoints), current)->news = NULL;
    }
}

static void on_endpoints(struct sync *s, const struct val *before, const struct val *after)
{
    const struct val *object = after != NULL ? after : before;
    if (backends_are_selected(cached_get(s->cache, KUBE_RESOURCE(services), meta_namespace(object),
                                         meta_name(object)))) {
        /* The delay limits the cost of a fight with another writer. */
        sync_enqueue_at(s, meta_key(s->arena, object),
                        s->now_us + (after != NULL ? ENDPOINTS_REPAIR_US : 0));
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(services), backends_on_service},
    {KUBE_RESOURCE(pods), backends_on_pod},
    {KUBE_RESOURCE(endpoints), on_endpoints},
    {KUBE_RESOURCE(nodes), backends_on_node},
    {0},
};

const struct controller endpoints_controller = {
    .name = "endpoints-controller",
    .alias = "endpoint",
    .account = COMPONENT,
    .component = COMPONENT,
    .watches = watches,
    .first_key = LEFTOVERS_KEY,
    .sync = sync_service,
    .state_bytes = sizeof(struct backends),
    .deinit = backends_deinit,
};
