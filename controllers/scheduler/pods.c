/* pods.c - follow the pods that wait for a node or take room on one. */
#include <stdlib.h>

#include "api/kube/object/silence.h"
#include "base/mem.h"
#include "controllers/frame/records.h"
#include "controllers/scheduler/measure.h"
#include "controllers/scheduler/volumes.h"

static void count(struct sync *s, struct sched_pod *pod, int sign)
{
    struct scheduler *sched = s->state;
    if (pod->node == NULL) {
        return;
    }
    sched_node_count(sched, pod->node, pod, sign);
    relations_count_pod(s, pod, sign);
    volumes_count_user(s, pod, sign);
    sched_wake(s, PLUGIN(SPREAD) | PLUGIN(POD_AFFINITY));
}

void sched_place(struct sync *s, struct sched_pod *pod, struct sched_node *node)
{
    struct sched_node *old = pod->node;
    if (old == node) {
        return;
    }
    count(s, pod, -1);
    pod->node = node;
    free(pod->unsent);
    pod->unsent = NULL;
    count(s, pod, 1);
    if (old != NULL) {
        sched_wake_on(s, old, PLUGINS_OF_NEIGHBORS);
        sched_wake(s, pod->decision != NULL ? PLUGIN(VOLUME_BINDING) | PLUGIN(DEVICES) : 0);
        sched_node_release(s->state, old);
    }
    sched_nominate(s, pod, NULL);
}

void sched_nominate(struct sync *s, struct sched_pod *pod, struct sched_node *node)
{
    struct scheduler *sched = s->state;
    struct sched_node *old = pod->nominated;
    if (old == node) {
        return;
    }
    pod->nominated = node;
    sched_wake(s, old != NULL && old != pod->node ? PLUGINS_OF_NEIGHBORS : 0);
    if (old != NULL) {
        dict_remove(&old->nominated, slice_str(pod->uid));
        sched->n_nominated--;
        sched_node_release(sched, old);
    }
    if (node != NULL) {
        dict_put(&node->nominated, slice_str(pod->uid), pod);
        sched->n_nominated++;
    }
}

void sched_pod_free(struct scheduler *sched, struct sched_pod *pod)
{
    sched_decision_drop(sched, pod);
    demand_deinit(&pod->demand);
    free(pod->unsent);
    free(pod);
}

static void forget(struct sync *s, struct sched_pod *pod)
{
    struct scheduler *sched = s->state;
    sched_move(s, pod, STAGE_BOUND); /* leaves any queue */
    sched_place(s, pod, NULL);
    sched_nominate(s, pod, NULL);
    affinity_count_mentions(s, pod, -1);
    dict_remove(&sched->pods, slice_str(pod->uid));
    size_t *n_pods = records_find(&sched->namespaces, pod->namespace);
    if (--*n_pods == 0) {
        records_remove(&sched->namespaces, pod->namespace);
    }
    sched_pod_free(sched, pod);
}

static void point_at(struct sched_pod *pod, const struct val *object)
{
    const struct val *affinity = val_at(object, "spec.affinity");
    pod->object = object;
    pod->labels = meta_labels(object);
    pod->namespace = meta_namespace(object);
    pod->attraction = val_at(affinity, "podAffinity");
    pod->repulsion = val_at(affinity, "podAntiAffinity");
    pod->deleting = meta_is_deleting(object);
    pod->priority = val_int(object, "spec.priority");
}

static void refresh(struct sync *s, struct sched_pod *pod, const struct val *object)
{
    /* A pod in its first generation has never been resized. */
    bool is_known = pod->object != NULL && val_int(object, "metadata.generation") == 1;
    struct demand demand = is_known ? pod->demand : fit_demand(s->arena, object);
    bool resized = !is_known && !demand_equal(&demand, &pod->demand);
    bool differs =
        resized || pod->deleting != meta_is_deleting(object) ||
        !val_equal(pod->labels, meta_labels(object)) ||
        !val_equal(val_at(pod->object, "spec.affinity"), val_at(object, "spec.affinity"));
    if (differs) {
        count(s, pod, -1);
        affinity_count_mentions(s, pod, -1);
    }
    if (!is_known) {
        demand_deinit(&pod->demand);
        pod->demand = demand;
    }
    point_at(pod, object);
    if (differs) {
        affinity_count_mentions(s, pod, 1);
        count(s, pod, 1);
    }
    if (resized && pod->node != NULL) {
        sched_wake(s, PLUGIN(FIT));
    }
}

