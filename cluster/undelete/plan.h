/* plan.h - plans which objects to recreate, and in which order, to undo a deletion.
 *
 * What        Pure functions of the deletions and of a view of the cluster as it is now. The plan
 *             has a *step* for each deleted object, with a verdict. A server that allows a *whole
 *             write* (api/kube/write/whole.h) can create an object with a chosen UID, its status
 *             and its field managers. An object is *unfinished* while it still needs a last write
 *             to set its owners or field managers.
 * Callers     apply.c, and the command `undelete`.
 * Thread      the arena's owner.
 * Invariants  No note has a Secret's content. Notes and names may hold any character.
 * Source      cluster/README.md, "Undelete"
 */
#ifndef CLUSTER_UNDELETE_PLAN_H
#define CLUSTER_UNDELETE_PLAN_H

#include "cluster/undelete/deletions.h"

#define UNDELETE_MANAGER "pintle-undelete" /* the field manager */
/* Among `accept`, it lets all objects return whose last state is unproven. Their other risks stay. */
#define UNDELETE_ACCEPT_UNPROVEN "unproven"
#define UNDELETE_UNPROVEN_NOTE "no log proves that this is its last state: --accept or --skip it"

struct undelete_view {
    const struct val *(*get)(void *arg, const char *path); /* NULL: not found */
    void *arg;
    struct dict taken; /* the set of undelete_allocations of all Services that exist now */
    bool writes_whole; /* the server allows whole writes */
};

struct undelete_options {
    /* Also recreate objects that grant access, such as role bindings and tokens. */
    bool with_access;
    const char *const *skip, *const *accept; /* each is "TYPE[/NAME]"; may be NULL */
};

enum step_verdict {
    STEP_CREATE,
    STEP_REBIND, /* a volume that still exists has to be bound to the recreated claim */
    STEP_FINISH, /* it has been recreated, but is unfinished */
    STEP_DONE,
    STEP_LEFT,          /* it is deliberately left deleted */
    STEP_WITHHELD,      /* it grants access, and `with_access` is off */
    STEP_TAKEN,         /* another object has its name */
    STEP_DELETED_AGAIN, /* an earlier undelete recreated it, and it was deleted again */
    STEP_TERMINATING,   /* its deletion has not ended */
    STEP_ERASED,        /* a volume whose data is gone */
    STEP_BLOCKED,       /* it can return once the cause in its notes is removed */
    STEP_UNSAFE,        /* it may be stale, or a controller might do harm; see its notes */
};

struct step_owner {
    struct step_owner *next;
    const struct val *reference;
    const struct undelete_step *step; /* the owner's step; NULL if the owner is outside the plan */
    const char *uid;                  /* the current UID of an owner outside the plan */
};

struct undelete_step {
    const struct deleted *item;
    struct undelete_name name;
    enum step_verdict verdict;
    struct val *notes;      /* a list of phrases */
    struct val *body;       /* to create; NULL if it cannot be read */
    const struct val *live; /* the object that has its name now, or NULL */
    struct step_owner *owners;
    struct undelete_step *claim; /* for a volume, the step of its claim; else NULL */
    const char *new_uid;         /* the UID for a whole write; NULL if the server chooses it */
    /* It need not return, because of --skip, --accept or an equal newer object. */
    bool is_waived;

    /* Private. */
    const char *returned_as;
    const struct val *uses;
    /* An object that does not return, and that this one's controller might therefore create
     * anew. */
    const struct deleted *lacks;
    bool is_accepted, has_namesake, has_dependents;
    bool may_be_stale; /* its last state is unproven, and the user has not accepted that */
    unsigned depth;
    int64_t rank[5];
};

struct undelete_plan {
    struct arena *arena;
    struct dict steps; /* by undelete_name_text, in the order of their writes */
    /* Steps for nearby deletions that may be part of the same mistake. They are reported, but not
     * carried out. */
    struct dict others;
    struct dict missing; /* private: the stuck steps for which groups of other steps wait */
};

struct undelete_plan undelete_plan_of(struct arena *a, const struct deletions *deletion,
                                      const struct undelete_view *view,
                                      const struct undelete_options *options);
size_t undelete_plan_count(const struct undelete_plan *plan, enum step_verdict verdict);
/* Whether all that was asked for is back. */
bool undelete_is_complete(const struct undelete_plan *plan, const struct deletions *deletion);
/* Returns the span that covers both the plan's deletions and those in plan->others. */
struct undelete_span undelete_wider_span(const struct undelete_plan *plan,
                                         const struct deletions *deletion);
/* Sets a step's verdict, and replaces its notes by the formatted reason. */
void undelete_decide(struct undelete_plan *plan, struct undelete_step *step,
                     enum step_verdict verdict, const char *fmt, ...) PRINTF_LIKE(4, 5);
/* Block a step if an earlier one that it needs has failed. */
void undelete_check_needs(struct undelete_plan *plan, struct undelete_step *step);
/* Updates the verdict of a step that has not been written yet, from `live`, the object that has its
 * name now. `live` may be NULL. */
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

/* Returns the object to create: the deleted one without the fields that belonged to its former
 * incarnation, such as its UID. Its owners are added later. */
struct val *undelete_body(struct arena *a, const struct deleted *item);
/* Add to a copy of step->body what only a whole write can set. */
void undelete_make_whole(struct arena *a, const struct undelete_step *step, struct val *body);
/* A Service's cluster IPs and node ports, as a list of phrases such as "node port 30080". */
struct val *undelete_allocations(struct arena *a, const struct val *service);
/* Removes from a Service's body the allocations that are in `taken`, so that it gets new ones, and
 * adds a note for each. */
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
/* Whether the node has said if a recreated volume's data is in place, or was never asked. If the
 * data is gone, the step becomes STEP_ERASED. */
bool undelete_take_answer(struct undelete_plan *plan, struct undelete_step *step,
                          const struct val *node);

#endif
