/* admit.h - decides whether a host may join under a name, get a member of the store, or be removed.
 *
 * What        The decisions behind the routes join, members and hosts, and the check of each
 *             request that a node makes. Each returns a refusal or a plan (membership.h). The
 *             caller has checked the form of the request, and does the I/O.
 * Callers     the routes of a server; the hosts encode their requests with it.
 * Thread      the arena's owner.
 * Invariants  A refusal comes with no action. A name passes to another host only by a
 *             compare-and-swap on its holder (holder.h), so one of two concurrent joins fails.
 */
#ifndef CLUSTER_MEMBERS_ADMIT_H
#define CLUSTER_MEMBERS_ADMIT_H

#include "cluster/members/membership.h"

struct admit_refusal {
    int code; /* an HTTP status; 0: no refusal. After 503 the caller should try again. */
    const char *message;
};

enum caller_kind {
    CALLER_OTHER,
    CALLER_ADMINISTRATOR, /* which includes the host of every server */
    CALLER_SERVER_TOKEN,
    CALLER_WORKER_TOKEN,
    CALLER_JOINED_NODE, /* a node whose certificate names its host key */
    CALLER_PLAIN_NODE,  /* a node whose certificate names no key, such as kubeadm's */
};

struct caller {
    enum caller_kind kind;
    const char *name, *key; /* for a node; otherwise "" */
    /* Only admit_join reads these. */
    int64_t token_revision; /* the store's revision when the token was made */
    bool has_proof;         /* the request has the proof from `invite --server`; see keys_proof */
};

/* What is known about the name in a request. The holder reflects all writes from before the request
 * arrived. */
struct name_view {
    struct holder holder;
    struct node_view node;
};

PRINTF_LIKE(3, 4)
struct admit_refusal admit_refuse(struct arena *a, int code, const char *fmt, ...);

/* Check a node's certificate against the holder of its name, as is done for each of its requests.
 * If the holder was read without a quorum, the caller has to confirm a refusal with a quorum
 * read. */
struct admit_refusal admit_request(struct arena *a, const struct caller *caller,
                                   const struct holder *holder);

/* --- join: once the plan has succeeded, the caller issues certificates for the key --- */

struct join_request {
    const char *name, *key;
    bool as_server;
    struct machine machine;
};

/* If a server has the requested name and the caller has a server's token, `view` needs that
 * server's report. */
struct admit_refusal admit_join(struct arena *a, const struct cluster_view *view,
                                const struct caller *caller, const struct join_request *request,
                                const struct name_view *name, struct membership_plan *out);

/* --- members: a server without a store becomes a learner --- */

struct member_request {
    const char *name, *key, *url, *peer_url;
    struct machine machine;
    const char *new_member; /* an id that no member has had */
};

/* Whether the new member would take the place of `server`. If so, admit_member needs that server's
 * report in its view. */
bool admit_is_predecessor(const struct server_entry *server, const struct member_request *request);
struct admit_refusal admit_member(struct arena *a, const struct cluster_view *view,
                                  const struct member_request *request, const struct holder *holder,
                                  struct membership_plan *out);

/* --- hosts: a removal --- */

struct remove_request {
    const char *name;
    /* A host that removes itself gives its key and machine, so that it cannot remove another host
     * with the same name: its successor, or the original of which it is a copy. In other requests
     * the key is "". */
    const char *key;
    struct machine machine;
    /* Only ask for the outcome. An earlier call has marked the server as leaving, and if that mark
     * has been withdrawn, it is not set again. */
    bool only_waits;
};

/* To remove a server, `view` needs the reports of all others. If *gone is true, the host is gone
 * once the plan has succeeded. Otherwise the plan only marks the server as leaving, and the caller
 * asks again with `only_waits`. */
struct admit_refusal admit_remove(struct arena *a, const struct cluster_view *view,
                                  const struct caller *caller, const struct remove_request *request,
                                  const struct name_view *name, struct membership_plan *out,
                                  bool *gone);
/* Accept node certificates that name no key for this name again; see `barred` in holder.h. */
struct admit_refusal admit_unbar(struct arena *a, const char *name, const struct holder *holder,
                                 struct membership_plan *out);

/* The JSON body of the routes join, members and hosts, with the fields of all three. Any of them
 * may be absent. */

struct host_request {
    const struct val *source;
    const char *name;
    struct machine machine;

    /* For the route join. */
    const char *role;
    const char *addresses; /* with commas */
    const char *proof;

    /* For the route members. */
    const char *url, *peer_url;

    /* For the route hosts. */
    bool only_waits;
};

/* A field in the answer of the route hosts. If it is false, the server is only marked as
 * leaving. */
#define REMOVAL_GONE "gone"

extern const struct shape_member host_request_shape[];

/* Fields that `body` lacks are empty. So is the machine, if its id or address is too long to be
 * real. */
struct host_request host_request_decode(struct arena *a, const struct val *body);

#endif
