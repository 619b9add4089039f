/* scheduler.c - the scheduler as a controller.
 *
 * One key runs the cycles and sends nothing, so it never waits for the server. Each pod has a key
 * of its own, which writes the result.
 */
#include <stdlib.h>

#include "controllers/frame/records.h"
#include "controllers/scheduler/cycle.h"
#include "controllers/scheduler/measure.h"

#define CYCLES_PER_SYNC 32u /* then the pods' keys get their turn, even within a slice */
#define SCRATCH_BYTES 65536u

static void sync_key(struct sync *s)
{
    struct scheduler *sched = s->state;
    if (!str_eq(s->key, CYCLES_KEY)) {
        struct sched_pod *pod = dict_get(&sched->pods, slice_str(s->key));
        if (pod != NULL) {
            sched_carry_out(s, pod);
        }
        return;
    }
    sync_skip_rest(s);
    for (unsigned i = 0; i < CYCLES_PER_SYNC; i++) {
        struct sched_pod *pod = sched->attempt != NULL ? sched->attempt->pod : sched_next_pod(s);
        if (pod == NULL) {
            return;
        }
        cycle_run(s, pod);
        arena_reset(sched->scratch);
        if (sched->attempt != NULL || sync_slice_is_over(s)) {
            break;
        }
    }
    sync_enqueue(s, CYCLES_KEY);
}

static const char *namespace_of(const struct sync *s)
{
    const struct scheduler *sched = s->state;
    const struct sched_pod *pod = dict_get(&sched->pods, slice_str(s->key));
    return pod != NULL ? pod->namespace : "";
}

static void outdate_plans(struct scheduler *sched)
{
    sched->plans_are_stale = true;
    sched_catch_up(sched);
}

static void on_namespace(struct sync *s, const struct val *before, const struct val *after)
{
    if (!val_equal(meta_labels(before), meta_labels(after))) {
        outdate_plans(s->state);
        sched_wake(s, PLUGIN(POD_AFFINITY));
    }
}

static void on_service(struct sync *s, const struct val *before, const struct val *after)
{
    struct scheduler *sched = s->state;
    selection_file_holder(s, &sched->services, before, after);
}

/* Let the pods that wait for a claim look again. A NULL `name` stands for any device claim. */
static void enqueue_preparing(struct sync *s, const char *namespace, const char *name)
{
    const struct scheduler *sched = s->state;
    if (namespace[0] == '\0') {
        return;
    }
    DICT_EACH_VALUE (const struct sched_pod, pod, &sched->preparing) {
        if (str_eq(namespace, pod->namespace) &&
            (name == NULL || dict_get(&pod->decision->volumes, slice_str(name)) != NULL)) {
            sync_enqueue(s, pod->uid);
        }
    }
}

/* Storage and devices. */
static void on_supply(struct sync *s, const struct val *before, const struct val *after)
{
    struct scheduler *sched = s->state;
    const struct val *object = after != NULL ? after : before;
    supply_note(s, &sched->supply, before, after);
    sched_wake(s, str_eq(s->resource->group, "resource.k8s.io") ? PLUGIN(DEVICES)
                                                                : PLUGINS_OF_VOLUMES);
    if (s->resource == KUBE_RESOURCE(persistentvolumes)) {
        const struct val *marks[] = {val_at(before, "spec.claimRef"),
                                     val_at(after, "spec.claimRef")};
        for (size_t i = 0; i < ARRAY_LEN(marks); i++) {
            enqueue_preparing(s, val_str(marks[i], "namespace"), val_str(marks[i], "name"));
        }
    } else if (s->resource == KUBE_RESOURCE(persistentvolumeclaims)) {
        enqueue_preparing(s, meta_namespace(object), meta_name(object));
    } else if (s->resource == KUBE_RESOURCE(resourceclaims)) {
        enqueue_preparing(s, meta_namespace(object), NULL);
    }
}

