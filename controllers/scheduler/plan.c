/* plan.c - find the plan that a pod shares with the other pods of its template. */
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "base/mem.h"
#include "controllers/scheduler/cycle.h"

#define PLAN_BYTES 8192u
/* The least recently used plans go. Making one again costs a walk over the pods that concern it. */
#define PLANS_BYTES_MAX ((size_t)16 << 20)
#define PLAN_IDLE_MAX_US (5 * TIMESTAMP_SECOND)

static const char *const spec_fields[] = {"nodeSelector", "affinity", "tolerations",
                                          "topologySpreadConstraints", NULL};

/* What depends on other objects: a pod's default spread, and which of its labels matter. */
struct kin {
    const struct val *siblings, *service_labels, *labels;
};

struct signature {
    struct slice text;
    size_t rows_len; /* the part at its start on which the rows depend */
};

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

static void sign_rows(struct bytes *signature, const struct sched_pod *pod, struct objects ports)
{
    bytes_add(signature, pod->demand.exact, sizeof(pod->demand.exact));
    bytes_add(signature, pod->demand.arriving, sizeof(pod->demand.arriving));
    for (const struct other_request *r = pod->demand.others; r != NULL; r = r->next) {
        sign_text(signature, r->name);
        bytes_add(signature, &r->amount, sizeof(r->amount));
    }
    sign_text(signature, "");
    sign_text(signature, pod->profile->name);
    sign_tree(signature, val_at(pod->object, "spec.nodeSelector"));
    sign_tree(signature, val_at(pod->object, "spec.affinity.nodeAffinity"));
    sign_tree(signature, val_at(pod->object, "spec.tolerations"));
    OBJECTS_EACH (port, ports) {
        sign_tree(signature, port);
    }
    sign_text(signature, "");
}

/* All that a plan may depend on. Volumes and devices are left to the cycle. */
static struct signature signature_of(struct cycle *c, struct kin kin)
{
    const struct sched_pod *pod = c->pod;
    struct pod_needs needs = sched_needs(c->arena, pod->object);
    struct bytes text = {0};
    sign_rows(&text, pod, needs.ports);
    size_t rows_len = text.len;
    const int64_t numbers[] = {(int64_t)needs.n_images, needs.features, pod->priority};
    bytes_add(&text, numbers, sizeof(numbers));
    sign_text(&text, pod->namespace);
    sign_text(&text, val_str(pod->object, "spec.preemptionPolicy"));
    sign_tree(&text, val_at(pod->object, "spec.topologySpreadConstraints"));
    sign_tree(&text, pod->attraction);
    sign_tree(&text, pod->repulsion);
    sign_tree(&text, kin.labels);
    sign_tree(&text, spread_label_facts(c, kin.siblings));
    sign_tree(&text, kin.siblings);
    sign_tree(&text, kin.service_labels);
    for (const char **image = needs.images; *image != NULL; image++) {
        sign_text(&text, *image);
    }
    size_t len = text.len;
    return (struct signature){slice_of(str_take_bytes(c->arena, &text), len), rows_len};
}

static struct row_table *share_table(struct scheduler *sched, struct slice key)
{
    struct row_table *table = dict_get(&sched->tables, key);
    if (table == NULL) {
        size_t bytes = sizeof(*table) + sched->layout.n * sizeof(struct plan_row) + key.len;
        table = xcalloc(1, bytes);
        table->bytes = bytes;
        table->key = slice_of(memcpy(table->rows + sched->layout.n, key.data, key.len), key.len);
        dict_put(&sched->tables, table->key, table);
        sched->plans_bytes += bytes;
    }
    table->n_plans++;
    return table;
}

static void release_table(struct scheduler *sched, struct row_table *table)
{
    if (--table->n_plans == 0) {
        dict_remove(&sched->tables, table->key);
        sched->plans_bytes -= table->bytes;
        free(table);
    }
}

static struct val *common_fields(struct arena *a, const struct sched_pod *pod, struct kin kin)
{
    struct val *common = val_new_map(a);
    struct val *spec = val_add(common, "spec", val_new_map(a));
    VAL_EACH (field, val_get(pod->object, "spec")) {
        if (str_in(field->key, spec_fields)) {
            val_push(spec, val_copy(a, field));
        }
    }
    val_set_str(a, common, "metadata.namespace", pod->namespace);
    val_set(a, common, "metadata.labels", val_copy(a, kin.labels));
    return common;
}

void plan_count(struct sync *s, struct plan *plan, const struct sched_node *node,
                const struct sched_pod *pod, int sign)
{
    if (node != NULL && node->is_listed && node->slot < plan->n_counted) {
        spread_count(plan->hard_spread, node, pod, sign);
        spread_count(plan->soft_spread, node, pod, sign);
        affinity_count(s, plan->affinity, node, pod, sign);
    }
}

