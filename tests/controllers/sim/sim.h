/* sim.h - one seed of the simulated control plane.
 *
 * What        All controllers and the scheduler run in a world (tests/controllers/world.h):
 *               storm     users edit at random while faults strike
 *               recovery  the faults stop; the cluster must go quiet in the state that was asked for
 *               restart   a new leader must find nothing to do, or else a change woke no controller
 *             Safety is checked after every change of an object.
 * Callers     main.c.
 * Thread      one.
 * Invariants  The same seed gives the same run.
 */
#ifndef TESTS_CONTROLLERS_SIM_SIM_H
#define TESTS_CONTROLLERS_SIM_SIM_H

#include "api/kube/object/pod.h"
#include "tests/controllers/sim/seeds.h"
#include "tests/controllers/world_internal.h"

#define SIM_NODES_MAX 5u
#define SIM_BIG_PODS_ON_A_NODE 2u /* by their requests; small pods always fit beside them */
#define SIM_PINNED "pinned"       /* a ReplicaSet whose pods are evicted at once */
#define SIM_PINNED_S 20           /* its life */
#define SIM_PINNED_PODS_MAX 250   /* that one leader makes in this time */
/* Late answers can keep it from using up its allowance of 112. It then makes up to 10 a second. */
#define SIM_PINNED_DELAYED_PODS_MAX (112 + 10 * SIM_PINNED_S)

/* One of the given strings, at random. */
#define SIM_ONE_OF(s, ...) sim_choose(s, STRINGS(__VA_ARGS__))

/* Visit the stored objects of a resource. The body must not add or remove any. */
#define SIM_EACH(object, s, plural)                                                                \
    DICT_EACH (object##_entry, &(s)->world->model.tables[KUBE_RESOURCE_##plural].objects)          \
        for (const struct val *object = object##_entry->value; (object) != NULL; (object) = NULL)

/* What the checks remember of an object's past. */
struct past {
    int64_t replicas_max;
    unsigned removed, rolling; /* a StatefulSet's ordinals: ever out of range; down for an update */
    int64_t n_pods, n_succeeded;      /* of a Job; the first of any owner */
    bool was_being_emptied, was_down; /* of a node */
};

struct sim {
    uint64_t seed;
    struct world *world;
    struct arena *arena; /* the world's */
    struct rng rng;
    size_t n_nodes;
    uint64_t fault_kinds;  /* a bit for each kind of fault that this seed uses */
    bool had_two_leaders;  /* they cannot know of each other's writes */
    bool had_lost_answers; /* a create may have been repeated */
    bool had_delays;
    bool had_pinned_pods;
    bool had_silences; /* a pod may have a replacement beside it */
    bool must_be_quiet;
    struct dict pasts; /* by UID, or by the name of a node */
    uint64_t digest;   /* of all changes */
    bool failed;
};

/* run.c */
/* Prints the first violation of a seed. `object` may be NULL. */
void sim_require(struct sim *s, bool holds, const struct val *object, const char *claim);
unsigned sim_below(struct sim *s, size_t n);
const char *sim_choose(struct sim *s, const char *const *choices);
const struct val *sim_get(const struct sim *s, const struct kube_resource *resource,
                          const char *namespace, const char *name);

/* users.c */
void users_begin(struct sim *s);
void users_act(struct sim *s);
/* Undo the edits that hold a workload back, or keep it busy, on purpose. */
void users_end(struct sim *s);

/* faults.c */
void faults_begin(struct sim *s);
void faults_strike(struct sim *s);
void faults_kill_node(struct sim *s, size_t index);
void faults_end(struct sim *s);

/* safety.c */
void safety_begin(struct sim *s);
struct past *safety_past(struct sim *s, const char *key);
/* Whether the pod fits beside those pods of the node that have at least this priority. */
bool safety_pod_fits(struct sim *s, const struct val *pod, const struct val *node,
                     int64_t priority_min);
/* Its pods that have not ended and are not being deleted. */
int64_t safety_active_pods(struct sim *s, const struct val *owner);
/* The object that an owner reference of `dependent` names, or NULL. */
const struct val *safety_owner(struct sim *s, const struct val *dependent,
                               const struct val *reference);

/* outcome.c */
void outcome_check(struct sim *s);

#endif
