/* relist.c - compares the whole runtime with the records, to find what nothing else has reported.
 *
 * Containers without a pod get a record that is already gone, so the usual steps remove them. */
#include <errno.h>
#include <unistd.h>

#include "node/kubelet/run/job.h"

#define RELIST_MS 20000u
#define EAGER_MS 1000u /* after a failure or a start, when earlier calls may still take effect */
#define EAGER_SPAN_MS 10000u

struct holding {
    uint64_t fingerprint;
    const struct cri_item *item; /* any of the pod's, for its labels */
};

static void gather(struct dict *holdings, const struct cri_item *items)
{
    LINKED_EACH (item, items) {
        const char *uid = item->labels.pod_uid;
        if (!pod_uid_is_plain(uid)) {
            continue; /* no kubelet made it */
        }
        struct holding *holding = dict_ensure(holdings, slice_str(uid), sizeof(*holding));
        holding->item = item;
        holding->fingerprint += pod_item_print(item);
    }
}

/* A label that is fit to be a part of a file's name. */
static const char *as_name(const char *label)
{
    return strchr(label, '/') == NULL ? label : "";
}

static void adopt_orphan(struct node_pods *pods, struct arena *a, const struct cri_item *item,
                         const struct cri_item *containers)
{
    struct val *pod = val_new_map(a);
    val_set_str(a, pod, "apiVersion", "v1");
    val_set_str(a, pod, "kind", "Pod");
    val_set_str(a, pod, "metadata.uid", item->labels.pod_uid);
    val_set_str(a, pod, "metadata.name", as_name(item->labels.pod_name));
    val_set_str(a, pod, "metadata.namespace", as_name(item->labels.pod_namespace));
    meta_set_label(a, pod, NETPOL_UNKNOWN_LABELS, "true");
    val_set_int(a, pod, "spec.terminationGracePeriodSeconds", 1);
    struct val *list = val_ensure(a, pod, "spec.containers", VAL_LIST);
    LINKED_EACH (run, containers) {
        if (str_eq(run->labels.pod_uid, meta_uid(pod)) &&
            val_find(list, "name", run->name) == NULL) {
            val_set_str(a, val_push(list, val_new_map(a)), "name", run->name);
        }
    }
    log_info(pods->k->log, "removing the containers of a pod that is gone",
             F_STR("pod", pod_title(a, pod)));
    struct pod_record *r = pod_record_add(pods, a, pod);
    r->may_be_running = true;
    pod_record_drop(r);
}

/* Logs of pods that went while no kubelet ran. */
static void remove_stale_logs(struct node_pods *pods, struct task *task, struct arena *a)
{
    const char *root = val_str(pods->host.config, "podLogsDir");
    VAL_EACH (name, host_list(a, root)) {
        const char *mark = strrchr(name->string, '_'); /* NAMESPACE_NAME_UID */
        if (mark != strchr(name->string, '_') && pod_record_find(pods, mark + 1) == NULL &&
            !pods_is_held(pods->k, mark + 1)) {
            (void)!host_remove_tree_aside(task, a, path_join(a, root, name->string));
        }
    }
    VAL_EACH (name, host_list(a, CONTAINER_LINKS_DIR)) {
        const char *link = path_join(a, CONTAINER_LINKS_DIR, name->string);
        if (access(link, F_OK) != 0 && errno == ENOENT) {
            (void)unlink(link);
        }
    }
}

uint64_t pods_relist(void *arg, struct task *task, struct arena *a)
{
    struct node_pods *pods = arg;
    struct kubelet *k = pods->k;
    pods_trim_when_quiet(pods);
    pods_report_failures(pods, a);
    if (pods->relist_began_ns != 0) {
        node_timing_end(k, TIMING_RELIST_INTERVAL, NULL, pods->relist_began_ns);
    }
    pods->relist_began_ns = node_timing_begin();
    struct rpc_result sandboxes = rpc_call(k->runtime, task, a, &cri_list_pod_sandbox, NULL);
    struct rpc_result containers = rpc_call(k->runtime, task, a, &cri_list_containers, NULL);
    node_timing_end(k, TIMING_RELIST, NULL, pods->relist_began_ns);
    if (sandboxes.code != 0 || containers.code != 0 || pods->stopping) {
        return EAGER_MS;
    }
    struct dict holdings = {.arena = a};
    const struct cri_item *runs = cri_items_of(a, containers.reply);
    gather(&holdings, cri_items_of(a, sandboxes.reply));
    gather(&holdings, runs);
    DICT_EACH (entry, &pods->records) {
        struct pod_record *r = entry->value;
        const struct holding *holding = dict_get(&holdings, entry->key);
        if (r->fingerprint != (holding != NULL ? holding->fingerprint : 0)) {
            pod_observe_after(r, 0);
        }
    }
    bool knew_all = pods->all_known;
    pods->relisted_ms = loop_now_ms(k->loop);
    pods->static_known = pods->manifests_read;
    pods->all_known =
        pods->manifests_read && (k->client == NULL || follower_is_loaded(pods->bound));
    DICT_EACH (entry, &holdings) {
        const struct holding *holding = entry->value;
        const char *uid = str_of_slice(a, entry->key);
        if (pod_record_find(pods, uid) == NULL && !pods_is_held(k, uid) &&
            (pod_uid_is_static(uid) ? pods->static_known : pods->all_known)) {
            adopt_orphan(pods, a, holding->item, runs);
        }
    }
    if (pods->all_known && !knew_all) {
        remove_stale_logs(pods, task, a);
    }
    return pods->relisted_ms - pods->started_ms < EAGER_SPAN_MS ? EAGER_MS : RELIST_MS;
}
