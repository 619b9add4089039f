/* ask.h - the calls that `pintle up` and its sibling commands make to running members.
 *
 * What        They use the ordinary client API, as the user root. Each call makes a connection of
 *             its own, with the certificate in h->tls.
 * Callers     this folder.
 * Thread      main. A request to several URLs uses a thread for each URL, so all silent hosts
 *             together cost only one timeout.
 */
#ifndef TOOLS_PINTLE_UP_ASK_H
#define TOOLS_PINTLE_UP_ASK_H

#include "api/proto/rpc.pb-c.h"
#include "recovery/diagnosis/joining.h"
#include "tools/pintle/up/host.h"

/* How long a command waits by default for a quorum, or repeats a change that the cluster
 * refuses. */
#define ASK_PATIENCE_MS 20000u
#define ASK_PAUSE_MS 200

/* Casts `const` away. The string fields of protobuf-c's messages lack it, although packing a
 * message does not change them. */
#define ASK_TEXT(text) ((char *)(uintptr_t)(text))

/* Call a method, such as "Auth/RoleAdd". If `type` is given, the reply is unpacked into the arena,
 * and `reply` is the address of a pointer that receives it. After an error, h->ec has the cause,
 * and the cluster may have carried out the request all the same. */
MUST_CHECK enum err ask_call(struct host *h, const char *url, const char *method,
                             const ProtobufCMessage *request,
                             const ProtobufCMessageDescriptor *type, void *reply);

struct answer {
    const char *url;
    bool is_refused; /* the two sides do not accept each other's certificates */
    const Etcdserverpb__StatusResponse *status; /* NULL: `error` says why */
    const char *error;
};

/* Whether each URL accepts a connection, whatever is behind it. */
const bool *ask_who_listens(struct host *h, const char *const *urls);
/* Ask all URLs for their status. The answers are in the order of `urls`, and one with a NULL url
 * ends the list. */
const struct answer *ask_each(struct host *h, const char *const *urls);
/* The same for peer URLs. An answer has no status, and its error is NULL if the port is open, and
 * accepts the operator's certificate. */
const struct answer *ask_peer_ports(struct host *h, const char *const *urls);
bool ask_is_under_repair(const Etcdserverpb__StatusResponse *status);

/* When to stop waiting for a cluster, from now: after ASK_PATIENCE_MS, unless --timeout is given. */
uint64_t ask_deadline_ms(const struct host *h);

/* A repeated field of a reply, as a list that ends with NULL. */
const char *const *ask_list(struct host *h, char *const *texts, size_t n);
/* The client URLs of the members that have one. */
const char *const *ask_urls_of(struct host *h, const struct known_member *members);
/* Whether another member of this host's cluster answers at one of the URLs, while no cluster with a
 * quorum does. */
bool ask_peers_lack_quorum(struct host *h, const char *const *urls);
/* The cluster with this id, if it has a quorum and answers at one of the URLs, or else NULL. */
const struct target *ask_quorum_of(struct host *h, const char *const *urls, uint64_t cluster_id);
/* Find the cluster that answers at one of the URLs and has a quorum, waiting for one until
 * ask_deadline_ms. The command fails if there is none, or if two different clusters answer. */
struct target ask_target(struct host *h, const char *const *urls);
/* The same for this host's own cluster. */
struct target ask_own_cluster(struct host *h);
/* The client URL of one of these members that answers as etcd, or NULL. */
const char *ask_for_etcd(struct host *h, const struct known_member *members);
/* A paragraph for an error, if all these URLs of other members lead to this host; else NULL. */
const char *ask_explain_own_address(struct host *h, const char *const *urls);

/* The leader's /metrics, or NULL. The next two functions read it, and take NULL too. */
const char *ask_leaders_page(struct host *h, const struct target *target);
/* Whether the member is the leader, or has a connection with it. Every release says that. */
bool ask_leader_has_link(struct host *h, const struct target *target, const char *page,
                         uint64_t member_id);
struct joining ask_joining(struct host *h, const char *page, uint64_t member_id);

/* Add a note (state/notes.h) if `is_wanted`, and otherwise delete it. No call is made if the
 * target's roles show that there is nothing to do. */
MUST_CHECK enum err ask_set_note(struct host *h, const struct target *target, const char *kind,
                                 const char *text, bool is_wanted);

#endif
