/* affinity.c - affinity and anti-affinity between pods, in both directions. */
#include "controllers/frame/records.h"
#include "controllers/scheduler/cycle.h"

#define OTHER_VALUE "(other)" /* it is no valid label value, so no selector names it */

/* A sum for each value of one node label. That of domain 0 stays 0. */
struct tally {
    const struct topology *topology;
    int64_t sums[];
};

struct affinity {
    const struct plan *plan;
    const char *namespace;
    const struct val *labels, *attraction, *repulsion;
    bool attracts_itself, is_scored;
    int64_t n_friends;

    /* Tallies by label. */
    struct dict friends;   /* pods that match all required affinity terms */
    struct dict avoided;   /* pods that match a required anti-affinity term */
    struct dict objectors; /* pods whose own anti-affinity matches the plan's pods */
    struct dict points;
};

/* A pod whose terms are matched against another pod, and the node where the result counts. */
struct pairing {
    struct sync *sync;
    const char *home; /* the namespace of the pod with the terms */
    const char *namespace;
    const struct val *labels;
    uint32_t slot;
};

static bool term_matches(const struct pairing *p, const struct val *term)
{
    if (!selector_object_matches(val_get(term, "labelSelector"), p->labels)) {
        return false;
    }
    const struct val *names = val_get(term, "namespaces");
    const struct val *selector = val_at(term, "namespaceSelector");
    if (val_first(names) == NULL && selector == NULL) {
        return str_eq(p->home, p->namespace);
    }
    const struct val *namespace =
        cached_get(p->sync->cache, KUBE_RESOURCE(namespaces), "", p->namespace);
    return val_contains(names, p->namespace) ||
           selector_object_matches(selector, meta_labels(namespace));
}

static bool all_match(const struct pairing *p, const struct val *terms)
{
    VAL_EACH (term, terms) {
        if (!term_matches(p, term)) {
            return false;
        }
    }
    return true;
}

static struct tally *tally_for(struct scheduler *sched, struct dict *tallies,
                               const struct val *term)
{
    const char *label = val_str(term, "topologyKey");
    struct tally *tally = dict_get(tallies, slice_str(label));
    if (tally == NULL) {
        const struct topology *topology = sched_topology(&sched->layout, label);
        tally = xarena_calloc(tallies->arena, 1,
                              sizeof(*tally) + topology->n_domains * sizeof(int64_t));
        tally->topology = topology;
        dict_put(tallies, slice_str(str_copy(tallies->arena, label)), tally);
    }
    return tally;
}

static const struct val *term_of(const struct val *item)
{
    return val_probe(item, "weight") != NULL ? val_get(item, "podAffinityTerm") : item;
}

/* Add `amount` for each matching term, times its weight if it has one. Returns the total. */
static int64_t add_matches(const struct pairing *p, struct dict *tallies, const struct val *terms,
                           int64_t amount)
{
    int64_t total = 0;
    VAL_EACH (item, terms) {
        const struct val *term = term_of(item);
        if (term_matches(p, term)) {
            struct tally *tally = tally_for(p->sync->state, tallies, term);
            uint32_t domain = tally->topology->domain_of[p->slot];
            int64_t added = domain != 0 ? amount * val_int_or(val_probe(item, "weight"), "", 1) : 0;
            tally->sums[domain] += added;
            total += added;
        }
    }
    return total;
}

struct affinity *affinity_create(struct sync *s, const struct plan *plan)
{
    struct affinity *own = xarena_calloc(plan->arena, 1, sizeof(*own));
    own->plan = plan;
    own->namespace = meta_namespace(plan->pod);
    own->labels = meta_labels(plan->pod);
    own->attraction = val_at(plan->pod, "spec.affinity.podAffinity");
    own->repulsion = val_at(plan->pod, "spec.affinity.podAntiAffinity");
    own->friends = own->avoided = own->objectors = own->points =
        (struct dict){.arena = plan->arena};
    own->is_scored = !plan->profile->ignores_preferences_of_others ||
                     val_count(own->attraction, PREFERRED_TERMS) > 0 ||
                     val_count(own->repulsion, PREFERRED_TERMS) > 0;
    const struct val *required = val_get(own->attraction, REQUIRED_TERMS);
    const struct pairing self = {s, own->namespace, own->namespace, own->labels, 0};
    own->attracts_itself = all_match(&self, required);
    VAL_EACH (term, required) {
        tally_for(s->state, &own->friends, term);
    }
    return own;
}

void affinity_count(struct sync *s, struct affinity *affinity, const struct sched_node *node,
                    const struct sched_pod *pod, int sign)
{
    struct affinity *own = affinity;
    if (own->attraction != NULL || own->repulsion != NULL) {
        const struct pairing p = {s, own->namespace, pod->namespace, pod->labels, node->slot};
        const struct val *required = val_get(own->attraction, REQUIRED_TERMS);
        if (all_match(&p, required)) {
            own->n_friends += add_matches(&p, &own->friends, required, sign);
        }
        add_matches(&p, &own->avoided, val_get(own->repulsion, REQUIRED_TERMS), sign);
        add_matches(&p, &own->points, val_get(own->attraction, PREFERRED_TERMS), sign);
        add_matches(&p, &own->points, val_get(own->repulsion, PREFERRED_TERMS), -sign);
    }
    if (pod->attraction != NULL || pod->repulsion != NULL) {
        const struct pairing p = {s, pod->namespace, own->namespace, own->labels, node->slot};
        add_matches(&p, &own->objectors, val_get(pod->repulsion, REQUIRED_TERMS), sign);
        add_matches(&p, &own->points, val_get(pod->attraction, REQUIRED_TERMS),
                    sign * own->plan->profile->hard_affinity_weight);
        add_matches(&p, &own->points, val_get(pod->attraction, PREFERRED_TERMS), sign);
        add_matches(&p, &own->points, val_get(pod->repulsion, PREFERRED_TERMS), -sign);
    }
}

