/* backends.c - follow the pods of each Service, and resolve their addresses and ports. */
#include "controllers/manager/network/backends.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/words.h"
#include "controllers/manager/cluster/node_pods.h"

void backends_deinit(void *state)
{
    struct backends *backends = state;
    selection_deinit(&backends->selection);
    records_clear(&backends->triggers);
    links_clear(&backends->slices);
    records_clear(&backends->balanced);
}

void backends_on_service(struct sync *s, const struct val *before, const struct val *after)
{
    struct backends *backends = s->state;
    selection_note_holder(s, &backends->selection, before, after);
    if (after == NULL) {
        records_remove(&backends->triggers, meta_key(s->arena, before));
    }
}

void backends_on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    static const char *const paths[] = {
        "metadata.uid",  "metadata.labels", "metadata.deletionTimestamp",
        "spec.nodeName", "status.podIPs",   "status.phase"};
    struct backends *backends = s->state;
    if (!val_has(before, "status.podIPs") && !val_has(after, "status.podIPs")) {
        return; /* it is no endpoint */
    }
    bool matters = pod_is_ready(before) != pod_is_ready(after);
    for (size_t i = 0; i < ARRAY_LEN(paths) && !matters; i++) {
        matters = !val_equal(val_at(before, paths[i]), val_at(after, paths[i]));
    }
    if (matters) {
        selection_note_pod(s, &backends->selection, before, after);
    }
}

void backends_on_node(struct sync *s, const struct val *before, const struct val *after)
{
    struct backends *backends = s->state;
    OBJECTS_EACH (pod, node_pods_of_changed_silence(s, before, after)) {
        selection_note_pod(s, &backends->selection, NULL, pod);
    }
}

bool backends_are_selected(const struct val *service)
{
    return val_count(service, "spec.selector") > 0 &&
           !val_str_is(service, "spec.type", "ExternalName");
}

struct val *backends_new_object(struct arena *a, const struct val *service)
{
    struct val *object = val_new_map(a);
    val_carry(a, object, service, "metadata.namespace");
    val_carry(a, object, service, "metadata.labels");
    meta_set_label(a, object, "service.kubernetes.io/headless",
                   val_str_is(service, "spec.clusterIP", "None") ? "" : NULL);
    return object;
}

const char *backends_trigger_time(struct sync *s, const struct val *service, struct objects pods)
{
    struct backends *backends = s->state;
    int64_t *latest_us = records_ensure(&backends->triggers, s->key, sizeof(*latest_us));
    const int64_t known_us = *latest_us;
    int64_t earliest_us = INT64_MAX;
    OBJECTS_EACH (pod, pods) {
        int64_t time_us = timestamp_at(meta_condition(pod, "Ready"), "lastTransitionTime");
        earliest_us = time_us > known_us && time_us < earliest_us ? time_us : earliest_us;
        *latest_us = time_us > *latest_us ? time_us : *latest_us;
    }
    if (known_us == 0) {
        earliest_us = meta_created_us(service);
        *latest_us = earliest_us > *latest_us ? earliest_us : *latest_us;
    }
    return earliest_us != INT64_MAX ? timestamp_text(s->arena, earliest_us, TIMESTAMP_SECONDS)
                                    : NULL;
}

/* A word for each family that the pod serves, and one for each class of ports in it. */
static struct val *offers_of(struct arena *a, const struct val *service,
                             const struct service_ports *ports, const struct val *pod)
{
    const struct port_offers offered = service_ports_offered(ports, pod);
    struct val *offers = val_new_list(a);
    VAL_EACH (family, val_at(service, "spec.ipFamilies")) {
        if (backend_address(a, pod, family->string) == NULL) {
            continue;
        }
        words_add(a, offers, family->string);
        for (size_t i = 0; i < offered.n; i++) {
            words_addf(a, offers, "%s/%" PRId64, family->string, offered.items[i].class);
        }
    }
    return offers;
}

/* Peers call such a pod by its DNS name, so no other pod can take its traffic. */
static bool has_own_name(const struct val *service, const struct val *pod)
{
    return val_str_is(service, "spec.clusterIP", "None") && val_has(pod, "spec.hostname") &&
           val_str_is(pod, "spec.subdomain", meta_name(service));
}

struct dict backends_withdrawn(struct sync *s, const struct val *service,
                               const struct service_ports *ports, struct objects pods)
{
    struct arena *a = s->arena;
    struct dict withdrawn = {.arena = a};
    struct dict served = {.arena = a};
    struct objects silent = objects_with_room(a, pods.n);
    OBJECTS_EACH (pod, pods) {
        if (pod_is_ready(pod) && node_pod_is_silent(s, pod) && !has_own_name(service, pod)) {
            silent.items[silent.n++] = pod;
        }
    }
    OBJECTS_EACH (pod, silent.n > 0 ? pods : silent) {
        if (node_pod_is_ready(s, pod) && !meta_is_deleting(pod) && node_of_pod(s, pod) != NULL) {
            VAL_EACH (offer, offers_of(a, service, ports, pod)) {
                dict_add(&served, val_slice(offer, ""));
            }
        }
    }
    OBJECTS_EACH (pod, silent) {
        bool is_spare = true;
        VAL_EACH (offer, offers_of(a, service, ports, pod)) {
            is_spare = is_spare && dict_get(&served, val_slice(offer, "")) != NULL;
        }
        if (is_spare) {
            dict_add(&withdrawn, slice_str(meta_name(pod)));
        }
    }
    return withdrawn;
}

bool backend_serves(const struct dict *withdrawn, const struct val *pod)
{
    return pod_is_ready(pod) && dict_get(withdrawn, slice_str(meta_name(pod))) == NULL;
}

const char *backend_address(struct arena *a, const struct val *pod, const char *family)
{
    VAL_EACH (entry, val_at(pod, "status.podIPs")) {
        struct ip ip;
        if (ip_parse(val_slice(entry, "ip"), &ip) && str_eq(ip_family(&ip), family)) {
            return pod_has_ended(pod) ? NULL : ip_text(a, &ip);
        }
    }
    return NULL;
}

struct val *backend_identity(struct arena *a, const struct val *service, const struct val *pod)
{
    struct val *identity = val_new_map(a);
    if (val_str_is(pod, "spec.subdomain", meta_name(service))) {
        val_add_nonempty(a, identity, "hostname", val_str(pod, "spec.hostname"));
    }
    val_add_nonempty(a, identity, "nodeName", val_str(pod, "spec.nodeName"));
    struct val *target = val_add(identity, "targetRef", val_new_map(a));
    val_add_nonempty(a, target, "kind", "Pod");
    val_add_nonempty(a, target, "name", meta_name(pod));
    val_add_nonempty(a, target, "uid", meta_uid(pod));
    val_add_nonempty(a, target, "namespace", meta_namespace(pod));
    return identity;
}

const char *backend_ports_key(struct arena *a, const struct val *ports)
{
    struct val *texts = val_new_list(a);
    VAL_EACH (port, ports) {
        const char *text =
            str_printf(a, "%s %" PRId64 " %s %s", val_str(port, "name"), val_int(port, "port"),
                       val_str(port, "protocol"), val_str(port, "appProtocol"));
        words_add(a, texts, text);
    }
    val_sort_strings(texts);
    return kube_json_text(a, texts);
}
