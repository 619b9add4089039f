/* cycle.c - filter the nodes, then assume the pod on the best one or explain the refusal.
 *
 * The search collects no reasons. When no node fits, a second pass does. Each pass may pause, and
 * the next slice reads the pod's volumes and devices again before it goes on.
 */
#include "controllers/scheduler/cycle.h"

#include <stdlib.h>

#include "api/kube/object/silence.h"
#include "base/mem.h"
#include "base/string_list.h"
#include "controllers/scheduler/devices.h"
#include "controllers/scheduler/measure.h"
#include "controllers/scheduler/volumes.h"

/* These look only at the plan, the node and the node's pods, so a row can keep their result. */
#define REMEMBERED_FILTERS                                                                         \
    (PLUGIN(CORDON) | PLUGIN(TAINTS) | PLUGIN(NODE_AFFINITY) | PLUGIN(PORTS) | PLUGIN(FIT))

#define NODES_PER_LOOK 16u    /* at the clock, which costs more than most filters */
#define CHANGED_NODES_MAX 64u /* that a woken pod looks at; with more it gets a full attempt */

static filter_fn *const filters[N_PLUGINS] = {
    [PLUGIN_CORDON] = filter_cordon,
    [PLUGIN_TAINTS] = filter_taints,
    [PLUGIN_NODE_AFFINITY] = filter_node_affinity,
    [PLUGIN_PORTS] = filter_ports,
    [PLUGIN_FIT] = filter_fit,
    [PLUGIN_VOLUME_CONFLICTS] = filter_volume_conflicts,
    [PLUGIN_VOLUME_LIMITS] = filter_volume_limits,
    [PLUGIN_VOLUME_BINDING] = filter_volume_binding,
    [PLUGIN_VOLUME_ZONE] = filter_volume_zone,
    [PLUGIN_SPREAD] = filter_spread,
    [PLUGIN_POD_AFFINITY] = filter_pod_affinity,
    [PLUGIN_DEVICES] = filter_devices,
    [PLUGIN_FEATURES] = filter_features,
};

enum verdict cycle_refuse(struct cycle *c, enum verdict verdict, const char *reason)
{
    if (c->reasons != NULL) {
        size_t *count = dict_ensure(c->reasons, slice_str(reason), sizeof(*count));
        ++*count;
    }
    return verdict;
}

bool cycle_pauses(struct cycle *c)
{
    c->is_paused =
        c->is_interrupted || (++c->n_steps % NODES_PER_LOOK == 0 && sync_slice_is_over(c->sync));
    return c->is_paused;
}

static const char *none_available(struct cycle *c, const char *why)
{
    return str_printf(c->arena, "0/%u nodes are available: %s.", c->sched->layout.n, why);
}

const char *cycle_summary(struct cycle *c, const struct dict *reasons)
{
    const char **parts = xarena_calloc(c->arena, reasons->n + 1, sizeof(*parts));
    size_t n = 0;
    DICT_EACH (entry, reasons) {
        parts[n++] =
            str_printf(c->arena, "%zu %s", *(size_t *)entry->value, (const char *)entry->key.data);
    }
    qsort(parts, n, sizeof(*parts), string_list_order);
    return none_available(c, str_join(c->arena, parts, ", "));
}

void cycle_suppose(struct cycle *c, struct sched_node *node, const struct sched_pod *pod, int sign)
{
    sched_node_count(c->sched, node, pod, sign);
    plan_count(c->sync, c->plan, node, pod, sign);
    volumes_count(c, pod, sign);
}

static enum verdict run_filters(struct cycle *c, uint32_t slot, unsigned plugins)
{
    for (unsigned rest = plugins & c->filters; rest != 0; rest &= rest - 1) {
        int plugin = __builtin_ctz(rest);
        enum verdict verdict = filters[plugin](c, c->sched->layout.nodes[slot]);
        if (verdict != FITS) {
            c->pod->refused_by |= c->is_interrupted ? 0 : 1u << plugin;
            c->is_paused = c->is_paused || c->is_interrupted;
            return verdict;
        }
    }
    return FITS;
}

static void suppose_nominated(struct cycle *c, struct sched_node *node, int sign)
{
    DICT_EACH_VALUE (const struct sched_pod, other, &node->nominated) {
        if (other != c->pod && other->priority >= c->pod->priority) {
            cycle_suppose(c, node, other, sign);
        }
    }
}

