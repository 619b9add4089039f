/* fit.c - requests against what a node has left. */
#include <stdlib.h>

#include "base/mem.h"
#include "base/scratch.h"
#include "controllers/scheduler/devices.h"

static const struct {
    const char *name, *shortage;
    const char *padding; /* what a container without a request counts in a score */
} basics[N_BASIC] = {
    [BASIC_CPU] = {"cpu", "Insufficient cpu", "100m"},
    [BASIC_MEMORY] = {"memory", "Insufficient memory", "200Mi"},
    [BASIC_STORAGE] = {"ephemeral-storage", "Insufficient ephemeral-storage", NULL},
};

enum basic_resource basic_resource_named(const char *name)
{
    enum basic_resource i = BASIC_CPU;
    while (i < N_BASIC && !str_eq(name, basics[i].name)) {
        i++;
    }
    return i;
}

static void read_basics(const struct val *list, int64_t amounts[N_BASIC])
{
    for (size_t i = 0; i < N_BASIC; i++) {
        struct quantity q = quantities_get(list, basics[i].name);
        amounts[i] = i == BASIC_CPU ? quantity_milli(q) : quantity_value(q);
    }
}

static bool lacks_requests(const struct val *pod)
{
    POD_EACH_CONTAINER (container, pod) {
        const struct val *requests = val_at(container, "resources.requests");
        if (!val_has(requests, "cpu") || !val_has(requests, "memory")) {
            return true;
        }
    }
    return false;
}

/* After its containers have shrunk, a pod holds its old totals until its own cgroup has too. */
static const struct val *held_requests(struct arena *a, const struct val *pod)
{
    struct val *requests = pod_requests(a, pod, POD_WITH_STATUS);
    if (val_has(pod, "status.allocatedResources") && val_has(pod, "status.resources.requests")) {
        quantities_max(a, requests, val_at(pod, "status.allocatedResources"));
        quantities_max(a, requests, val_at(pod, "status.resources.requests"));
    }
    return requests;
}

static const struct val *padded_requests(struct arena *a, const struct val *pod,
                                         const struct val *exact)
{
    struct val *padded = val_clone(a, pod);
    bool has_own = val_count(pod, "spec.resources.requests") > 0;
    POD_EACH_CONTAINER (container, padded) {
        struct val *requests = val_ensure(a, container, "resources.requests", VAL_MAP);
        for (size_t i = 0; basics[i].padding != NULL; i++) {
            if (!val_has(has_own ? exact : requests, basics[i].name)) {
                val_set_str(a, requests, basics[i].name, basics[i].padding);
            }
        }
    }
    return held_requests(a, padded);
}

struct demand fit_demand(struct arena *a, const struct val *pod)
{
    struct demand demand = {0};
    const struct val *requests = held_requests(a, pod);
    read_basics(requests, demand.exact);
    read_basics(lacks_requests(pod) ? padded_requests(a, pod, requests) : requests, demand.padded);
    memcpy(demand.arriving, demand.padded, sizeof(demand.arriving));
    if (val_has(pod, "spec.resources")) {
        struct val *plain = val_clone(a, pod);
        val_unset(plain, "spec.resources");
        read_basics(padded_requests(a, plain, NULL), demand.arriving);
    }
    struct other_request **end = &demand.others;
    VAL_EACH (request, requests) {
        if (basic_resource_named(request->key) == N_BASIC) {
            *end = xcalloc(1, sizeof(**end) + request->key_len + 1);
            (*end)->amount = quantity_value(quantity_of(request));
            memcpy((*end)->name, request->key, request->key_len);
            end = &(*end)->next;
        }
    }
    return demand;
}

void demand_deinit(struct demand *demand)
{
    while (demand->others != NULL) {
        struct other_request *first = demand->others;
        demand->others = first->next;
        free(first);
    }
}

bool demand_equal(const struct demand *x, const struct demand *y)
{
    const struct other_request *left = x->others;
    const struct other_request *right = y->others;
    while (left != NULL && right != NULL && left->amount == right->amount &&
           str_eq(left->name, right->name)) {
        left = left->next;
        right = right->next;
    }
    return left == right && memcmp(x->exact, y->exact, sizeof(x->exact)) == 0 &&
           memcmp(x->padded, y->padded, sizeof(x->padded)) == 0;
}

