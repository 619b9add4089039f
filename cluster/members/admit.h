/* admit.h - decisions to grant a name, to add a member, and to remove a host.
 *
 * What        The decisions of the routes join, members and hosts, and the check of each request
 *             that a node makes. The caller has checked the form of a request.
 * Callers     the routes of a server; the hosts encode their requests with it.
 * Thread      the arena's owner.
 * Invariants  A refusal comes with no action. A name changes hands only by a write that compares
 *             its holder, so of two joins at once one fails.
 */
#ifndef CLUSTER_MEMBERS_ADMIT_H
#define CLUSTER_MEMBERS_ADMIT_H

#include "cluster/members/membership.h"

struct admit_refusal {
    int code; /* of HTTP; 0: no refusal. 503: try again. */
    const char *message;
};

enum caller_kind {
    CALLER_OTHER,
    CALLER_ADMINISTRATOR, /* as each server's host is */
    CALLER_SERVER_TOKEN,
    CALLER_WORKER_TOKEN,
    CALLER_JOINED_NODE, /* its certificate names a key */
    CALLER_PLAIN_NODE,  /* it names none */
};

struct caller {
    enum caller_kind kind;
    const char *name, *key; /* of a node; else "" */
    /* Only admit_join reads these. */
    int64_t token_revision; /* of the store, when the token was made */
    bool has_proof;         /* the token is one of `invite --server` */
};

/* What is known about the name in a request. The holder is no older than the request. */
struct name_view {
    struct holder holder;
    struct node_view node;
};

PRINTF_LIKE(3, 4)
struct admit_refusal admit_refuse(struct arena *a, int code, const char *fmt, ...);

/* Each request of a node. A refusal by a holder that may lag has to be confirmed with a quorum. */
struct admit_refusal admit_request(struct arena *a, const struct caller *caller,
                                   const struct holder *holder);

/* --- join: the caller certifies the key once the plan has succeeded --- */

struct join_request {
    const char *name, *key;
    bool as_server;
    struct machine machine;
};

/* It reads the report of the server with that name. */
struct admit_refusal admit_join(struct arena *a, const struct cluster_view *view,
                                const struct caller *caller, const struct join_request *request,
                                const struct name_view *name, struct membership_plan *out);

/* --- members: a server without a store becomes a learner --- */

struct member_request {
    const char *name, *key, *url, *peer_url;
    struct machine machine;
    const char *new_member; /* an id that no member has had */
};

/* Whether the request would take the place of `server`, whose report admit_member then reads. */
bool admit_is_predecessor(const struct server_entry *server, const struct member_request *request);
struct admit_refusal admit_member(struct arena *a, const struct cluster_view *view,
                                  const struct member_request *request, const struct holder *holder,
                                  struct membership_plan *out);

/* --- hosts: a removal --- */

struct remove_request {
    const char *name;
    /* A host that removes itself says who it is, so that it cannot remove its successor or its
     * original. Else the key is "". */
    const char *key;
    struct machine machine;
    bool only_waits; /* the server was marked by an earlier call, and gets no new mark */
};

/* For a server it reads all reports. After the plan the host is *gone, or else the server is marked,
 * and the caller asks again with `only_waits`. */
struct admit_refusal admit_remove(struct arena *a, const struct cluster_view *view,
                                  const struct caller *caller, const struct remove_request *request,
                                  const struct name_view *name, struct membership_plan *out,
                                  bool *gone);
/* Accept certificates without a key for the name again. */
struct admit_refusal admit_unbar(struct arena *a, const char *name, const struct holder *holder,
                                 struct membership_plan *out);

/* The JSON of the routes join, members and hosts. One request for all three. An earlier release
 * leaves out what it does not know. */

struct host_request {
    const struct val *source;
    const char *name;
    struct machine machine;

    /* join */
    const char *role;
    const char *addresses; /* with commas */
    const char *proof;
    bool backdate;

    /* members */
    const char *url, *peer_url;

    /* hosts */
    bool only_waits;
};

#define REMOVAL_GONE "gone" /* the answer of hosts; false: the server is only marked */

extern const struct shape_member host_request_shape[];

/* Whatever `body` lacks is empty, and so is a machine with a text that no host would have. */
struct host_request host_request_decode(struct arena *a, const struct val *body);

#endif