/* A pod must fit both with and without the nominated pods, because those may never come. */
enum verdict cycle_filter(struct cycle *c, uint32_t slot)
{
    struct sched_node *node = c->sched->layout.nodes[slot];
    if (c->sched->n_nominated > 0 && node->nominated.n > 0) {
        suppose_nominated(c, node, 1);
        enum verdict verdict = run_filters(c, slot, PLUGINS_ALL);
        suppose_nominated(c, node, -1);
        if (verdict != FITS) {
            return verdict;
        }
    }
    struct plan_row *row = plan_row(c, slot);
    if (!row->filtered || c->reasons != NULL) {
        bool is_gone = node->object == NULL; /* it was deleted during a pause */
        row->verdict = (uint8_t)(is_gone ? UNSUITED : run_filters(c, slot, REMEMBERED_FILTERS));
        row->filtered = true;
    }
    return row->verdict != FITS ? row->verdict : run_filters(c, slot, ~REMEMBERED_FILTERS);
}

static bool exists_and_fits(struct cycle *c, const struct sched_node *node)
{
    return node != NULL && node->is_listed && cycle_filter(c, node->slot) == FITS;
}

static void enter(struct attempt *attempt, enum attempt_phase phase)
{
    attempt->phase = phase;
    attempt->n_done = 0;
}

/* These two go on until the sample is full or all nodes were seen. */
static void sample_named_nodes(struct cycle *c, size_t wanted)
{
    struct attempt *attempt = c->attempt;
    const struct dict *named = c->plan->named_nodes;
    while (attempt->n_done < named->n && attempt->sample.n < wanted && !cycle_pauses(c)) {
        const struct sched_node *node =
            dict_get(&c->sched->nodes, named->entries[attempt->n_done].key);
        if (exists_and_fits(c, node)) {
            attempt->sample.slots[attempt->sample.n++] = node->slot;
        }
        attempt->n_done += !c->is_interrupted;
    }
}

/* The scheduler's hottest loop, so it counts the nodes between looks at the clock by itself. */
static void sample_all_nodes(struct cycle *c, size_t wanted)
{
    struct attempt *attempt = c->attempt;
    struct sample sample = attempt->sample;
    uint32_t n_nodes = c->sched->layout.n;
    uint32_t slot = (uint32_t)c->sched->next_slot;
    while (attempt->n_done < n_nodes && sample.n < wanted && !c->is_paused) {
        uint32_t first = slot = slot < n_nodes ? slot : 0;
        uint32_t end = MIN(n_nodes, first + MIN(NODES_PER_LOOK, n_nodes - attempt->n_done));
        for (; slot < end && sample.n < wanted; slot++) {
            if (cycle_filter(c, slot) == FITS) {
                sample.slots[sample.n++] = slot;
            } else if (c->is_interrupted) {
                break;
            }
        }
        attempt->n_done += slot - first;
        c->is_paused = c->is_interrupted || (attempt->n_done < n_nodes && sample.n < wanted &&
                                             sync_slice_is_over(c->sync));
    }
    c->sched->next_slot = slot;
    attempt->sample = sample;
}

/* A node that fitted in an earlier slice may fit no more. It then leaves the sample. */
static struct sched_node *best_that_still_fits(struct cycle *c)
{
    struct sample *sample = &c->attempt->sample;
    struct sample copy = {.n = sample->n,
                          .slots = xarena_alloc(c->arena, sample->n * sizeof(*sample->slots))};
    memcpy(copy.slots, sample->slots, sample->n * sizeof(*sample->slots));
    struct sched_node *node =
        c->attempt->rechecked != NULL ? c->attempt->rechecked : cycle_best_node(c, copy);
    devices_refill_reserve(c);
    if (cycle_filter(c, node->slot) == FITS) {
        return node;
    }
    if (c->is_interrupted) {
        c->attempt->rechecked = node;
        return NULL;
    }
    c->attempt->rechecked = NULL;
    size_t i = 0;
    while (sample->slots[i] != node->slot) {
        i++;
    }
    sample->slots[i] = sample->slots[--sample->n];
    c->is_paused = sync_slice_is_over(c->sync);
    return NULL;
}

static struct sched_node *search(struct cycle *c)
{
    struct scheduler *sched = c->sched;
    struct attempt *attempt = c->attempt;
    size_t wanted = score_sample_size(sched->layout.n, c->profile->nodes_percent);
    if (attempt->phase == PHASE_BEGIN) {
        if (exists_and_fits(c, c->pod->nominated)) {
            return c->pod->nominated;
        }
        if (c->is_interrupted) {
            return NULL;
        }
        enter(attempt, PHASE_SEARCH);
        attempt->sample.slots = xarena_alloc(attempt->arena, wanted * sizeof(uint32_t));
        sched->next_slot = attempt->resume_slot != 0 ? attempt->resume_slot : sched->next_slot;
    }
    struct sched_node *node = NULL;
    while (node == NULL && !c->is_paused) {
        (c->plan->named_nodes != NULL ? sample_named_nodes : sample_all_nodes)(c, wanted);
        if (c->is_paused || attempt->sample.n == 0) {
            break;
        }
        node = attempt->was_paused ? best_that_still_fits(c) : cycle_best_node(c, attempt->sample);
    }
    devices_end_search(c);
    return node;
}

