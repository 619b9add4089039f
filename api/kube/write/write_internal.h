/* write_internal.h - the state of one write, and the steps that act on it.
 *
 * What        write.c reads the request into a struct write. Each attempt works on a copy of that
 *             struct: pipeline.c for create, update and patch, and delete.c, binding.c and
 *             eviction.c for the rest. attempt.c commits and repeats attempts.
 * Callers     api/kube/write.
 * Thread      the request's task.
 * Invariants  An attempt changes neither `body` nor `options` nor `old`.
 */
#ifndef API_KUBE_WRITE_WRITE_INTERNAL_H
#define API_KUBE_WRITE_WRITE_INTERNAL_H

#include "api/kube/admit/admit.h"
#include "api/kube/fields/fields.h"
#include "api/kube/request/body.h"
#include "api/kube/request/custom.h"
#include "api/kube/rules/rules.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/storage.h"
#include "api/kube/write/write.h"

#define WRITE_SERVER_MANAGER "kube-apiserver"
/* The most keys that one write changes. A Service needs the most: the object, two claimed and two
 * released IPAddresses, and the bitmap of node ports. */
#define WRITE_CHANGES_MAX 6u

struct kube_write {
    struct service_addresses *addresses; /* owned */
    const char *key_file;
};

struct write_outcome {
    int code;
    struct stored object;
    /* What the client gets: the object, or for ANSWER_DELETED and ANSWER_SUCCESS a Status. */
    enum { ANSWER_OBJECT, ANSWER_DELETED, ANSWER_SUCCESS } answer;
};

struct write {
    /* The following fields describe the request, and are the same in each attempt. */
    struct kube_request *request;
    struct arena *arena;
    enum kube_write_verb verb;
    const struct kube_resource *resource;
    const char *subresource; /* "" for the object itself */
    const char *name;
    const struct val *body;     /* the object or the patch */
    const struct val *findings; /* messages about repeated fields in a patch; may be NULL */
    const struct val *options;
    const char *manager;
    bool dry_run;
    bool is_whole; /* `undelete` is restoring the object as it was; see whole.h */
    bool trusted;  /* a call inside the server, which needs no authorization */
    bool admitted; /* skip admission, because this delete is for an eviction that has passed it */

    /* The following fields are the state of one attempt. */
    unsigned n_earlier_attempts;
    struct stored current;
    const struct val *old; /* NULL when the object is absent */
    struct val *object;
    /* `old` and `object` as the client and admission see them. For the scale subresource these are
     * Scale objects, and otherwise they are the same. */
    const struct val *seen_old;
    struct val *seen;
    bool name_generated;
    struct storage_change changes[WRITE_CHANGES_MAX]; /* the keys that the next commit changes */
    size_t n_changes;
    struct port_plan *ports; /* the node ports that the next commit claims and releases, or NULL */
    bool lost_race;          /* the attempt failed, and another one may succeed */
    struct write_outcome outcome;
};

typedef struct kube_status *write_step(struct write *w);

/* --- attempt.c --- */

/* Run `attempt` until it loses no race or the request's time is up. Sets w->outcome. */
struct kube_status *write_retry(struct write *w, write_step *attempt);
/* Run `step` in an arena of its own. Only its failure, warnings, audit annotations, `lost_race`
 * and, if wanted, its outcome remain. */
struct kube_status *write_in_scratch(struct write *w, write_step *step, bool keep_outcome);
/* Wait a little after a lost race. Returns false when the request's time is up. */
bool write_back_off(struct write *w, unsigned n_lost);
/* Reads the stored object into w->current, and decodes it into w->old. */
struct kube_status *write_load(struct write *w);
/* Returns a 409 if w->old does not have this UID and resourceVersion, and otherwise NULL. An
 * argument that is "" is not checked. */
struct kube_status *write_require(struct write *w, const char *uid, const char *version);
/* Make the next commit change a further key. */
void write_also(struct write *w, struct storage_change change);
/* The first commits w->object in place of w->current, and the second deletes w->current. Both set
 * w->outcome.object. */
