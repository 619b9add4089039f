/* deletions.h - finds the deletions in a stream of object changes, and which deletion caused which.
 *
 * What        A pure fold over the changes, in the order of their revisions. A deletion *begins*
 *             when its object is marked with a deletionTimestamp or is removed, whichever comes
 *             first. Its *cause* is another deletion that took the object along, such as that of
 *             its namespace or its owner.
 *
 *             A *gap* is a range of revisions after a backup for which no log exists. Only the
 *             difference between its ends is known, so its changes have no order, and all carry its
 *             last revision.
 * Callers     search.c feeds it; plan.c and the command read it.
 * Thread      the arena's owner.
 * Invariants  Objects that a controller would create again are left out, unless they were asked for
 *             by name.
 */
#ifndef CLUSTER_UNDELETE_DELETIONS_H
#define CLUSTER_UNDELETE_DELETIONS_H

#include "api/kube/object/meta.h"
#include "cluster/undelete/name.h"

/* The annotation of a recreated object. Its value is the object's old UID, followed by
 * UNDELETE_UNFINISHED until the last write has restored its owners and field managers. */
#define UNDELETE_ANNOTATION "pintle/undeleted-from"
#define UNDELETE_UNFINISHED " unfinished"
#define UNDELETE_ACCOUNT_UID "kubernetes.io/service-account.uid"
/* How far a chain of owners or causes is followed. The limit is needed because it may be a
 * cycle. */
#define UNDELETE_DEPTH_MAX 16u
/* Two deletions at most this far apart may belong to the same mistake. */
#define UNDELETE_NEAR_MS 60000u
#define UNDELETE_NEAR_REVISIONS 1000 /* the same distance, used where a time is unknown */

/* A range of revisions, which selects the deletions that began in it. */
struct undelete_span {
    int64_t first, last;   /* 0: there is no span */
    const char *namespace; /* "": all, and cluster-wide objects too */
};

struct object_state {
    int64_t created;          /* its key's create revision; 0: it does not exist */
    const struct val *object; /* NULL if it cannot be read */
    const char *error;        /* why it cannot be read */
    /* The fold computes the remaining fields, since it may keep only a part of the object. */
    uint64_t content; /* see undelete_content */
    bool is_routine;  /* a controller deletes such objects in its normal work */
    bool has_cleanup; /* it is a custom resource with a finalizer of a controller */
    enum { HELM_NONE, HELM_RECORD, HELM_UNINSTALLING } helm;
};

struct object_change {
    struct undelete_name name;
    struct object_state before, after;
    int64_t revision;
    uint64_t time_ms; /* 0: unknown */
};

/* How a deletion was caused by another: the object was in the deleted namespace, was an instance of
 * the deleted CustomResourceDefinition, had the deleted object as an owner, or as noted below. */
enum deletion_tie {
    TIE_NONE,
    TIE_NAMESPACE,
    TIE_DEFINITION,
    TIE_OWNER,
    TIE_COMPANION, /* a claim's volume, a Service's Endpoints, an account's token */
    /* It cannot be read, so its owners are unknown, but it was deleted soon after another object in
     * its namespace. */
    TIE_UNKNOWN,
};

struct deleted {
    struct undelete_name name;
    /* Its state before the deletion of its cause, or else its own, began. */
    struct object_state was;
    int64_t began, removed; /* the revisions at which its deletion began and ended; 0: not yet */
    int64_t replaced;       /* the revision at which another object took its name, or 0 */
    uint64_t time_ms, removed_ms;
    enum deletion_tie tie;
    struct deleted *cause; /* NULL with TIE_NONE */
    size_t n_taken;        /* if it has no cause: how many objects it took along */
    bool orphans;          /* it was deleted with the policy Orphan, so its dependents stay */
    /* Its controller may delete other objects from a finalizer, as GitOps tools do. That is assumed
     * if a deletion without a cause began while this object, or one that it took along, was waiting
     * for a controller's finalizer. */
    bool may_prune;
    /* Deleted in a gap, so `was` comes from the backup, and `began` is the gap's end. */
    bool in_gap;
    /* The deletion began in a gap or before one, so `was` may not be the object's last state. In the
     * gap it may have been changed, or recreated, changed and deleted again. */
    bool is_unproven;
    /* A Secret or a ConfigMap was still in use long after its deletion began, for its data was
     * changed then. `was` lacks that change. */
    bool was_changed_late;
    const char *returned_as; /* the UID under which an earlier undelete recreated it, or NULL */
};

struct deletions {
    struct arena *arena;
    /* Set at most one of the next three, to select deletions. With none, all are kept. With `root`
     * or `span`, whole objects are kept, as a plan needs them; otherwise only a few of their
     * fields. */
    const char *pattern;        /* the deletions of "TYPE/NAME" */
    const struct deleted *root; /* this deletion, and what it took along */
    struct undelete_span span;  /* these deletions, and what they took along */
    /* The gap, as change_history.h reports it. Set these before adding its changes. */
    int64_t gap_after, gap_last;
    /* The result: each struct deleted, in the order in which they began. */
    struct dict all;
    /* For a plan: all deletions since shortly before these, including unrelated ones. */
    const struct deletions *around;

    /* Private. */
    struct dict seen, by_uid, by_name, by_namespace, unordered, installed;
    int64_t last_uncaused;
};

struct deletions deletions_make(struct arena *a);
/* Changes come in the order of their revisions. Nothing in `scratch` or `change` is kept. */
void deletions_add(struct deletions *d, struct arena *scratch, const struct object_change *change);
void deletions_finish(struct deletions *d);

/* Whether the garbage collector is still going to delete a living object: it has owners, and all of
 * them are among these deletions. */
bool deletions_doom(const struct deletions *d, const struct val *object);

const struct deleted *deletions_first_cause(const struct deleted *item);
/* If an undelete has recreated `item`, returns the UID of its latest incarnation, following any
 * further deletions and undeletes. Returns NULL otherwise. */
const char *deletions_heir(const struct deletions *d, const struct deleted *item);
/* `helm uninstall` marks a release's record as "uninstalling" before it deletes anything. This
 * replaces each such record by its state before that mark, as `around` has seen it. Returns false
 * if that state is unknown for any record. */
bool deletions_rewind_helm(struct deletions *d);

/* A hash of the parts that must be equal for a newer object of the same name to count as a
 * replacement. For a claim that is its volume's name. */
uint64_t undelete_content(struct undelete_name name, const struct val *object);
bool undelete_is_finished_job(const struct deleted *item);
/* Whether a controller would create this object again, or another in its place, so that it need not
 * be recreated. */
bool undelete_is_generated(struct undelete_name name, const struct val *object);
/* Returns the old UID from an object's UNDELETE_ANNOTATION, or an empty slice if it has none. */
struct slice undelete_origin(const struct val *object);
bool undelete_is_unfinished(const struct val *object);

#endif
