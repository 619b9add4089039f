/* relations.c - which placed pods concern which plans.
 *
 * A pod concerns a plan if a selector of one may match the other. Both have *traits*, the topics of
 * their own labels, and *queries*, the topics of their selectors' anchors. The cache has the pods by
 * trait, and the other three indexes are kept here. They may yield too much, but never too little.
 */
#include "controllers/frame/records.h"
#include "controllers/scheduler/cycle.h"

#define ANY_NAMESPACE "*"
#define INDEXED_PODS_MAX 20000u /* more, or most of all pods: they are counted node by node */

struct query *query_add(struct arena *a, struct query **queries, const struct val *selector,
                        const struct val *labels)
{
    struct query *query = xarena_alloc(a, sizeof(*query));
    *query = (struct query){.next = *queries, .anchors = anchors_of(a, selector, labels)};
    return *queries = query;
}

static void add_topics(struct dict *set, const char **topics)
{
    for (; *topics != NULL; topics++) {
        dict_add(set, slice_str(*topics));
    }
}

static struct dict traits_of(struct arena *a, const char *namespace, const struct val *labels)
{
    struct dict topics = {.arena = a};
    add_topics(&topics, anchor_topics_of_labels(a, namespace, labels));
    add_topics(&topics, anchor_topics_of_labels(a, ANY_NAMESPACE, labels));
    return topics;
}

/* `name` must be unique, and valid as long as the member is filed. */
static void file_under(struct dict *index, const struct dict *topics, struct slice name,
                       const void *member, int sign)
{
    DICT_EACH (topic, topics) {
        const char *key = (const char *)topic->key.data;
        struct dict *members = records_ensure(index, key, sizeof(*members));
        if (sign > 0) {
            dict_put(members, name, member);
        } else if (dict_remove(members, name) != NULL && members->n == 0) {
            dict_deinit(members);
            records_remove(index, key);
        }
    }
}

static void file_plan(struct scheduler *sched, const struct plan *plan, int sign)
{
    struct slice name =
        slice_of(&plan->arena, sizeof(struct arena *)); /* shorter than its signature */
    file_under(&sched->plans_by_query, &plan->query_topics, name, plan, sign);
    file_under(&sched->plans_by_trait, &plan->trait_topics, name, plan, sign);
}

static void count_once(struct cycle *c, struct plan *plan, struct sched_pod *pod)
{
    if (pod != NULL && pod->visit != c->sched->n_visits) {
        pod->visit = c->sched->n_visits;
        plan_count(c->sync, plan, pod->node, pod, 1);
    }
}

static void count_anchored(struct cycle *c, struct plan *plan, const char *namespace,
                           struct anchor anchor)
{
    OBJECTS_EACH (pod, anchor_pods(c->sync->cache, c->arena, namespace, anchor)) {
        count_once(c, plan, dict_get(&c->sched->pods, slice_str(meta_uid(pod))));
    }
}

/* An index's pods that may concern a new plan. */
struct lead {
    struct lead *next;
    const char *namespace;
    struct anchor anchor;
};

/* Prepend a lead unless it has no pods. Returns their number. */
static size_t add_lead(struct cycle *c, struct lead **leads, const char *namespace,
                       struct anchor anchor)
{
    size_t n_pods = anchor_count(c->sync->cache, namespace, anchor);
    if (n_pods > 0) {
        struct lead *lead = xarena_alloc(c->arena, sizeof(*lead));
        *lead = (struct lead){*leads, namespace, anchor};
        *leads = lead;
    }
    return n_pods;
}

/* Returns the number of pods of the new leads. */
static size_t grant(struct cycle *c, struct plan *plan, const struct query *query,
                    struct lead **leads)
{
    const char *home = meta_namespace(plan->pod);
    struct anchor anchor = anchor_rarest(c->sync->cache, home, query->anchors);
    uint32_t n_before = plan->query_topics.n;
    add_topics(
        &plan->query_topics,
        anchor_topics(plan->arena, query->crosses_namespaces ? ANY_NAMESPACE : home, anchor));
    if (plan->query_topics.n == n_before) {
        return 0;
    }
    if (!query->crosses_namespaces) {
        return add_lead(c, leads, home, anchor);
    }
    size_t n_pods = 0;
    DICT_EACH (namespace, &c->sched->namespaces) {
        n_pods += add_lead(c, leads, (const char *)namespace->key.data, anchor);
    }
    return n_pods;
}

