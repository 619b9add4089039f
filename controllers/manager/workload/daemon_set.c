/* daemon_set.c - keep one pod of a DaemonSet on each node that it fits.
 *
 * A sync first corrects the number of pods on each node. The rolling update takes a step only when
 * there is nothing to correct. Both see only the nodes that are not settled (daemon_set_memory.h).
 */

#include "base/back_off.h"
#include "base/mem.h"
#include "controllers/frame/records.h"
#include "controllers/manager/all.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/daemon_set_memory.h"
#include "controllers/manager/workload/daemon_set_pod.h"
#include "controllers/manager/workload/pods.h"
#include "controllers/manager/workload/revisions.h"

#define GENERATION_ANNOTATION "deprecated.daemonset.template.generation"
#define GENERATION_LABEL "pod-template-generation"
#define CREATIONS_PER_SYNC_MAX 250
#define FAILURE_DELAY_MAX_S INT64_C(900)
#define FAILURE_MEMORY_S (2 * FAILURE_DELAY_MAX_S)

/* Slows the replacement of pods that a kubelet keeps rejecting. Its key extends the set's key, and
 * is queued to forget it. */
struct failure_record {
    int64_t last_us, delay_s;
};

struct site {
    size_t n_pods;
    const struct val *node; /* NULL: it is gone */
    enum daemon_fit fit;
    const struct val *first;              /* the pod that the status counts; it may be leaving */
    const struct val *updated, *outdated; /* the active pods that stay */
};

struct daemons {
    struct sync *sync;
    const struct val *set;
    struct revisions history;
    struct val *model;
    struct daemon_memory *memory;
    struct dict sites; /* by node name */
    int64_t n_settled; /* further nodes, which have their pod */
    int64_t n_wanted;  /* with those */
    bool surges;
    struct objects to_delete, to_fill; /* pods; nodes */
};

static bool is_updated(const struct daemons *d, const struct val *pod)
{
    const char *generation = meta_annotation(d->set, GENERATION_ANNOTATION);
    return revisions_is_up_to_date(&d->history, pod) ||
           (generation != NULL && val_str_is(meta_labels(pod), GENERATION_LABEL, generation));
}

static bool is_available(const struct daemons *d, const struct val *pod)
{
    return pod != NULL && pods_check_available(d->sync, d->set, pod);
}

static void plan_deletion(struct daemons *d, const struct val *pod)
{
    d->to_delete.items[d->to_delete.n++] = pod;
}

static void plan_creation(struct daemons *d, const struct site *site)
{
    d->to_fill.items[d->to_fill.n++] = site->node;
}

static struct site *site_named(struct daemons *d, const char *node)
{
    return dict_ensure(&d->sites, slice_str(node), sizeof(struct site));
}

static void forget_failure(struct sync *s)
{
    struct daemon_state *state = s->state;
    const struct failure_record *record = records_find(&state->failures, s->key);
    int64_t due_us = record != NULL ? seconds_after(record->last_us, FAILURE_MEMORY_S) : TIME_NEVER;
    if (due_us <= s->now_us) {
        records_remove(&state->failures, s->key);
    } else {
        sync_enqueue_at(s, s->key, due_us);
    }
}

static void remove_ended(struct daemons *d, const struct val *pod, const char *node)
{
    struct sync *s = d->sync;
    if (val_str_is(pod, "status.phase", "Succeeded")) {
        act_event(s, d->set, "Normal", "SucceededDaemonPod",
                  "Found succeeded daemon pod %s/%s on node %s, will try to delete it",
                  s->namespace, meta_name(pod), node);
        plan_deletion(d, pod);
        return;
    }
    const char *key = str_printf(s->arena, "%s/%s/%" PRId64 "/%s", s->key, meta_uid(d->set),
                                 val_int(d->set, "metadata.generation"), node);
    struct daemon_state *state = s->state;
    struct failure_record *record = records_ensure(&state->failures, key, sizeof(*record));
    int64_t due_us = seconds_after(record->last_us, record->delay_s);
    if (due_us > s->now_us) {
        sync_enqueue_at(s, s->key, due_us);
        return;
    }
    record->last_us = s->now_us;
    record->delay_s = (int64_t)back_off_next((uint64_t)record->delay_s, 1, FAILURE_DELAY_MAX_S);
    sync_enqueue_at(s, key, seconds_after(s->now_us, FAILURE_MEMORY_S));
    act_event(s, d->set, "Warning", "FailedDaemonPod",
              "Found failed daemon pod %s/%s on node %s, will try to kill it", s->namespace,
              meta_name(pod), node);
    plan_deletion(d, pod);
}

