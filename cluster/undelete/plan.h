/* plan.h - what to create, and in which order, to take one deletion back.
 *
 * What        Pure functions of a deletion and of a view of the cluster.
 * Callers     apply.c, and the command `undelete`.
 * Thread      the arena's owner.
 * Invariants  No note has a Secret's content. Notes and names may hold any character.
 * Source      docs/decisions/0113-undelete.md
 */
#ifndef CLUSTER_UNDELETE_PLAN_H
#define CLUSTER_UNDELETE_PLAN_H

#include "cluster/undelete/deletions.h"

#define UNDELETE_MANAGER "pintle-undelete" /* the field manager */

struct undelete_view {
    const struct val *(*get)(void *arg, const char *path); /* NULL: not found */
    void *arg;
    struct dict taken; /* a set of the undelete_allocations that Services have now */
    bool writes_whole; /* see api/kube/write/whole.h */
};

struct undelete_options {
    bool with_access;
    const char *const *skip, *const *accept; /* each is "TYPE[/NAME]"; may be NULL */
};

enum step_verdict {
    STEP_CREATE,
    STEP_REBIND, /* a volume that still exists gets the new claim */
    STEP_FINISH, /* it is back, and lacks its last write */
    STEP_DONE,
    STEP_LEFT,          /* it is not meant to return */
    STEP_WITHHELD,      /* it needs `with_access` */
    STEP_TAKEN,         /* another object has its name */
    STEP_DELETED_AGAIN, /* after an earlier run */
    STEP_TERMINATING,   /* its deletion has not ended */
    STEP_ERASED,        /* a volume without its data */
    STEP_BLOCKED,       /* it can return once the cause in its notes is removed */
    STEP_UNSAFE,        /* a controller might do harm; its notes say what to do */
};

struct step_owner {
    struct step_owner *next;
    const struct val *reference;
    const struct undelete_step *step; /* NULL if the owner is outside the plan */
    const char *uid;                  /* of such an owner */
};

struct undelete_step {
    const struct deleted *item;
    struct undelete_name name;
    enum step_verdict verdict;
    struct val *notes;      /* a list of phrases */
    struct val *body;       /* to create; NULL if it cannot be read */
    const struct val *live; /* what has its name now, or NULL */
    struct step_owner *owners;
    struct undelete_step *claim; /* of a volume, or NULL */
    const char *new_uid;         /* for a whole write; NULL if the server chooses it */
    bool is_waived;              /* the user, or an equal object, makes its return needless */

    /* Private. */
    const char *returned_as;
    const struct val *uses;
    const struct deleted *lacks; /* its controller may replace this, which does not return */
    bool is_accepted, has_namesake, has_dependents;
    unsigned depth;
    int64_t rank[5];
};

struct undelete_plan {
    struct arena *arena;
    struct dict steps;   /* by undelete_name_text, in the order of their writes */
    struct dict others;  /* likewise: deletions nearby, which are not taken back */
    struct dict missing; /* private: the steps for which others wait */
};

struct undelete_plan undelete_plan_of(struct arena *a, const struct deletions *deletion,
                                      const struct undelete_view *view,
                                      const struct undelete_options *options);
size_t undelete_plan_count(const struct undelete_plan *plan, enum step_verdict verdict);
/* Whether all that was asked for is back. */
bool undelete_is_complete(const struct undelete_plan *plan, const struct deletions *deletion);
/* The span that has the plan's deletions and its others. */
struct undelete_span undelete_wider_span(const struct undelete_plan *plan,
                                         const struct deletions *deletion);
void undelete_decide(struct undelete_plan *plan, struct undelete_step *step,
                     enum step_verdict verdict, const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Block a step if an earlier one that it needs has failed. */
void undelete_check_needs(struct undelete_plan *plan, struct undelete_step *step);
/* Judge a step that has not been written by what has its name now, which may be NULL. */
void undelete_observe(struct undelete_plan *plan, struct undelete_step *step,
                      const struct val *live);

static inline bool undelete_is_back(const struct undelete_step *step)
{
    return step->verdict == STEP_FINISH || step->verdict == STEP_DONE;
}

static inline bool undelete_is_due(const struct undelete_step *step)
{
    return step->verdict == STEP_CREATE || step->verdict == STEP_REBIND;
}

/* --- body.c --- */

/* The object without what belonged to its former life. It has no owners yet. */
struct val *undelete_body(struct arena *a, const struct deleted *item);
/* Add to a copy of step->body what only a whole write can set. */
void undelete_make_whole(struct arena *a, const struct undelete_step *step, struct val *body);
/* A Service's cluster addresses and node ports, as a list of phrases. */
struct val *undelete_allocations(struct arena *a, const struct val *service);
/* Remove those that are in the set `taken`, with a note for each. */
void undelete_yield(struct arena *a, struct undelete_step *service, const struct dict *taken);
/* The merge patch that gives step->live its owners and its field managers. */
struct val *undelete_last_patch(struct arena *a, const struct undelete_step *step);

/* --- volume.c --- */

void undelete_judge_volume(struct undelete_plan *plan, struct undelete_step *step,
                           const struct undelete_view *view);
/* A copy of `volume` that is bound to `claim`. */
struct val *undelete_bind(struct arena *a, const struct val *volume, const struct val *claim);
/* The path of the Node that keeps a volume of the class `local`; NULL for other volumes. */
const char *undelete_node_path(struct arena *a, const struct val *volume);
/* Whether the node has answered a volume that is back. If the data is gone, the step says so. */
bool undelete_take_answer(struct undelete_plan *plan, struct undelete_step *step,
                          const struct val *node);

#endif