void relations_add_plan(struct cycle *c, struct plan *plan)
{
    struct scheduler *sched = c->sched;
    struct query *queries = NULL;
    spread_queries(c->arena, plan->hard_spread, &queries);
    spread_queries(c->arena, plan->soft_spread, &queries);
    affinity_queries(c->arena, c->pod, &queries);
    plan->query_topics = (struct dict){.arena = plan->arena};
    plan->trait_topics = traits_of(plan->arena, meta_namespace(plan->pod), meta_labels(plan->pod));
    struct lead *leads = NULL;
    size_t n_pods = 0;
    for (; queries != NULL; queries = queries->next) {
        n_pods += grant(c, plan, queries, &leads);
    }
    DICT_EACH (topic, &plan->trait_topics) {
        const struct dict *pods = dict_get(&sched->pods_by_query, topic->key);
        n_pods += pods != NULL ? pods->n : 0;
    }
    file_plan(sched, plan, 1);
    if (n_pods > MIN(INDEXED_PODS_MAX, sched->pods.n / 2)) {
        return;
    }
    plan->n_counted = sched->layout.n;
    sched->n_visits++;
    for (; leads != NULL; leads = leads->next) {
        count_anchored(c, plan, leads->namespace, leads->anchor);
    }
    DICT_EACH (topic, &plan->trait_topics) {
        const struct dict *pods = dict_get(&sched->pods_by_query, topic->key);
        for (size_t i = 0; pods != NULL && i < pods->n; i++) {
            count_once(c, plan, pods->entries[i].value);
        }
    }
}

void relations_complete(struct cycle *c)
{
    struct plan *plan = c->plan;
    while (plan->n_counted < c->sched->layout.n && !cycle_pauses(c)) {
        const struct sched_node *node = c->sched->layout.nodes[plan->n_counted++];
        DICT_EACH_VALUE (const struct sched_pod, pod, &node->pods) {
            plan_count(c->sync, plan, node, pod, 1);
        }
    }
}

void relations_remove_plan(struct scheduler *sched, struct plan *plan)
{
    file_plan(sched, plan, -1);
}

static void count_in_plans(struct sync *s, const struct dict *index, const struct dict *topics,
                           const struct sched_pod *pod, int sign)
{
    const struct scheduler *sched = s->state;
    DICT_EACH (topic, topics) {
        const struct dict *plans = dict_get(index, topic->key);
        for (size_t i = 0; plans != NULL && i < plans->n; i++) {
            struct plan *plan = plans->entries[i].value;
            if (plan->visit != sched->n_visits) {
                plan->visit = sched->n_visits;
                plan_count(s, plan, pod->node, pod, sign);
            }
        }
    }
}

void relations_count_pod(struct sync *s, struct sched_pod *pod, int sign)
{
    struct scheduler *sched = s->state;
    struct arena *a = s->arena;
    struct query *queries = NULL;
    struct dict topics = {.arena = a};
    affinity_queries(a, pod, &queries);
    for (; queries != NULL; queries = queries->next) {
        /* The first anchor, because the pod must find the same topics when it leaves. */
        add_topics(&topics,
                   anchor_topics(a, queries->crosses_namespaces ? ANY_NAMESPACE : pod->namespace,
                                 queries->anchors[0]));
    }
    file_under(&sched->pods_by_query, &topics, slice_str(pod->uid), pod, sign);
    sched->n_visits++;
    count_in_plans(s, &sched->plans_by_trait, &topics, pod, sign);
    if (sched->plans_by_query.n > 0) {
        topics = traits_of(a, pod->namespace, pod->labels);
        count_in_plans(s, &sched->plans_by_query, &topics, pod, sign);
    }
}

void relations_deinit(struct scheduler *sched)
{
    struct dict *const indexes[] = {&sched->plans_by_query, &sched->plans_by_trait,
                                    &sched->pods_by_query};
    for (size_t i = 0; i < ARRAY_LEN(indexes); i++) {
        DICT_EACH (entry, indexes[i]) {
            dict_deinit(entry->value);
        }
        records_clear(indexes[i]);
    }
}