/* Give a pod its place on its node, or plan its deletion. Earlier pods take precedence. */
static void place_pod(struct daemons *d, const struct val *pod)
{
    const char *node = daemon_pod_node(pod);
    struct site *site = site_named(d, node);
    site->n_pods++;
    if (node[0] == '\0' || (meta_is_deleting(pod) && pod_has_ended(pod))) {
        return;
    }
    site->first = site->first != NULL ? site->first : pod;
    /* The pod garbage collector removes the pods that are bound to a deleted node. */
    if (meta_is_deleting(pod) || (site->node == NULL && val_has(pod, "spec.nodeName"))) {
        return;
    }
    const struct val **place = is_updated(d, pod) ? &site->updated : &site->outdated;
    bool is_taken = d->surges ? *place != NULL : site->updated != NULL || site->outdated != NULL;
    if (site->fit != DAEMON_UNWANTED && pod_has_ended(pod)) {
        remove_ended(d, pod, node);
    } else if (site->fit == DAEMON_UNWANTED || is_taken) {
        plan_deletion(d, pod);
    } else {
        *place = pod;
    }
}

static int bound_and_old_first(const struct val *x, const struct val *y)
{
    int order = order_of(val_has(y, "spec.nodeName"), val_has(x, "spec.nodeName"));
    return order != 0 ? order : order_of(meta_created_us(x), meta_created_us(y));
}

/* Only pods that share a node need sorting, and there are usually none. */
static void place_pods(struct daemons *d, struct objects pods)
{
    struct dict seen = {.arena = d->sync->arena};
    struct dict shared = {.arena = d->sync->arena};
    OBJECTS_EACH (pod, pods) {
        struct slice node = slice_str(daemon_pod_node(pod));
        if (!dict_add(&seen, node)) {
            dict_add(&shared, node);
        }
    }
    struct objects rivals = objects_with_room(d->sync->arena, pods.n);
    OBJECTS_EACH (pod, pods) {
        if (dict_get(&shared, slice_str(daemon_pod_node(pod))) != NULL) {
            rivals.items[rivals.n++] = pod;
        } else {
            place_pod(d, pod);
        }
    }
    objects_sort(rivals, bound_and_old_first);
    OBJECTS_EACH (rival, rivals) {
        place_pod(d, rival);
    }
}

static void correct_sites(struct daemons *d, struct objects pods)
{
    struct arena *a = d->sync->arena;
    d->to_delete = objects_with_room(a, pods.n);
    d->to_fill = objects_with_room(a, d->memory->nodes.n);
    d->n_wanted = d->n_settled = d->memory->settled.n;
    DICT_EACH (entry, &d->memory->nodes) {
        const char *name = (const char *)entry->key.data;
        struct site *site = site_named(d, name);
        site->node = cached_get(d->sync->cache, KUBE_RESOURCE(nodes), "", name);
        site->fit = site->node != NULL ? daemon_pod_fit(d->model, site->node) : DAEMON_UNWANTED;
        d->n_wanted += site->fit == DAEMON_WANTED;
    }
    place_pods(d, pods);
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        bool is_vacant =
            d->surges ? site->updated == NULL && site->outdated == NULL : site->first == NULL;
        if (is_vacant && site->fit == DAEMON_WANTED) {
            plan_creation(d, site);
        } else if (site->updated != NULL && site->outdated != NULL &&
                   (!pod_is_ready(site->outdated) || is_available(d, site->updated))) {
            plan_deletion(d, site->outdated);
        }
    }
}

static int64_t update_bound(const struct daemons *d, const char *name, int64_t total)
{
    const struct val *bounds = val_at(d->set, "spec.updateStrategy.rollingUpdate");
    return amount_of(d->sync->arena, val_at(bounds, name), total, ROUND_UP);
}

