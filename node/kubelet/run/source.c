/* source.c - the pods that the API server has bound to this node. */
#include "node/kubelet/run/record.h"

#define SCRATCH_BYTES 32768u

const char *pods_uid_behind(const struct val *stored)
{
    return pod_is_mirror(stored) ? meta_annotation(stored, POD_MIRROR_ANNOTATION)
                                 : meta_uid(stored);
}

const struct val *pods_stored(const struct node_pods *pods, const struct val *pod)
{
    const struct val *stored = follower_get(pods->bound, meta_namespace(pod), meta_name(pod));
    return stored != NULL && str_eq(pods_uid_behind(stored), meta_uid(pod)) ? stored : NULL;
}

void pods_offer(struct node_pods *pods, const struct val *pod)
{
    struct pod_record *r = pod_record_find(pods, meta_uid(pod));
    if (pod_is_mirror(pod) || !pod_uid_is_plain(meta_uid(pod)) || (r != NULL && r->gone)) {
        return;
    }
    struct arena *a = xarena_create(SCRATCH_BYTES);
    struct val *marked = val_clone(a, pod);
    meta_set_annotation(a, marked, POD_SOURCE_ANNOTATION, "api");
    if (r == NULL) {
        r = pod_record_add(pods, a, marked);
    } else {
        meta_set_annotation(a, marked, POD_SEEN_ANNOTATION,
                            meta_annotation(r->machine.pod, POD_SEEN_ANNOTATION));
        pod_machine_want(&r->machine, a, marked);
        netpol_pods_changed(pods->netpol);
    }
    arena_destroy(&a);
    r->wants_resize = pod_size_differs(pod, r->machine.pod);
    if (r->wants_resize) {
        pods_judge_resize(r, pod); /* before a step reports the new generation */
    }
    pod_record_wake(r);
}

static void on_pod(void *arg, const struct val *before, const struct val *after)
{
    struct node_pods *pods = arg;
    const struct val *pod = after != NULL ? after : before;
    struct pod_record *r = pod_record_find(pods, pods_uid_behind(pod));
    pod_addresses_see(pods, before, after);
    if (pod_is_mirror(pod)) {
        periodic_wake(&pods->mirror_keeper);
    } else if (after != NULL) {
        pods_offer(pods, after);
    } else if (r != NULL) {
        pod_record_drop(r);
    }
    if (r != NULL && meta_revision(pod) >= meta_revision(r->sync.reply)) {
        pod_status_forget_reply(r);
    }
    if (r != NULL) {
        pod_status_touch(r);
    }
}

static void on_pods_listed(void *arg)
{
    struct node_pods *pods = arg;
    pod_addresses_see(pods, NULL, NULL);
    if (!pods->api_was_asked) {
        pods->api_was_asked = true;
        periodic_wake(&pods->manifest_reader);
    }
    DICT_EACH (entry, &pods->records) { /* a restored server has older revisions */
        pod_status_forget_reply(entry->value);
    }
    if (!pods->all_known && follower_is_loaded(pods->bound)) {
        periodic_wake(&pods->relister);
        periodic_wake(&pods->mirror_keeper);
    }
}

/* What pod_service_variables reads. Every kubelet holds every Service. */
static const char *const *const service_paths =
    CACHE_KEEP("spec.clusterIP", "spec.ports.name", "spec.ports.protocol", "spec.ports.port");

void pods_follow_api(struct node_pods *pods)
{
    const struct follower_config bound = {
        .resource = KUBE_RESOURCE(pods),
        .fields = str_printf(pods->arena, "spec.nodeName=%s", pods->k->settings->name),
        .changed = on_pod,
        .listed = on_pods_listed,
        .arg = pods,
    };
    const struct follower_config services = {.resource = KUBE_RESOURCE(services),
                                             .kept_paths = service_paths};
    pods->services = follower_start(pods->k->client, &services);
    pods->bound = follower_start(pods->k->client, &bound);
}
