/* current.c - how new the rules are, on this node and on the others.
 *
 * A quiet watch does not show whether it is current. So a new pod's node lists the policies of its
 * namespace once, and compares their versions. Other nodes tell their revision in their Leases. */
#include <inttypes.h>

#include "api/task/periodic.h"
#include "base/hash.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"
#include "node/netpol/shell.h"

#define REVISION_ANNOTATION "pintle/policies-revision"
#define NODES_MAX "100" /* over: their Leases are not read */
#define LOOK_FIRST_MS 2u
#define LOOK_MAX_MS 250u
#define LAG_MAX_MS 250u       /* of a watch behind a list; over: its connection is given up */
#define SILENCE_MAX_MS 35000u /* above the time between bookmarks, below that until NotReady */
#define LIST_PAUSE_MS 10000u  /* between two lists that pods ask for */

static const struct val *list_metadata(struct netpol *n, struct task *task, struct arena *a,
                                       const char *path)
{
    const struct kube_call call = {
        .path = path,
        .accept = "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,"
                  "application/json",
        .timeout_ms = KUBE_CLIENT_CALL_MS};
    struct val *reply = NULL;
    int status = kube_client_wait(n->config.client, task, &call, a, &reply);
    return status == 200 && meta_revision(reply) != 0 ? reply : NULL;
}

/* --- this node --- */

static uint64_t print_of(const struct val *policy)
{
    const char *name = meta_name(policy);
    return hash64(name, strlen(name)) * (2 * (uint64_t)meta_revision(policy) + 1);
}

static bool has_policies_of(const struct netpol *n, struct arena *a, const char *namespace,
                            const struct val *list)
{
    uint64_t difference = 0;
    VAL_EACH (policy, val_get(list, "items")) {
        difference += print_of(policy);
    }
    struct objects own = cached_list(&n->model.cache, a, KUBE_RESOURCE(networkpolicies), namespace);
    OBJECTS_EACH (policy, own) {
        difference -= print_of(policy);
    }
    return list != NULL && difference == 0;
}

static void hurry(struct netpol *n, enum netpol_table which, bool hurried[NETPOL_TABLES])
{
    uint64_t now_ms = loop_now_ms(n->config.client->loop);
    if (!hurried[which] && now_ms - n->sources[which].started_ms >= LIST_PAUSE_MS) {
        hurried[which] = true;
        netpol_list_again(n, which);
    }
}

/* Addresses are not kept for a node that was cut off until it was NotReady. */
static bool has_missed_peers(struct netpol *n, bool hurried[NETPOL_TABLES])
{
    uint64_t now_ms = loop_now_ms(n->config.client->loop);
    bool has_missed = false;
    for (enum netpol_table which = NETPOL_NAMESPACES; which <= NETPOL_PODS; which++) {
        const struct netpol_source *source = &n->sources[which];
        const struct cache_table *table = n->model.tables[which];
        bool is_silent = table->loaded && now_ms - source->heard_ms > SILENCE_MAX_MS;
        if (is_silent) { /* a failed list is repeated anyway, and a long one has to get to its end */
            hurry(n, which, hurried);
        }
        has_missed |= is_silent || (table->loaded && table->failing);
    }
    return has_missed;
}

bool netpol_catch_up(struct netpol *n, struct task *task, struct arena *a, const struct val *pod,
                     uint64_t deadline_ms, const bool *canceled)
{
    const struct cache_table *table = n->model.tables[NETPOL_POLICIES];
    const char *namespace = meta_namespace(pod);
    const struct val *list = NULL;
    bool hurried[NETPOL_TABLES] = {false};
    uint64_t listed_ms = 0;
    uint64_t pause_ms = 0;
    do {
        if (table->loaded && table->revision < meta_revision(pod) && list == NULL) {
            list = list_metadata(n, task, a, kube_path_of(a, table->resource, namespace, ""));
            listed_ms = loop_now_ms(task_loop(task));
            pause_ms = list == NULL ? LOOK_MAX_MS : pause_ms;
        }
        if (table->loaded &&
            (table->revision >= meta_revision(pod) || has_policies_of(n, a, namespace, list))) {
            if (!netpol_model_selects(&n->model, pod) || !has_missed_peers(n, hurried)) {
                return true;
            }
        } else if (list != NULL && loop_now_ms(task_loop(task)) - listed_ms > LAG_MAX_MS) {
            hurry(n, NETPOL_POLICIES, hurried);
        }
    } while (task_sleep(task, task_back_off(&pause_ms, LOOK_FIRST_MS, LOOK_MAX_MS)) && !*canceled &&
             loop_now_ms(task_loop(task)) < deadline_ms);
    return false;
}

/* --- the other nodes --- */

/* A node without a stamp would never answer, because it enforces no policies. */
static bool is_stamped(const struct val *lease)
{
    return meta_annotation(lease, REVISION_ANNOTATION) != NULL;
}

/* A node without peers will list them later than it has read its Lease. */
void netpol_stamp_lease(const struct netpol *n, struct arena *a, struct val *lease)
{
    int64_t revision = 0;
    if (n != NULL) {
        revision = n->names_no_peers ? meta_revision(lease) : n->settled_revision;
    }
    if (revision != 0 || !is_stamped(lease)) {
        meta_set_annotation(a, lease, REVISION_ANNOTATION, str_printf(a, "%" PRId64, revision));
    }
}

void netpol_unstamp_lease(struct val *lease)
{
    if (is_stamped(lease)) {
        val_remove(val_at(lease, "metadata.annotations"), REVISION_ANNOTATION);
    }
}

static int64_t revision_of(const struct val *lease)
{
    int64_t revision = 0;
    return str_to_int(str_or(meta_annotation(lease, REVISION_ANNOTATION), ""), &revision) ? revision
                                                                                          : 0;
}

static int by_revision(const struct val *x, const struct val *y)
{
    return (revision_of(x) > revision_of(y)) - (revision_of(x) < revision_of(y));
}

static bool is_cut_off(struct netpol *n, struct task *task, struct arena *a, const char *name)
{
    const char *path = kube_path_of(a, KUBE_RESOURCE(nodes), "", name);
    return meta_condition_is(kube_client_call(n->config.client, task, a, "GET", path, NULL).object,
                             "Ready", "Unknown");
}

int64_t netpol_ask_nodes(struct netpol *n, struct task *task, struct arena *a, int64_t wanted)
{
    const char *path = kube_path_of(a, KUBE_RESOURCE(leases), "kube-node-lease", "");
    const struct val *list = list_metadata(n, task, a, str_printf(a, "%s?limit=" NODES_MAX, path));
    if (list == NULL || !val_str_is(list, "metadata.continue", "")) {
        return NETPOL_NO_ANSWER;
    }
    val_sort(val_get(list, "items"), by_revision);
    VAL_EACH (lease, val_get(list, "items")) {
        if (is_stamped(lease) && revision_of(lease) < wanted &&
            !str_eq(meta_name(lease), n->config.settings.node_name) &&
            !is_cut_off(n, task, a, meta_name(lease))) {
            return revision_of(lease) > 0 ? revision_of(lease) : 0;
        }
    }
    return wanted;
}