/* In both kinds of update an old pod that is not available is replaced at once. */
static void roll_by_deleting(struct daemons *d)
{
    int64_t budget = larger_of(update_bound(d, "maxUnavailable", d->n_wanted), 1);
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        bool counts = site->fit == DAEMON_WANTED || (site->node != NULL && site->first != NULL);
        budget -= counts && !is_available(d, site->updated) && !is_available(d, site->outdated);
    }
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        if (site->outdated != NULL && (!is_available(d, site->outdated) || budget-- > 0)) {
            plan_deletion(d, site->outdated);
        }
    }
}

static void roll_by_surging(struct daemons *d)
{
    int64_t budget = update_bound(d, "maxSurge", d->n_wanted);
    int64_t n_spare = d->n_settled - d->n_wanted;
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        budget -= site->updated != NULL && site->outdated != NULL;
        n_spare += is_available(d, site->updated) || is_available(d, site->outdated);
    }
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        if (site->outdated == NULL || site->updated != NULL) {
            continue;
        }
        bool serves = is_available(d, site->outdated);
        if (site->fit == DAEMON_WANTED && (!serves || budget-- > 0)) {
            plan_creation(d, site);
        } else if (site->fit != DAEMON_WANTED && serves && n_spare-- > 0) {
            plan_deletion(d, site->outdated);
        }
    }
}

static void report(const struct daemons *d)
{
    int64_t n_scheduled = d->n_settled;
    int64_t n_misplaced = 0;
    int64_t n_ready = d->n_settled;
    int64_t n_available = d->n_settled;
    int64_t n_updated = d->n_settled;
    DICT_EACH_VALUE (const struct site, site, &d->sites) {
        if (site->first != NULL && site->fit == DAEMON_WANTED) {
            n_scheduled++;
            n_ready += pod_is_ready(site->first);
            n_available += is_available(d, site->first);
            n_updated += is_updated(d, site->first);
        } else if (site->first != NULL && site->node != NULL) {
            n_misplaced++;
        }
    }
    struct arena *a = d->sync->arena;
    struct val *changed = val_clone(a, d->set);
    struct val *status = val_ensure(a, changed, "status", VAL_MAP);
    val_set_int(a, status, "desiredNumberScheduled", d->n_wanted);
    val_set_int(a, status, "currentNumberScheduled", n_scheduled);
    val_set_int(a, status, "updatedNumberScheduled", n_updated);
    val_set_int(a, status, "numberMisscheduled", n_misplaced);
    val_set_int(a, status, "numberReady", n_ready);
    val_set_int(a, status, "numberAvailable", n_available);
    val_set_int(a, status, "numberUnavailable", d->n_wanted - n_available);
    workload_report(d->sync, KUBE_RESOURCE(daemonsets), d->set, changed);
}

/* After a refusal another node goes first, so a node whose pod is always refused blocks none. */
static void create_pods(const struct daemons *d)
{
    struct sync *s = d->sync;
    size_t n = d->to_fill.n;
    bool was_refused = workload_last_failure(s, "POST", KUBE_RESOURCE(pods)) != NULL;
    size_t first = was_refused && n > 0 ? sync_random(s) % n : 0;
    for (size_t i = 0; i < n && i < CREATIONS_PER_SYNC_MAX && sync_may_create(s); i++) {
        const char *node = meta_name(d->to_fill.items[(first + i) % n]);
        pods_create(s, d->set, daemon_pod_for(s->arena, d->model, node), (int64_t)i);
    }
}

static void settle_sites(const struct daemons *d)
{
    DICT_EACH (entry, &d->sites) {
        const struct site *site = entry->value;
        bool is_served = site->fit == DAEMON_WANTED && site->n_pods == 1 &&
                         is_available(d, site->updated) &&
                         str_eq(revisions_label_of(site->updated), d->history.latest);
        if (is_served || (site->fit != DAEMON_WANTED && site->n_pods == 0)) {
            daemon_memory_settle(d->memory, (const char *)entry->key.data, site->updated);
        }
    }
}

