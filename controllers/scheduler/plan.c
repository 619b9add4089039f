/* plan.c - find the plan that a pod shares with the other pods of its template. */
#include <stdlib.h>

#include "controllers/scheduler/cycle.h"

#define PLAN_BYTES 8192u

static const char *const spec_fields[] = {
    "schedulerName", "priority",    "preemptionPolicy",          "nodeSelector",
    "affinity",      "tolerations", "topologySpreadConstraints", NULL};

/* All that a plan may depend on, shaped like a pod. Volumes and devices are left to the cycle. */
static struct val *signature_of(struct cycle *c)
{
    struct arena *a = c->arena;
    const struct sched_pod *pod = c->pod;
    struct val *signature = val_new_map(a);
    struct val *spec = val_add(signature, "spec", val_new_map(a));
    VAL_EACH (field, val_get(pod->object, "spec")) {
        if (str_in(field->key, spec_fields)) {
            val_add(spec, field->key, val_clone(a, field));
        }
    }
    val_set_str(a, signature, "metadata.namespace", pod->namespace);
    val_set(a, signature, "metadata.labels", val_clone(a, pod->labels));
    val_add(signature, "ports", sched_host_ports(a, pod->object));
    val_add(signature, "images", sched_image_names(a, pod->object));
    val_add(signature, "features", sched_needed_features(a, pod->object));
    val_set_int(a, signature, "containers",
                (int64_t)(val_count(pod->object, "spec.containers") +
                          val_count(pod->object, "spec.initContainers")));
    val_put(a, signature, "siblings", spread_owner_selector(c));
    val_put(a, signature, "otherDemand", val_clone(a, pod->demand.others));
    struct val *demand = val_add(signature, "demand", val_new_list(a));
    for (size_t i = 0; i < N_BASIC; i++) {
        val_push(demand, val_new_int(a, pod->demand.exact[i]));
        val_push(demand, val_new_int(a, pod->demand.arriving[i]));
    }
    return signature;
}

void plan_count(struct sync *s, struct plan *plan, const struct sched_node *node,
                const struct sched_pod *pod, int sign)
{
    if (node != NULL && node->object != NULL) {
        plan->rows[node->slot].filtered = false;
        plan->rows[node->slot].scored = false;
        spread_count(plan->hard_spread, node, pod, sign);
        spread_count(plan->soft_spread, node, pod, sign);
        affinity_count(s, plan->affinity, node, pod, sign);
    }
}

static struct plan *create(struct cycle *c, const struct val *signature, uint64_t hash)
{
    struct arena *a = xarena_create(PLAN_BYTES);
    struct plan *plan = xarena_alloc(a, sizeof(*plan));
    *plan = (struct plan){
        .arena = a,
        .profile = c->profile,
        .pod = val_copy(a, signature),
        .hash = hash,
        .rows = xarena_calloc(a, c->sched->layout.n, sizeof(*plan->rows)),
    };
    if ((c->profile->filters & PLUGIN(NODE_AFFINITY)) != 0) {
        plan->named_nodes = sched_named_nodes(a, plan->pod);
    }
    plan->hard_spread = spread_create(c, plan, "DoNotSchedule");
    if (val_count(plan->named_nodes, "") != 1) {
        plan->soft_spread = spread_create(c, plan, "ScheduleAnyway");
    }
    plan->affinity = affinity_create(c->sync, plan);
    bool minds_others = plan->hard_spread != NULL || plan->soft_spread != NULL ||
                        c->pod->attraction != NULL || c->pod->repulsion != NULL;
    const struct dict *others = minds_others ? &c->sched->pods : &c->sched->with_affinity;
    DICT_EACH (entry, others) {
        const struct sched_pod *other = entry->value;
        plan_count(c->sync, plan, other->node, other, 1);
    }
    return plan;
}

static void drop_last(struct scheduler *sched)
{
    struct plan *plan = sched->plans[--sched->n_plans];
    struct arena *a = plan->arena;
    free(plan->refusal);
    arena_destroy(&a);
}

struct plan *plan_for(struct cycle *c)
{
    struct scheduler *sched = c->sched;
    const struct val *signature = signature_of(c);
    uint64_t hash = val_hash(signature);
    size_t i = 0;
    while (i < sched->n_plans &&
           (sched->plans[i]->hash != hash || !val_equal(sched->plans[i]->pod, signature))) {
        i++;
    }
    if (i == PLANS_MAX) {
        drop_last(sched);
        i--;
    }
    if (i == sched->n_plans) {
        sched->plans[i] = create(c, signature, hash);
        sched->n_plans++;
    }
    struct plan *plan = sched->plans[i];
    memmove(sched->plans + 1, sched->plans, i * sizeof(*sched->plans));
    sched->plans[0] = plan;
    return plan;
}

void plans_drop(struct scheduler *sched)
{
    while (sched->n_plans > 0) {
        drop_last(sched);
    }
}