/* Try to make room, and append the outcome to the message. */
static const char *after_remedies(struct cycle *c, const char *message)
{
    bool preempts = (c->profile->post_filters & PLUGIN(PREEMPTION)) != 0;
    const char *why_not = preempts ? cycle_preempt(c, c->attempt->verdicts) : NULL;
    if (c->is_paused) {
        return NULL;
    }
    const char *remarks[3] = {NULL};
    size_t n = 0;
    if ((c->profile->post_filters & PLUGIN(DEVICES)) != 0 && devices_release(c)) {
        remarks[n++] = "deallocation of ResourceClaim completed";
    }
    if (preempts && why_not == NULL) {
        return str_printf(c->arena,
                          "%s preemption: found a potential placement for pod on node %s, "
                          "preempting %zu victims",
                          message, c->pod->nominated->name, (size_t)c->pod->decision->victims.n);
    }
    if (preempts) {
        remarks[n++] = str_printf(c->arena, "preemption: %s", why_not);
    }
    return n > 0 ? str_printf(c->arena, "%s %s", message, str_join(c->arena, remarks, ", "))
                 : message;
}

static void begin_explaining(struct cycle *c)
{
    struct attempt *attempt = c->attempt;
    enter(attempt, PHASE_EXPLAIN);
    attempt->verdicts = xarena_calloc(attempt->arena, c->sched->layout.n, sizeof(enum verdict));
    attempt->reasons = (struct dict){.arena = attempt->arena};
    attempt->preemption = NULL;
}

/* Collect verdicts and reasons. Returns a node that has come to fit during a pause, or NULL. */
static struct sched_node *explain(struct cycle *c)
{
    const struct layout *layout = &c->sched->layout;
    struct attempt *attempt = c->attempt;
    const struct dict *named = c->plan->named_nodes;
    struct sched_node *fitting = NULL;
    c->reasons = &attempt->reasons;
    while (attempt->n_done < layout->n && fitting == NULL && !cycle_pauses(c)) {
        uint32_t slot = attempt->n_done++;
        if (named != NULL && dict_get(named, slice_str(layout->nodes[slot]->name)) == NULL) {
            attempt->verdicts[slot] =
                cycle_refuse(c, UNSUITED, "node(s) didn't satisfy plugin(s) [NodeAffinity]");
            c->pod->refused_by |= PLUGIN(NODE_AFFINITY);
        } else {
            attempt->verdicts[slot] = cycle_filter(c, slot);
            fitting = attempt->verdicts[slot] == FITS ? layout->nodes[slot] : NULL;
            attempt->n_done -= c->is_interrupted;
        }
    }
    c->reasons = NULL;
    if (!c->is_paused) {
        enter(attempt, PHASE_REMEDY);
    }
    return fitting;
}

/* `obstacle` is a reason that holds for all nodes. */
static const char *explain_obstacle(struct cycle *c, const char *obstacle)
{
    /* Upstream's device plugin has no state yet at this point, and its error ends the text. */
    if (c->pod->refused_by != PLUGIN(DEVICES) &&
        (c->profile->post_filters & PLUGIN(DEVICES)) != 0) {
        return str_printf(c->arena, "%s not found", none_available(c, obstacle));
    }
    begin_explaining(c);
    for (uint32_t slot = 0; slot < c->sched->layout.n; slot++) {
        c->attempt->verdicts[slot] = UNSUITED;
    }
    return after_remedies(c, none_available(c, obstacle));
}