/* Find the pods of the unsettled nodes. Returns false when the sync has to end. */
static bool load(struct daemons *d, struct objects *pods)
{
    struct sync *s = d->sync;
    struct daemon_state *state = s->state;
    d->memory = daemon_memory_for(s, &state->memories, d->set);
    const struct objects known = daemon_memory_pods(s->arena, d->memory);
    struct adoption adoption = {KUBE_RESOURCE(daemonsets), KUBE_RESOURCE(pods), .owner = d->set,
                                .known = &known};
    if (!adoption_claim(s, &adoption, pods) ||
        !revisions_load(s, KUBE_RESOURCE(daemonsets), d->set, &d->history)) {
        return false;
    }
    if (d->memory->revision == NULL) {
        d->memory->revision = xstrdup(d->history.latest);
    } else if (!str_eq(d->memory->revision, d->history.latest)) {
        daemon_memory_forget(&state->memories, d->set);
        sync_enqueue(s, s->key);
        return false;
    }
    return true;
}

static void sync_set(struct sync *s)
{
    struct arena *a = s->arena;
    const struct val *set = sync_object(s, KUBE_RESOURCE(daemonsets));
    if (set == NULL) {
        forget_failure(s);
        return;
    }
    struct daemons d = {.sync = s, .set = set, .sites = {.arena = a}};
    struct objects pods;
    if (meta_is_deleting(set) || !load(&d, &pods)) {
        return;
    }
    d.model = daemon_pod_model(a, set);
    meta_set_label(a, d.model, REVISIONS_POD_LABEL, d.history.latest);
    meta_set_label(a, d.model, GENERATION_LABEL, meta_annotation(set, GENERATION_ANNOTATION));
    bool rolls = val_str_is(set, "spec.updateStrategy.type", "RollingUpdate");
    d.surges = rolls && update_bound(&d, "maxSurge", 1) > 0;

    correct_sites(&d, pods);
    sync_pursue(s, set, d.n_wanted, d.n_settled + (int64_t)objects_where(a, pods, pod_is_ready).n);
    if (rolls && d.to_delete.n + d.to_fill.n == 0) {
        (d.surges ? roll_by_surging : roll_by_deleting)(&d);
    }
    pods_delete(s, set, d.to_delete);
    create_pods(&d);
    report(&d);
    revisions_trim(s, &d.history, pods);
    settle_sites(&d);
}

static void on_set(struct sync *s, const struct val *before, const struct val *after)
{
    struct daemon_state *state = s->state;
    if (after == NULL || meta_is_deleting(after)) {
        daemon_memory_forget(&state->memories, before);
    }
    sync_enqueue_object(s, before, after);
}

static void on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    struct daemon_state *state = s->state;
    daemon_memories_note_pod(&state->memories, before, after);
    adoption_enqueue(s, before, after);
}

static void on_node(struct sync *s, const struct val *before, const struct val *after)
{
    struct daemon_state *state = s->state;
    if (before == NULL || after == NULL) {
        daemon_memories_note_node(&state->memories, meta_name(after != NULL ? after : before));
        sync_enqueue_all(s, KUBE_RESOURCE(daemonsets), "");
        return;
    }
    if (val_equal(meta_labels(before), meta_labels(after)) &&
        val_equal(val_at(before, "spec.taints"), val_at(after, "spec.taints"))) {
        return;
    }
    daemon_memories_note_node(&state->memories, meta_name(after));
    OBJECTS_EACH (set, cached_list(s->cache, s->arena, KUBE_RESOURCE(daemonsets), "")) {
        const struct val *model = daemon_pod_model(s->arena, set);
        enum daemon_fit fit = daemon_pod_fit(model, after);
        /* As upstream, a healthy set leaves its status alone when only new pods are kept away. */
        bool is_healthy = val_int(set, "status.numberUnavailable") == 0 &&
                          val_int(set, "status.numberMisscheduled") == 0;
        if (fit != daemon_pod_fit(model, before) && (fit != DAEMON_MAY_STAY || !is_healthy)) {
            sync_enqueue_object(s, NULL, set);
        }
    }
}

static void deinit(void *arg)
{
    struct daemon_state *state = arg;
    records_clear(&state->failures);
    daemon_memories_clear(&state->memories);
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(daemonsets), on_set},
    {KUBE_RESOURCE(pods), on_pod},
    {KUBE_RESOURCE(controllerrevisions), adoption_enqueue},
    {KUBE_RESOURCE(nodes), on_node},
    {0},
};

const struct controller daemon_set_controller = {
    .name = "daemonset-controller",
    .alias = "daemonset",
    .account = "daemon-set-controller",
    .watches = watches,
    .sync = sync_set,
    .state_bytes = sizeof(struct daemon_state),
    .deinit = deinit,
};