static int64_t other_amount(const struct demand *demand, const char *name)
{
    for (const struct other_request *r = demand->others; r != NULL; r = r->next) {
        if (str_eq(r->name, name)) {
            return r->amount;
        }
    }
    return 0;
}

static int64_t capacity_of(const struct sched_node *node, const char *name)
{
    return quantity_value(quantities_get(val_at(node->object, "status.allocatable"), name));
}

void fit_read_capacity(struct sched_node *node)
{
    read_basics(val_at(node->object, "status.allocatable"), node->capacity);
    node->pods_max = capacity_of(node, "pods");
}

static struct usage basic_usage(const struct demand *demand, const struct sched_node *node,
                                size_t i, bool padded)
{
    return (struct usage){
        .used = padded ? node->padded[i] : node->exact[i],
        .wanted = padded ? demand->arriving[i] : demand->exact[i],
        .capacity = node->capacity[i],
    };
}

/* Few pods ask for other resources, so the node keeps no sums of them. */
static struct usage other_usage(const char *name, int64_t wanted, const struct sched_node *node)
{
    if (wanted == 0) {
        return (struct usage){0};
    }
    struct usage usage = {.wanted = wanted, .capacity = capacity_of(node, name)};
    DICT_EACH_VALUE (const struct sched_pod, other, &node->pods) {
        usage.used += other_amount(&other->demand, name);
    }
    return usage;
}

static enum verdict judge(struct usage usage)
{
    if (usage.wanted == 0 || usage.used + usage.wanted <= usage.capacity) {
        return FITS;
    }
    return usage.wanted > usage.capacity ? UNSUITED : CROWDED;
}

static bool is_ignored(const struct profile *profile, const char *name)
{
    bool listed = val_contains(profile->ignored_resources, name);
    VAL_EACH (group, profile->ignored_groups) {
        listed = listed || slice_eq(val_slice(group, ""), slice_of(name, strcspn(name, "/")));
    }
    return listed && resource_is_extended(name);
}

enum verdict filter_fit(struct cycle *c, const struct sched_node *node)
{
    enum verdict worst =
        node->pods.n < node->pods_max ? FITS : cycle_refuse(c, CROWDED, "Too many pods");
    for (size_t i = 0; i < N_BASIC; i++) {
        enum verdict verdict = judge(basic_usage(&c->pod->demand, node, i, false));
        if (verdict != FITS) {
            worst = cycle_refuse(c, MAX(worst, verdict), basics[i].shortage);
        }
    }
    for (const struct other_request *r = c->pod->demand.others; r != NULL; r = r->next) {
        enum verdict verdict = judge(other_usage(r->name, r->amount, node));
        if (verdict != FITS && !is_ignored(c->profile, r->name) &&
            !extended_is_claimed(c, node, r->name)) {
            worst = cycle_refuse(c, MAX(worst, verdict),
                                 str_printf(c->arena, "Insufficient %s", r->name));
        }
    }
    return worst;
}

static size_t list_usages(const struct demand *demand, const struct sched_node *node,
                          const struct scored_resources *resources, bool padded,
                          struct usage *usages)
{
    for (size_t i = 0; i < resources->n; i++) {
        const struct scored_resource *r = &resources->items[i];
        usages[i] = r->basic < N_BASIC ? basic_usage(demand, node, r->basic, padded)
                                       : other_usage(r->name, other_amount(demand, r->name), node);
        usages[i].weight = r->weight;
    }
    return resources->n;
}

void fit_score(struct cycle *c, const struct sched_node *node, struct plan_row *row)
{
    SCRATCH struct usage usages[SCORED_RESOURCES_MAX];
    size_t n = list_usages(&c->pod->demand, node, &c->profile->fit_resources, true, usages);
    row->fit = (uint8_t)score_fit(c->profile->strategy, usages, n);
    n = list_usages(&c->pod->demand, node, &c->profile->balance_resources, false, usages);
    row->balance = (uint8_t)score_balance(usages, n);
}