static void read_rules(struct cycle *c, struct plan *plan)
{
    plan->tolerations = val_at(plan->pod, "spec.tolerations");
    plan->node_affinity = val_at(plan->pod, "spec.affinity.nodeAffinity");
    plan->selects_nodes = plan->node_affinity != NULL || val_has(plan->pod, "spec.nodeSelector");
    plan->needs = sched_needs(plan->arena, c->pod->object);
}

struct plan *plan_sketch(struct cycle *c)
{
    struct plan *plan = xarena_alloc(c->arena, sizeof(*plan));
    *plan = (struct plan){.arena = c->arena, .profile = c->profile, .pod = c->pod->object};
    read_rules(c, plan);
    return plan;
}

static void read_needs(struct cycle *c, struct plan *plan)
{
    struct arena *a = plan->arena;
    read_rules(c, plan);
    for (size_t i = 0; i < plan->needs.ports.n; i++) {
        plan->needs.ports.items[i] = val_copy(a, plan->needs.ports.items[i]);
    }
    size_t n_names = 0;
    while (plan->needs.images[n_names] != NULL) {
        n_names++;
    }
    const struct sched_image **next = plan->images =
        xarena_calloc(a, n_names + 1, sizeof(*plan->images));
    for (size_t i = 0; i < n_names; i++) {
        *next = dict_get(&c->sched->images, slice_str(plan->needs.images[i]));
        next += *next != NULL;
    }
    if (plan->images[0] != NULL) {
        plan->image_scores = xarena_calloc(a, c->sched->layout.n, sizeof(*plan->image_scores));
    }
}

static struct plan *create(struct cycle *c, struct signature signature, struct kin kin)
{
    struct arena *a = xarena_create(PLAN_BYTES);
    struct plan *plan = xarena_alloc(a, sizeof(*plan));
    *plan = (struct plan){
        .arena = a,
        .profile = c->profile,
        .signature = slice_of(str_of_slice(a, signature.text), signature.text.len),
        .pod = common_fields(a, c->pod, kin),
        .siblings = val_copy(a, kin.siblings),
        .service_labels = val_copy(a, kin.service_labels),
        .table = share_table(c->sched, slice_of(signature.text.data, signature.rows_len)),
    };
    plan->rows = plan->table->rows;
    read_needs(c, plan);
    if ((c->profile->filters & PLUGIN(NODE_AFFINITY)) != 0) {
        plan->named_nodes = sched_named_nodes(a, plan->pod);
    }
    plan->hard_spread = spread_create(c, plan, "DoNotSchedule");
    if (plan->named_nodes == NULL || plan->named_nodes->n != 1) {
        plan->soft_spread = spread_create(c, plan, "ScheduleAnyway");
    }
    plan->affinity = affinity_create(c->sync, plan);
    relations_add_plan(c, plan);
    dict_put(&c->sched->plans, plan->signature, plan);
    return plan;
}

static void drop_oldest(struct scheduler *sched)
{
    struct plan *plan = TAILQ_FIRST(&sched->plans_by_use);
    struct arena *a = plan->arena;
    relations_remove_plan(sched, plan);
    dict_remove(&sched->plans, plan->signature);
    TAILQ_REMOVE(&sched->plans_by_use, plan, by_use);
    sched->plans_bytes -= plan->bytes;
    release_table(sched, plan->table);
    free(plan->refusal);
    arena_destroy(&a);
}

struct plan *plan_for(struct cycle *c)
{
    struct scheduler *sched = c->sched;
    struct kin kin = {spread_owner_selector(c), spread_service_labels(c),
                      affinity_relevant_labels(c)};
    struct signature signature = signature_of(c, kin);
    struct plan *plan = dict_get(&sched->plans, signature.text);
    if (plan != NULL) {
        TAILQ_REMOVE(&sched->plans_by_use, plan, by_use);
    } else {
        plan = create(c, signature, kin);
    }
    TAILQ_INSERT_TAIL(&sched->plans_by_use, plan, by_use);
    plan->used_at_us = c->sync->now_us;
    sched->plans_bytes -= plan->bytes;
    plan->bytes = PLAN_BYTES + arena_used(plan->arena);
    sched->plans_bytes += plan->bytes;
    const struct plan *oldest;
    while ((oldest = TAILQ_FIRST(&sched->plans_by_use)) != plan &&
           (sched->plans_bytes > PLANS_BYTES_MAX ||
            oldest->used_at_us < plan->used_at_us - PLAN_IDLE_MAX_US)) {
        drop_oldest(sched);
    }
    return plan;
}

void plans_drop(struct scheduler *sched)
{
    while (!TAILQ_EMPTY(&sched->plans_by_use)) {
        drop_oldest(sched);
    }
}
