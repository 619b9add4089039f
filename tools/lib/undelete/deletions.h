/* deletions.h - which deletions a history has, and what each took along.
 *
 * What        A pure fold over the changes of objects. A deletion begins when its object is marked
 *             or removed, whichever comes first.
 * Callers     search.c feeds it; plan.c and the command read it.
 * Thread      the arena's owner.
 * Invariants  What a controller makes again is left out, unless it was asked for.
 */
#ifndef TOOLS_LIB_UNDELETE_DELETIONS_H
#define TOOLS_LIB_UNDELETE_DELETIONS_H

#include "api/kube/object/meta.h"
#include "tools/lib/undelete/name.h"

/* On an object that has returned: its old UID, and until its last write UNDELETE_UNFINISHED. */
#define UNDELETE_ANNOTATION "pintle/undeleted-from"
#define UNDELETE_UNFINISHED " unfinished"
#define UNDELETE_ACCOUNT_UID "kubernetes.io/service-account.uid"
#define UNDELETE_DEPTH_MAX 16u /* of a chain of owners that is followed, since it may be a cycle */

struct object_state {
    int64_t created;          /* its key's create revision; 0: it does not exist */
    const struct val *object; /* NULL if it cannot be read */
    const char *fault;        /* why not */
};

struct object_change {
    struct undelete_name name;
    struct object_state before, after;
    int64_t revision;
    uint64_t time_ms; /* 0: unknown */
};

enum deletion_tie {
    TIE_NONE,
    TIE_NAMESPACE,
    TIE_DEFINITION,
    TIE_OWNER,
    TIE_COMPANION, /* a claim's volume, a Service's Endpoints, an account's token */
    TIE_UNKNOWN,   /* it went at that time, and its owners cannot be read */
};

struct deleted {
    struct undelete_name name;
    struct object_state was; /* before the deletion of its cause began */
    int64_t began, removed;  /* revisions; 0: not yet */
    uint64_t time_ms;
    enum deletion_tie tie;
    struct deleted *cause;   /* NULL with TIE_NONE */
    size_t n_taken;          /* along with it, if it has no cause */
    bool orphans;            /* its dependents were to stay */
    bool succeeded;          /* a Job or pod, by the time of its removal */
    bool in_gap;             /* `was` is a backup's, and `began` is the gap's end */
    const char *returned_as; /* the UID of the object that an earlier run has made, or NULL */
};

struct deletions {
    struct arena *arena;
    /* Set at most one. With neither, all deletions are kept. Only `root` keeps whole objects. */
    const char *pattern;         /* the deletions of "TYPE/NAME" */
    const struct deleted *root;  /* this deletion, and what it took along */
    int64_t gap_after, gap_last; /* as in past.h; set them before the gap's changes */
    struct dict all;             /* struct deleted, in the order in which they began */

    /* Private. */
    struct dict seen, by_uid, by_name, by_namespace, unordered;
};

struct deletions deletions_make(struct arena *a);
/* Changes come in the order of their revisions. Nothing in `scratch` or `change` is kept. */
void deletions_add(struct deletions *d, struct arena *scratch, const struct object_change *change);
void deletions_finish(struct deletions *d);

/* Whether a living object has owners, and all of them have gone in these deletions. */
bool deletions_doom(const struct deletions *d, const struct val *object);

/* Whether a controller makes this object again, or another in its place. */
bool undelete_is_generated(struct undelete_name name, const struct val *object);
/* The old UID in an object's annotation; "" without one. */
struct slice undelete_origin(const struct val *object);

#endif