/* Choose the filters. Returns an obstacle when the pod cannot run on any node. */
static const char *prepare(struct cycle *c)
{
    const struct plan *plan = c->plan;
    bool has_affinity = plan->affinity != NULL &&
                        (affinity_can_refuse(plan->affinity) || c->sched->n_nominated > 0);
    bool selects_nodes = plan->selects_nodes || c->profile->added_affinity != NULL;
    c->filters = PLUGIN(CORDON) | PLUGIN(TAINTS) | PLUGIN(FIT) |
                 (selects_nodes ? PLUGIN(NODE_AFFINITY) : 0) |
                 (plan->needs.ports.n > 0 ? PLUGIN(PORTS) : 0) |
                 (plan->hard_spread != NULL ? PLUGIN(SPREAD) : 0) |
                 (has_affinity ? PLUGIN(POD_AFFINITY) : 0) |
                 (plan->needs.features != 0 ? PLUGIN(FEATURES) : 0);
    bool contradicts = plan->named_nodes != NULL && plan->named_nodes->n == 0;
    const char *obstacle = contradicts ? "pod affinity terms conflict" : volumes_prepare(c);
    if (obstacle != NULL) {
        c->pod->refused_by = contradicts ? PLUGIN(NODE_AFFINITY) : PLUGIN(VOLUME_BINDING);
        return obstacle;
    }
    obstacle = devices_prepare(c);
    c->filters &= c->profile->filters;
    if (obstacle != NULL) {
        c->pod->refused_by = PLUGIN(DEVICES);
    }
    return obstacle;
}

static bool depends_only_on_plan(const struct cycle *c)
{
    return c->pod->nominated == NULL && c->volumes == NULL && c->devices == NULL &&
           meta_annotation(c->pod->object, SILENCE_REPLACES_ANNOTATION) == NULL;
}

/* Room that has appeared during a pause is better than a preemption, which cannot be undone. */
static struct sched_node *changed_node_that_fits(struct cycle *c)
{
    uint64_t since = c->attempt->looked_at_change;
    c->attempt->looked_at_change = c->sched->n_changes;
    struct sched_node *node = c->attempt->rechecked != NULL ? c->attempt->rechecked
                                                            : TAILQ_FIRST(&c->sched->nodes_by_help);
    c->attempt->rechecked = NULL;
    for (size_t i = 0; i < CHANGED_NODES_MAX && node != NULL && node->helped_at_change > since;
         i++, node = TAILQ_NEXT(node, by_help)) {
        if (exists_and_fits(c, node)) {
            return node;
        }
        if (c->is_interrupted) {
            c->attempt->looked_at_change = since;
            c->attempt->rechecked = node;
            break;
        }
    }
    return NULL;
}

static struct sched_node *find_node(struct cycle *c)
{
    struct attempt *attempt = c->attempt;
    if (attempt->phase <= PHASE_SEARCH) {
        struct sched_node *node = search(c);
        if (node != NULL || c->is_paused || c->error != NULL) {
            return node;
        }
        if (attempt->follows_draft) {
            sched_nominate(c->sync, c->pod, NULL);
        }
        begin_explaining(c);
    }
    struct sched_node *node = attempt->phase == PHASE_EXPLAIN ? explain(c) : NULL;
    return node != NULL || c->is_paused ? node : changed_node_that_fits(c);
}

/* Assume the pod on a node or pause, and return NULL; or return the message of the refusal. */
static const char *decide(struct cycle *c)
{
    struct attempt *attempt = c->attempt;
    if (c->sched->layout.n == 0) {
        c->pod->refused_by = PLUGIN(NODE_NAME); /* only a new node wakes this one */
        return "no nodes available to schedule pods";
    }
    struct plan *plan = c->plan = attempt->plan != NULL ? attempt->plan : plan_for(c);
    attempt->plan = plan;
    relations_complete(c);
    if (c->is_paused) {
        return NULL;
    }
    const char *obstacle = prepare(c);
    if (obstacle != NULL) {
        return explain_obstacle(c, obstacle);
    }
    if (depends_only_on_plan(c) && plan->refusal != NULL &&
        plan->refused_at_change == c->sched->n_changes) {
        c->pod->refused_by = plan->refused_by;
        return plan->refusal;
    }
    struct sched_node *node = find_node(c);
    if (c->error != NULL) {
        c->pod->refused_by = 0;
        c->is_paused = false;
        return c->error;
    }
    if (node != NULL) {
        if (!devices_draft(c, node)) {
            volumes_reserve(c, node);
            devices_reserve(c, node);
        }
        sched_place(c->sync, c->pod, node);
        return NULL;
    }
    bool is_current = c->pod->tried_at_change == c->sched->n_changes || !attempt->was_paused;
    const char *message =
        c->is_paused ? NULL : after_remedies(c, cycle_summary(c, &attempt->reasons));
    if (message != NULL && is_current && !c->pod->edited && depends_only_on_plan(c)) {
        free(plan->refusal);
        plan->refusal = xstrdup(message);
        plan->refused_by = c->pod->refused_by;
        plan->refused_at_change = c->sched->n_changes;
    }
    return message;
}