/* Its limits apply to one node. A node that is not known yet wakes the pods when it comes. */
static void on_csi_node(struct sync *s, const struct val *before, const struct val *after)
{
    const struct scheduler *sched = s->state;
    struct sched_node *node =
        dict_get(&sched->nodes, slice_str(meta_name(after != NULL ? after : before)));
    if (node != NULL) {
        sched_wake_on(s, node, PLUGIN(VOLUME_LIMITS));
    }
}

static void on_device_class(struct sync *s, const struct val *before, const struct val *after)
{
    outdate_plans(s->state); /* their rows know which resources a class provides */
    sched_wake(s, PLUGIN(FIT));
    on_supply(s, before, after);
}

static void init(void *state, const struct controller_settings *settings)
{
    struct scheduler *sched = state;
    const char *error = NULL;
    sched->arena = xarena_create(0);
    sched->scratch = xarena_create(SCRATCH_BYTES);
    sched->sieve.progress.arena = xarena_create(0);
    sched->attempt_arena = xarena_create(SCRATCH_BYTES);
    sched->config = settings->scheduler != NULL ? settings->scheduler
                                                : scheduler_config_read(sched->arena, NULL, &error);
    ASSERT(error == NULL);
    sched->lowest_priority = INT64_MAX;
    sched->metrics = sched_measure_create(sched->arena, sched->config);
    TAILQ_INIT(&sched->plans_by_use);
    TAILQ_INIT(&sched->nodes_by_help);
}

static void deinit(void *state)
{
    struct scheduler *sched = state;
    plans_drop(sched);
    for (size_t i = 0; i < N_QUEUES; i++) {
        heap_deinit(&sched->queues[i]);
    }
    DICT_EACH (entry, &sched->pods) {
        sched_pod_free(sched, entry->value);
    }
    DICT_EACH (entry, &sched->nodes) {
        sched_node_free(entry->value);
    }
    dict_clear(&sched->images, free);
    dict_deinit(&sched->pods);
    dict_deinit(&sched->nodes);
    dict_deinit(&sched->plans);
    dict_deinit(&sched->tables);
    relations_deinit(sched);
    records_clear(&sched->namespaces);
    records_clear(&sched->claim_users);
    records_clear(&sched->mentions);
    records_clear(&sched->stale_nodes);
    selection_deinit(&sched->services);
    supply_deinit(&sched->supply);
    dict_deinit(&sched->preparing);
    dict_deinit(&sched->assumed);
    arena_destroy(&sched->layout.arena);
    arena_destroy(&sched->attempt_arena);
    arena_destroy(&sched->sieve.progress.arena);
    arena_destroy(&sched->scratch);
    arena_destroy(&sched->arena);
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(pods), sched_pod_changed},
    {KUBE_RESOURCE(nodes), sched_node_changed},
    {KUBE_RESOURCE(namespaces), on_namespace},
    {KUBE_RESOURCE(services), on_service},
    {KUBE_RESOURCE(replicationcontrollers), NULL},
    {KUBE_RESOURCE(replicasets), NULL},
    {KUBE_RESOURCE(statefulsets), NULL},
    {KUBE_RESOURCE(poddisruptionbudgets), NULL},
    {KUBE_RESOURCE(persistentvolumeclaims), on_supply},
    {KUBE_RESOURCE(persistentvolumes), on_supply},
    {KUBE_RESOURCE(storageclasses), on_supply},
    {KUBE_RESOURCE(csinodes), on_csi_node},
    {KUBE_RESOURCE(csidrivers), on_supply},
    {KUBE_RESOURCE(csistoragecapacities), on_supply},
    {KUBE_RESOURCE(volumeattachments), on_supply},
    {KUBE_RESOURCE(resourceclaims), on_supply},
    {KUBE_RESOURCE(resourceslices), on_supply},
    {KUBE_RESOURCE(devicetaintrules), on_supply},
    {KUBE_RESOURCE(deviceclasses), on_device_class},
    {0},
};

const struct controller scheduler_controller = {
    .name = "scheduler",
    .agent = "kube-scheduler",
    .watches = watches,
    .optional = KUBE_RESOURCE(devicetaintrules),
    .sync = sync_key,
    .namespace_of = namespace_of,
    .state_bytes = sizeof(struct scheduler),
    .init = init,
    .deinit = deinit,
};
