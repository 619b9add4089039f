/* internal.h - what the files of the keeper share.
 *
 * What        One pass of the periodic task, or one request, with its view of the cluster.
 * Callers     the files that keeper.h lists.
 * Thread      main, in a task. A function with a text for a result returns NULL, or the fault.
 */
#ifndef TOOLS_LIB_HOST_SERVER_INTERNAL_H
#define TOOLS_LIB_HOST_SERVER_INTERNAL_H

#include "tools/lib/host/call.h"
#include "tools/lib/host/server/keeper.h"

struct keeper_pass {
    struct keeper *keeper;
    struct task *task;
    struct arena *arena;
    /* From stored_read_record. */
    struct val *record;     /* NULL: there is none yet */
    int64_t revision;       /* of the record; 0 without one */
    int64_t store_revision; /* of the whole store */
    struct val *members;    /* as stored_members gives them */
};

/* --- stored.c --- */

MUST_CHECK const char *stored_read_record(struct keeper_pass *s);
/* It fails if another server has changed the record since it was read. */
MUST_CHECK const char *stored_write_record(struct keeper_pass *s);

/* A name belongs to the host with one key. */
struct host_claim {
    const char *key; /* a fingerprint; "": the host was removed; NULL: nobody has had the name */
    int64_t revision;
};

/* `may_lag`: ask only this member. */
MUST_CHECK const char *stored_read_claim(struct keeper_pass *s, const char *name, bool may_lag,
                                         struct host_claim *out);
/* It fails unless the claim has claim.revision. A negative one is any. */
MUST_CHECK const char *stored_write_claim(struct keeper_pass *s, const char *name,
                                          struct host_claim claim);

/* A list with id, name, peerURL and learner. The name is "" until the member has run. */
struct val *stored_members(struct arena *a, const struct keeper *k);
const char *stored_id_text(struct arena *a, uint64_t id);
/* `peer_url` is NULL unless the change has one. */
MUST_CHECK enum err stored_change_member(struct keeper_pass *s, enum member_change_kind kind,
                                         const char *id, const char *peer_url);

/* --- keeper.c --- */

/* What a server of the record says about itself; NULL when it is down. */
const struct val *keeper_ask(struct keeper_pass *s, const struct val *server);

/* --- publish.c --- */

MUST_CHECK const char *keeper_publish(struct keeper_pass *s);
struct api_reply keeper_call_node(struct keeper_pass *s, const char *method, const char *name,
                                  const struct val *body);
/* Lock the host out, and delete its Node. */
MUST_CHECK const char *keeper_retire(struct keeper_pass *s, const char *name);

/* --- report.c, remove.c --- */

struct kube_status *route_status(struct keeper_pass *s, struct val *answer);
struct kube_status *route_remove(struct keeper_pass *s, const char *name, const char *key,
                                 struct val *answer);

/* --- admit.c --- */

/* The fingerprint in the certificate of a node that has joined; NULL for other users. */
const char *admit_key_of(const struct kube_user *user);
/* ROUTE_JOIN and ROUTE_MEMBERS. The pass has read the record. */
struct kube_status *admit_host(struct keeper_pass *s, const struct kube_user *user,
                               const struct val *request, struct val *answer);
struct kube_status *admit_member(struct keeper_pass *s, const struct val *request,
                                 struct val *answer);

static inline struct kube_status *keeper_unavailable(struct arena *a, const char *fault)
{
    return fault != NULL ? kube_fail(a, 503, "ServiceUnavailable", "%s", fault) : NULL;
}

#endif