static bool has_lesser_pod(const struct sched_node *node, const struct sched_pod *pod)
{
    DICT_EACH_VALUE (const struct sched_pod, other, &node->pods) {
        if (other->priority < pod->priority) {
            return true;
        }
    }
    return false;
}

/* Whether the nodes that changed since the last attempt refuse the pod too. It takes a copy of the
 * cycle, and asks only the filters that need no plan. In doubt it returns false. */
static bool changed_nodes_refuse(struct cycle c)
{
    struct attempt attempt = {.arena = c.arena};
    c.attempt = &attempt;
    c.plan = plan_sketch(&c);
    unsigned refused_by = c.pod->refused_by;
    if (prepare(&c) != NULL) {
        return c.pod->refused_by == refused_by;
    }
    size_t n_seen = 0;
    for (const struct sched_node *node = TAILQ_FIRST(&c.sched->nodes_by_help);
         node != NULL && node->helped_at_change > c.pod->tried_at_change;
         node = TAILQ_NEXT(node, by_help)) {
        enum verdict verdict =
            node->is_listed ? run_filters(&c, node->slot, PLUGINS_ALL) : UNSUITED;
        if (verdict == FITS || (verdict == CROWDED && has_lesser_pod(node, c.pod)) ||
            c.is_interrupted || ++n_seen > CHANGED_NODES_MAX) {
            return false;
        }
    }
    return c.error == NULL &&
           (c.devices == NULL || (c.devices->misplaced == NULL && c.devices->glutton == NULL));
}

/* The plugins that hold the pod back without an attempt or a message. */
static unsigned closed_gates(struct cycle *c)
{
    unsigned closed = val_count(c->pod->object, "spec.schedulingGates") > 0 ? PLUGIN(GATES) : 0;
    closed |= devices_are_claimed(c) ? 0 : PLUGIN(DEVICES);
    return closed & c->profile->gates;
}

/* Returns false when the pod goes on waiting without an attempt. */
static bool begin(struct cycle *c)
{
    struct scheduler *sched = c->sched;
    struct sched_pod *pod = c->pod;
    sched_layout_ensure(sched);
    bool stays = sched->n_pending > PENDING_FEW && sched_only_nodes_changed(c->sync, pod) &&
                 changed_nodes_refuse(*c);
    pod->tried_at_change = sched->n_changes;
    if (stays) {
        return false;
    }
    struct attempt attempt = {.arena = sched->attempt_arena,
                              .pod = pod,
                              .looked_at_change = sched->n_changes,
                              .resume_slot = pod->resume_slot,
                              .follows_draft = pod->has_drafted};
    pod->resume_slot = 0;
    pod->has_drafted = pod->edited = pod->only_waits = false;
    pod->tried_at_us = c->sync->now_us;
    pod->refused_by = closed_gates(c);
    if (pod->refused_by != 0) {
        return false;
    }
    if (pod->n_attempts++ == 0) {
        pod->first_tried_at_us = c->sync->now_us;
    }
    sched->attempt = xarena_alloc(attempt.arena, sizeof(attempt));
    *sched->attempt = attempt;
    return true;
}

void cycle_run(struct sync *s, struct sched_pod *pod)
{
    struct scheduler *sched = s->state;
    struct cycle c = {
        .sync = s, .sched = sched, .arena = sched->scratch, .pod = pod, .profile = pod->profile};
    if (sched->attempt == NULL && !begin(&c)) {
        sched_park(s, pod, false);
        return;
    }
    c.attempt = sched->attempt;
    bool missed_nothing = pod->tried_at_change == sched->n_changes;
    uint64_t start_ns = sched_measure_now_ns(sched) - c.attempt->spent_ns;
    const char *message = decide(&c);
    if (missed_nothing) {
        pod->tried_at_change = sched->n_changes; /* its own nomination is no reason to try again */
    }
    if (c.is_paused) {
        c.attempt->was_paused = true;
        c.attempt->spent_ns = sched_measure_now_ns(sched) - start_ns;
        devices_pause(&c);
        return;
    }
    sched_measure_cycle(sched, pod, start_ns, message == NULL);
    if (message != NULL) {
        struct decision *decision = sched_decision(pod);
        decision->reason = pod->refused_by != 0 ? "Unschedulable" : "SchedulerError";
        decision->message = str_copy(decision->arena, message);
    }
    sched_move(s, pod, message != NULL ? STAGE_REFUSED : STAGE_ASSUMED);
}

void cycle_end(struct scheduler *sched)
{
    sched->attempt = NULL;
    arena_reset(sched->attempt_arena);
    sched_catch_up(sched);
}
