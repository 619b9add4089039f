/* deployment_scale.c - the sizes of a Deployment's ReplicaSets. */
#include <stdlib.h>

#include "api/kube/object/words.h"
#include "controllers/manager/workload/adoption.h"
#include "controllers/manager/workload/deployment.h"
#include "controllers/manager/workload/pods.h"

struct val *rollout_draft(const struct rollout *r, struct rollout_set *set)
{
    if (set->draft == NULL) {
        set->draft = val_clone(r->sync->arena, set->current);
    }
    return set->draft;
}

int64_t rollout_planned(const struct rollout *r)
{
    int64_t total = 0;
    ROLLOUT_EACH (set, r) {
        total += set->replicas;
    }
    return total;
}

void rollout_resize(const struct rollout *r, struct rollout_set *set, int64_t replicas)
{
    struct arena *a = r->sync->arena;
    struct val *draft = rollout_draft(r, set);
    if (replicas != set->replicas) {
        const char *message = str_printf(a, "Scaled %s replica set %s from %" PRId64 " to %" PRId64,
                                         replicas > set->replicas ? "up" : "down", meta_name(draft),
                                         set->replicas, replicas);
        words_add(a, set->messages, message);
    }
    set->replicas = replicas;
    val_set_int(a, draft, "spec.replicas", replicas);
    meta_set_annotation(a, draft, ROLLOUT_DESIRED_ANNOTATION, number_text(a, r->replicas));
    meta_set_annotation(a, draft, ROLLOUT_MAX_ANNOTATION,
                        number_text(a, r->replicas + r->surge_max));
}

int64_t rollout_target_size(const struct rollout *r)
{
    int64_t room = larger_of(r->replicas + r->surge_max - rollout_planned(r), 0);
    return r->is_rolling ? smaller_of(r->target->replicas + room, r->replicas) : r->replicas;
}

/* A status may still count pods that the set is about to delete. */
static int64_t available_in(const struct rollout_set *set)
{
    return smaller_of(val_int(set->current, "status.availableReplicas"), set->replicas);
}

/* Take up to `budget` replicas from the old sets, oldest first. */
static void shrink_old(const struct rollout *r, int64_t budget, bool spare_available)
{
    ROLLOUT_EACH (set, r) {
        int64_t cut = smaller_of(budget, set->replicas - (spare_available ? available_in(set) : 0));
        if (set != r->target && cut > 0) {
            rollout_resize(r, set, set->replicas - cut);
            budget -= cut;
        }
    }
}

void rollout_roll(const struct rollout *r)
{
    int64_t size = rollout_target_size(r);
    if (size != r->target->replicas) {
        rollout_resize(r, r->target, size);
        return;
    }
    int64_t n_needed = r->replicas - r->unavailable_max;
    int64_t n_available = 0;
    ROLLOUT_EACH (set, r) {
        n_available += available_in(set);
    }
    shrink_old(r, rollout_planned(r) - size + available_in(r->target) - n_needed, true);
    shrink_old(r, n_available - n_needed, false);
}

bool rollout_stop_old(const struct rollout *r)
{
    shrink_old(r, INT64_MAX, false);
    ROLLOUT_EACH (set, r) {
        const struct val *old = set->current;
        if (set == r->target) {
            continue;
        }
        struct objects pods = adoption_children(r->sync, KUBE_RESOURCE(pods), old);
        if (val_int(old, "spec.replicas") > 0 || val_int(old, "status.replicas") > 0 ||
            val_int(old, "status.observedGeneration") < val_int(old, "metadata.generation") ||
            objects_where(r->sync->arena, pods, pod_has_ended).n < pods.n) {
            return false;
        }
    }
    return true;
}

static int64_t sized_for(const struct rollout_set *set)
{
    return number_or(meta_annotation(set->current, ROLLOUT_DESIRED_ANNOTATION), -1);
}

bool rollout_was_scaled(const struct rollout *r)
{
    ROLLOUT_EACH (set, r) {
        if (set->replicas > 0 && sized_for(set) >= 0 && sized_for(set) != r->replicas) {
            return true;
        }
    }
    return false;
}

struct portion {
    struct rollout_set *set;
    int64_t precedence; /* among sets of one size; the lowest first */
    int64_t change;
};

static int largest_first(const void *left, const void *right)
{
    const struct portion *x = left;
    const struct portion *y = right;
    int order = order_of(y->set->replicas, x->set->replicas);
    return order != 0 ? order : order_of(x->precedence, y->precedence);
}

/* The size at which a set keeps its fraction of the total. */
static int64_t fair_size(const struct rollout *r, const struct rollout_set *set, int64_t total)
{
    int64_t before = number_or(meta_annotation(set->current, ROLLOUT_MAX_ANNOTATION), 0);
    if (before <= 0 || before > INT32_MAX) {
        before = val_int(r->deployment, "status.replicas");
    }
    if (before == 0) {
        return total == 0 ? 0 : set->replicas;
    }
    return (set->replicas * total + before / 2) / before;
}

/* The largest set takes what rounding leaves. Of equal sets the newer grows and the older shrinks. */
static void scale_in_proportion(const struct rollout *r)
{
    int64_t total = r->replicas > 0 ? smaller_of(r->replicas + r->surge_max, INT32_MAX) : 0;
    int64_t rest = total - rollout_planned(r);
    bool grows = rest > 0;
    struct portion *portions = xarena_calloc(r->sync->arena, r->n_sets, sizeof(*portions));
    size_t n = 0;
    ROLLOUT_EACH (set, r) {
        if (set->replicas > 0) {
            portions[n++] = (struct portion){set, grows ? r->sets - set : set - r->sets, 0};
        }
    }
    qsort(portions, n, sizeof(*portions), largest_first);
    for (size_t i = 0; i < n && rest != 0; i++) {
        int64_t change = fair_size(r, portions[i].set, total) - portions[i].set->replicas;
        portions[i].change = grows ? smaller_of(change, rest) : larger_of(change, rest);
        rest -= portions[i].change;
    }
    portions[0].change += rest;
    for (size_t i = 0; i < n; i++) {
        struct rollout_set *set = portions[i].set;
        rollout_resize(r, set, larger_of(set->replicas + portions[i].change, 0));
    }
}

void rollout_scale(const struct rollout *r)
{
    if (r->n_sets == 0) {
        return;
    }
    struct rollout_set *only = r->target != NULL ? r->target : &r->sets[r->n_sets - 1];
    size_t n_in_use = 0;
    ROLLOUT_EACH (set, r) {
        if (set->replicas > 0) {
            only = set;
            n_in_use++;
        }
    }
    bool is_saturated = r->target != NULL && r->target->replicas == r->replicas &&
                        sized_for(r->target) == r->replicas &&
                        available_in(r->target) == r->replicas;
    bool recreates = !r->is_rolling && !val_bool(r->deployment, "spec.paused");
    if (n_in_use <= 1) {
        rollout_resize(r, only, r->replicas);
    } else if (is_saturated || recreates) {
        shrink_old(r, INT64_MAX, false);
    } else if (r->is_rolling) {
        scale_in_proportion(r);
    }
}
