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
/* The object, two addresses claimed, two released, and the node ports. */
#define WRITE_CHANGES_MAX 6u

struct kube_write {
    struct service_addresses *addresses; /* owned */
    const char *key_file;
};

struct write_outcome {
    int code;
    struct stored object;
    enum { ANSWER_OBJECT, ANSWER_DELETED, ANSWER_SUCCESS } answer; /* the last two: a Status */
};

struct write {
    /* What was asked for. */
    struct kube_request *request;
    struct arena *arena;
    enum kube_write_verb verb;
    const struct kube_resource *resource;
    const char *subresource; /* "" for the object itself */
    const char *name;
    const struct val *body;     /* the object or the patch */
    const struct val *findings; /* repeated fields of a patch; may be NULL */
    const struct val *options;
    const char *manager;
    bool dry_run;
    bool is_whole; /* see whole.h */
    bool trusted;  /* a call inside the server, which needs no authorization */
    bool admitted; /* a delete for an eviction, which has passed admission itself */

    /* One attempt. */
    unsigned n_earlier_attempts;
    struct stored current;
    const struct val *old; /* NULL when the object is absent */
    struct val *object;
    /* The same two as the client and admission see them. They differ for a scale. */
    const struct val *seen_old;
    struct val *seen;
    bool name_generated;
    struct storage_change changes[WRITE_CHANGES_MAX]; /* of the next commit */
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
/* Read `current` and `old`. */
struct kube_status *write_load(struct write *w);
/* The 409 for a precondition that `old` fails. Either may be "". */
struct kube_status *write_require(struct write *w, const char *uid, const char *version);
/* Make the next commit change a further key. */
void write_also(struct write *w, struct storage_change change);
/* Replace `current` by `object`, or remove it. Both set outcome.object. */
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
/* In place of kube_prepare. It also chooses the rules of the validation. */
void whole_prepare(struct write *w, struct kube_change *change);
/* In a whole write, give `object` those of the fields that were sent. */
void whole_keep(struct write *w, const char *const *paths);

/* --- versions.c --- */

/* Another version of the same objects. NULL when it is unknown, or built in and not served. */
const struct kube_resource *write_sibling(const struct write *w, const char *api_version);
/* Whether `seen` comes from an apply that changed no field. It then gets no defaults, because those
 * that the stored version cannot hold would be a change at each repetition. */
bool write_is_idle_apply(struct write *w);
/* Whether a custom `object` differs from `old` only in what the stored version drops. */
bool write_is_lost_in_storage(struct write *w);
/* Add to a built-in `seen` what upstream's conversions add. The writer comes to own it. */
void write_add_implied_fields(struct write *w);
/* Answer what a later read gives: a custom `object` after its way through the stored version. */
struct kube_status *write_answer_as_read(struct write *w);
struct fields_writer write_client_as_owner(struct write *w);
/* How the server records its own change of an object that it writes beside the requested one. */
struct fields_writer write_server_as_owner(struct write *w, const struct kube_resource *resource,
                                           const char *subresource);

/* --- patching.c --- */

/* Read the request's patch: `verb`, `options`, `body` and `findings`. */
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
/* Make `seen_old` the Scale of `old`; make `object` from `old` and the Scale in `seen`. */
struct kube_status *scale_extract(struct write *w);
struct kube_status *scale_fold(struct write *w);

/* --- delete.c, unsafe_delete.c, binding.c, eviction.c --- */

struct kube_status *write_delete(struct write *w);
/* The whole of a delete with ignoreStoreReadErrorWithClusterBreakingPotential. */
struct kube_status *write_delete_unsafely(struct write *w);
/* The 409 for the preconditions of DeleteOptions that `old` fails. */
struct kube_status *write_check_preconditions(struct write *w);
/* Whether a finalizer keeps `object` from being removed. */
bool write_is_held(const struct write *w, const struct val *object);
struct kube_status *write_bind(struct write *w);
struct kube_status *write_evict(struct write *w);
/* Mutating admission for the Binding or Eviction in `body`. Sets `seen` and `name`. */
struct kube_status *write_admit_pod_action(struct write *w);
/* Replace or add a condition in the status of `object`, and return it. Texts may be NULL. */
struct val *write_set_condition(struct write *w, struct val *object, const char *type, bool holds,
                                const char *reason, const char *message);

#endif