static void add_queries(struct arena *a, const struct val *terms, struct query **queries)
{
    VAL_EACH (item, terms) {
        const struct val *term = term_of(item);
        if (val_has(term, "labelSelector")) {
            query_add(a, queries, val_get(term, "labelSelector"), NULL)->crosses_namespaces =
                val_count(term, "namespaces") > 0 || val_has(term, "namespaceSelector");
        }
    }
}

void affinity_queries(struct arena *a, const struct sched_pod *pod, struct query **queries)
{
    add_queries(a, val_get(pod->attraction, REQUIRED_TERMS), queries);
    add_queries(a, val_get(pod->attraction, PREFERRED_TERMS), queries);
    add_queries(a, val_get(pod->repulsion, REQUIRED_TERMS), queries);
    add_queries(a, val_get(pod->repulsion, PREFERRED_TERMS), queries);
}

/* `value` is NULL if the term only asks whether the label exists. */
static void count_mention(struct sync *s, const char *key, const struct val *value, int sign)
{
    struct scheduler *sched = s->state;
    const char *name = value != NULL ? str_printf(s->arena, "%s=%s", key, val_str(value, "")) : key;
    int64_t *n_terms = records_ensure(&sched->mentions, name, sizeof(*n_terms));
    if (*n_terms == 0 && sched->attempt != NULL &&
        val_get(sched->attempt->pod->labels, key) != NULL) {
        sched->attempt->plan = NULL; /* it may lack this label, so the paused cycle looks again */
    }
    *n_terms += sign;
    if (*n_terms == 0) {
        records_remove(&sched->mentions, name);
    }
}

static void count_mentions(struct sync *s, const struct val *terms, int sign)
{
    VAL_EACH (item, terms) {
        const struct val *selector = val_get(term_of(item), "labelSelector");
        VAL_EACH (label, val_get(selector, "matchLabels")) {
            count_mention(s, label->key, label, sign);
        }
        VAL_EACH (expression, val_get(selector, "matchExpressions")) {
            if (str_in(val_str(expression, "operator"), STRINGS("Exists", "DoesNotExist"))) {
                count_mention(s, val_str(expression, "key"), NULL, sign);
            }
            VAL_EACH (value, val_get(expression, "values")) {
                count_mention(s, val_str(expression, "key"), value, sign);
            }
        }
    }
}

void affinity_count_mentions(struct sync *s, const struct sched_pod *pod, int sign)
{
    count_mentions(s, val_get(pod->attraction, REQUIRED_TERMS), sign);
    count_mentions(s, val_get(pod->attraction, PREFERRED_TERMS), sign);
    count_mentions(s, val_get(pod->repulsion, REQUIRED_TERMS), sign);
    count_mentions(s, val_get(pod->repulsion, PREFERRED_TERMS), sign);
}

struct val *affinity_relevant_labels(struct cycle *c)
{
    const struct dict *mentions = &c->sched->mentions;
    struct val *labels = val_new_map(c->arena);
    VAL_EACH (label, mentions->n > 0 ? c->pod->labels : NULL) {
        const char *pair = str_printf(c->arena, "%s=%s", label->key, val_str(label, ""));
        if (records_find(mentions, pair) != NULL) {
            val_add(labels, label->key, val_clone(c->arena, label));
        } else if (records_find(mentions, label->key) != NULL) {
            val_add(labels, label->key, val_new_str(c->arena, OTHER_VALUE));
        }
    }
    return labels;
}

bool affinity_can_refuse(const struct affinity *affinity)
{
    return affinity->friends.n + affinity->avoided.n + affinity->objectors.n > 0;
}

static int64_t sum_at(const struct dict *tallies, uint32_t slot)
{
    int64_t sum = 0;
    DICT_EACH_VALUE (const struct tally, tally, tallies) {
        sum += tally->sums[tally->topology->domain_of[slot]];
    }
    return sum;
}

enum verdict filter_pod_affinity(struct cycle *c, const struct sched_node *node)
{
    const struct affinity *own = c->plan->affinity;
    bool founds_group = own->attracts_itself && own->n_friends == 0;
    DICT_EACH_VALUE (const struct tally, tally, &own->friends) {
        uint32_t domain = tally->topology->domain_of[node->slot];
        if (domain == 0 || (tally->sums[domain] == 0 && !founds_group)) {
            return cycle_refuse(c, UNSUITED, "node(s) didn't match pod affinity rules");
        }
    }
    if (sum_at(&own->avoided, node->slot) > 0) {
        return cycle_refuse(c, CROWDED, "node(s) didn't match pod anti-affinity rules");
    }
    if (sum_at(&own->objectors, node->slot) > 0) {
        return cycle_refuse(c, CROWDED, "node(s) didn't satisfy existing pods anti-affinity rules");
    }
    return FITS;
}

bool affinity_score(struct cycle *c, struct sample sample)
{
    const struct affinity *own = c->plan->affinity;
    if (!own->is_scored || own->points.n == 0) {
        return false;
    }
    for (size_t i = 0; i < sample.n; i++) {
        sample.scores[i] = sum_at(&own->points, sample.slots[i]);
    }
    score_scale_to_range(sample.scores, sample.n);
    return true;
}