static bool differ_at(const struct val *before, const struct val *after, const char *path)
{
    return !val_equal(val_at(before, path), val_at(after, path));
}

static void follow_unbound(struct sync *s, struct sched_pod *pod, const struct val *before)
{
    const struct scheduler *sched = s->state;
    const struct val *after = pod->object;
    if (pod->stage < N_QUEUES && differ_at(before, after, "status.nominatedNodeName")) {
        const char *name = val_str(after, "status.nominatedNodeName");
        sched_nominate(s, pod, name[0] != '\0' ? sched_node_named(s->state, name) : NULL);
    }
    if (differ_at(before, after, "spec") || differ_at(before, after, "metadata.labels") ||
        differ_at(before, after, "status.resourceClaimStatuses") ||
        (meta_annotation(before, SILENCE_REPLACES_ANNOTATION) != NULL &&
         meta_annotation(after, SILENCE_REPLACES_ANNOTATION) == NULL)) {
        pod->edited = true;
        /* The plan of a paused cycle holds results for the old requests, so that cycle ends. */
        bool is_paused = sched->attempt != NULL && sched->attempt->pod == pod;
        if (pod->stage == STAGE_WAITING || (is_paused && differ_at(before, after, "spec"))) {
            sched_move(s, pod, STAGE_BACKOFF);
        }
    }
}

static const struct profile *profile_of(const struct scheduler_config *config,
                                        const struct val *pod)
{
    for (size_t i = 0; i < config->n_profiles; i++) {
        if (val_str_is(pod, "spec.schedulerName", config->profiles[i].name)) {
            return &config->profiles[i];
        }
    }
    return NULL;
}

void sched_pod_changed(struct sync *s, const struct val *before, const struct val *after)
{
    struct scheduler *sched = s->state;
    const char *uid = meta_uid(after != NULL ? after : before);
    struct sched_pod *pod = dict_get(&sched->pods, slice_str(uid));
    const char *node = val_str(after, "spec.nodeName");
    const struct profile *profile = profile_of(sched->config, after);
    bool waits = node[0] == '\0';
    if (after == NULL || pod_has_ended(after) ||
        (waits && (profile == NULL || meta_is_deleting(after)))) {
        if (pod != NULL) {
            forget(s, pod);
        }
        return;
    }
    if (pod == NULL) {
        pod = xcalloc(1, sizeof(*pod) + strlen(uid) + 1);
        stpcpy(pod->uid, uid);
        pod->stage = STAGE_BOUND;
        pod->profile = profile;
        dict_put(&sched->pods, slice_str(pod->uid), pod);
        ++*(size_t *)records_ensure(&sched->namespaces, meta_namespace(after), sizeof(size_t));
    }
    if (!pod->deleting && meta_is_deleting(after) &&
        silence_of(cached_get(s->cache, KUBE_RESOURCE(nodes), "", node)) != SILENCE_NONE) {
        sched_wake(s, PLUGINS_ALL); /* its replacement may now preempt */
    }
    refresh(s, pod, after);
    if (!waits) {
        if (pod->stage == STAGE_BINDING) {
            sched_measure_binding(s, pod);
        }
        sched_move(s, pod, STAGE_BOUND);
        sched_place(s, pod, sched_node_named(sched, node));
        sched_decision_drop(sched, pod);
        return;
    }
    if (pod->stage == STAGE_BOUND) { /* it is new, or the store was restored from a backup */
        sched_place(s, pod, NULL);
        sched_move(s, pod, STAGE_ACTIVE);
    }
    follow_unbound(s, pod, before);
}