struct kube_status *write_put(struct write *w);
struct kube_status *write_remove(struct write *w);

/* --- pipeline.c --- */

struct kube_status *write_pipeline(struct write *w);
/* Default the namespace of `object` to that of the request, and refuse another one. */
struct kube_status *write_match_namespace(struct write *w, struct val *object);
struct kube_admission write_admission(struct write *w, enum admit_operation operation);

/* --- whole.c --- */

/* Set `is_whole` if the request proves its right to that, and refuse a wrong proof. */
struct kube_status *whole_permit(struct write *w);
/* Replaces kube_prepare in a write that restores an object as it was (whole.h). It also chooses the
 * rules by which the object is validated. */
void whole_prepare(struct write *w, struct kube_change *change);
/* If w->is_whole is set, copies the fields at `paths` from the request's body to w->object, as far
 * as the body has them. */
void whole_keep(struct write *w, const char *const *paths);

/* --- versions.c --- */

/* Another version of the same objects. NULL when it is unknown, or built in and not served. */
const struct kube_resource *write_sibling(const struct write *w, const char *api_version);
/* Whether w->seen comes from a server-side apply that changed no field. It then gets no defaults,
 * because a default that the stored version cannot hold would make each repetition of the apply
 * look like a change. */
bool write_is_idle_apply(struct write *w);
/* Whether a custom `object` differs from `old` only in what the stored version drops. */
bool write_is_lost_in_storage(struct write *w);
/* Adds to a built-in w->seen the fields that upstream's conversion to the stored version and back
 * would add. The writer becomes their field manager. */
void write_add_implied_fields(struct write *w);
/* For a custom resource, makes the reply what a later read would give: w->object after conversion
 * to the stored version and back. */
struct kube_status *write_answer_as_read(struct write *w);
struct fields_writer write_client_as_owner(struct write *w);
/* Returns the field manager under which the server changes another object than the requested one,
 * as a side effect of the write. */
struct fields_writer write_server_as_owner(struct write *w, const struct kube_resource *resource,
                                           const char *subresource);

/* --- patching.c --- */

/* Parses a PATCH request, and sets `verb`, `options`, `body` and `findings` in `w`. */
struct kube_status *write_read_patch(struct write *w);
/* Make `seen` from `seen_old` and the patch. */
struct kube_status *write_patch(struct write *w, const struct fields_writer *writer);

/* --- device_claims.c --- */

/* Add a cause for each part of a ResourceClaim or its template that the user may not write. */
void write_check_device_claim(struct write *w, struct kube_change *change);

/* --- scale.c --- */

/* The Scale of a stored object. */
struct kube_status *scale_of_stored(struct kube_request *r, const struct stored *object,
                                    struct val **out);
/* The first sets w->seen_old to the Scale of w->old. The second makes w->object from w->old and the
 * Scale in w->seen. */
struct kube_status *scale_extract(struct write *w);
struct kube_status *scale_fold(struct write *w);

/* --- delete.c, unsafe_delete.c, binding.c, eviction.c --- */

struct kube_status *write_delete(struct write *w);
/* Carries out a delete with the option ignoreStoreReadErrorWithClusterBreakingPotential, which
 * removes an unreadable object. */
struct kube_status *write_delete_unsafely(struct write *w);
/* The 409 for the preconditions of DeleteOptions that `old` fails. */
struct kube_status *write_check_preconditions(struct write *w);
/* Whether a finalizer keeps `object` from being removed. */
bool write_is_held(const struct write *w, const struct val *object);
struct kube_status *write_bind(struct write *w);
struct kube_status *write_evict(struct write *w);
/* Runs mutating admission for the Binding or Eviction in w->body. Sets w->seen and w->name. */
struct kube_status *write_admit_pod_action(struct write *w);
/* Replace or add a condition in the status of `object`, and return it. Texts may be NULL. */
struct val *write_set_condition(struct write *w, struct val *object, const char *type, bool holds,
                                const char *reason, const char *message);

#endif
