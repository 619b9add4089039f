/* plan.c - find the plan that a pod shares with the other pods of its template. */
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "controllers/scheduler/cycle.h"

#define PLAN_BYTES 8192u

static const char *const spec_fields[] = {
    "schedulerName", "priority",    "preemptionPolicy",          "nodeSelector",
    "affinity",      "tolerations", "topologySpreadConstraints", NULL};

static void sign_text(struct bytes *signature, const char *text)
{
    bytes_add(signature, text, strlen(text) + 1);
}

static void sign_tree(struct bytes *signature, const struct val *tree)
{
    if (tree != NULL) {
        kube_json_write(signature, tree);
    }
    sign_text(signature, "");
}

/* All that a plan may depend on. Volumes and devices are left to the cycle. */
static struct slice signature_of(struct cycle *c, const struct val *siblings)
{
    const struct sched_pod *pod = c->pod;
    struct pod_needs needs = sched_needs(c->arena, pod->object);
    struct bytes signature = {0};
    const size_t numbers[] = {needs.ports.n, needs.n_containers, needs.features};
    bytes_add(&signature, numbers, sizeof(numbers));
    bytes_add(&signature, pod->demand.exact, sizeof(pod->demand.exact));
    bytes_add(&signature, pod->demand.arriving, sizeof(pod->demand.arriving));
    for (const struct other_request *r = pod->demand.others; r != NULL; r = r->next) {
        sign_text(&signature, r->name);
        bytes_add(&signature, &r->amount, sizeof(r->amount));
    }
    sign_text(&signature, "");
    sign_text(&signature, pod->namespace);
    sign_tree(&signature, pod->labels);
    sign_tree(&signature, siblings);
    const struct val *spec = val_get(pod->object, "spec");
    for (const char *const *field = spec_fields; *field != NULL; field++) {
        sign_tree(&signature, val_get(spec, *field));
    }
    for (size_t i = 0; i < needs.ports.n; i++) {
        sign_tree(&signature, needs.ports.items[i]);
    }
    for (const char **image = needs.images; *image != NULL; image++) {
        sign_text(&signature, *image);
    }
    size_t len = signature.len;
    return slice_of(str_take_bytes(c->arena, &signature), len);
}

static struct val *common_fields(struct arena *a, const struct sched_pod *pod)
{
    struct val *common = val_new_map(a);
    struct val *spec = val_add(common, "spec", val_new_map(a));
    VAL_EACH (field, val_get(pod->object, "spec")) {
        if (str_in(field->key, spec_fields)) {
            val_push(spec, val_copy(a, field));
        }
    }
    val_set_str(a, common, "metadata.namespace", pod->namespace);
    val_set(a, common, "metadata.labels", val_copy(a, pod->labels));
    return common;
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

static struct plan *create(struct cycle *c, struct slice signature, const struct val *siblings)
{
    struct arena *a = xarena_create(PLAN_BYTES);
    struct plan *plan = xarena_alloc(a, sizeof(*plan));
    *plan = (struct plan){
        .arena = a,
        .profile = c->profile,
        .signature = slice_of(str_of_slice(a, signature), signature.len),
        .pod = common_fields(a, c->pod),
        .siblings = val_copy(a, siblings),
        .needs = sched_needs(a, c->pod->object),
        .rows = xarena_calloc(a, c->sched->layout.n, sizeof(*plan->rows)),
    };
    for (size_t i = 0; i < plan->needs.ports.n; i++) {
        plan->needs.ports.items[i] = val_copy(a, plan->needs.ports.items[i]);
    }
    if ((c->profile->filters & PLUGIN(NODE_AFFINITY)) != 0) {
        plan->named_nodes = sched_named_nodes(a, plan->pod);
    }
    plan->hard_spread = spread_create(c, plan, "DoNotSchedule");
    if (plan->named_nodes == NULL || plan->named_nodes->n != 1) {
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
    const struct val *siblings = spread_owner_selector(c);
    struct slice signature = signature_of(c, siblings);
    size_t i = 0;
    while (i < sched->n_plans && !slice_eq(sched->plans[i]->signature, signature)) {
        i++;
    }
    if (i == PLANS_MAX) {
        drop_last(sched);
        i--;
    }
    if (i == sched->n_plans) {
        sched->plans[i] = create(c, signature, siblings);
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
