/* invite.h - give out, list and revoke the credentials of people and of new hosts.
 *
 * What        invite.c creates them, and revoke.c lists and revokes them. A join token is backed by
 *             a bootstrap token's Secret. A person's kubeconfig has an entry in the list of
 *             cluster/keys/access.h, and its role is bound to a group that only its certificate
 *             has.
 * Callers     the commands `invite`, `credentials` and `revoke`, on a server.
 * Thread      the loop's, in the main task.
 * Invariants  After an error no usable credential has been made, and the call can be repeated.
 */
#ifndef CLUSTER_KEYS_ACT_INVITE_H
#define CLUSTER_KEYS_ACT_INVITE_H

#include "cluster/host/act/call.h"
#include "cluster/keys/access.h"

#define INVITE_BINDING_PREFIX "pintle:user:"   /* followed by "USER:ROLE" */
#define INVITE_ADMIN_ID "admin"                /* stands for this server's admin.kubeconfig */
#define INVITE_TOKEN_SECRET "bootstrap-token-" /* followed by the token's id */

/* Calls to the cluster as its administrator. Everything lives in the host's arena. */
struct access_session {
    const struct host *host;
    struct kube_client client;
    const char *const *urls;
    const struct cluster_record *record;
    struct val *notes; /* a list of sentences for the operator */
};

/* Close the session even if this fails. */
MUST_CHECK const char *access_session_open(struct access_session *s, const struct host *host);
void access_session_close(struct access_session *s);

/* Create a join token. `role` is "server" or "worker". *token is the value for --join. */
MUST_CHECK const char *invite_host(struct access_session *s, const char *role, int64_t life_s,
                                   const char **token);
/* Create a kubeconfig. Only the user, role and namespace of `wanted` are read. The lifetime is
 * rounded up to whole days. */
MUST_CHECK const char *invite_person(struct access_session *s, struct credential wanted,
                                     int64_t life_s, const char **kubeconfig);

/* --- revoke.c --- */

/* All credentials, as a list of maps with id, kind, user, role, namespace, expires and state. Empty
 * fields are left out. */
MUST_CHECK const char *access_describe(struct access_session *s, struct val **out);
/* Revoke a kubeconfig or a join token. For INVITE_ADMIN_ID, admin.kubeconfig is also replaced. */
MUST_CHECK const char *revoke_id(struct access_session *s, const char *id);
/* Revoke all certificates of this user. Those of later invitations will work. */
MUST_CHECK const char *revoke_user(struct access_session *s, const char *user);
/* Undo revoke_user for the certificates that have no entry in the list. Entries that it has dropped
 * stay revoked. */
MUST_CHECK const char *revoke_user_undo(struct access_session *s, const char *user);

/* --- what the two files share --- */

struct api_reply access_call(struct access_session *s, const char *method, const char *path,
                             const struct val *body);
/* Apply `change` to the cluster's list, or only read the list if `change` is NULL. `out` may be
 * NULL. */
struct api_reply access_exchange(struct access_session *s, const struct access_change *change,
                                 const struct access_list **out);
/* The API path of the binding for a credential's user, role and namespace. */
const char *access_binding_path(struct arena *a, const struct credential *credential);
/* Add the credential to the subjects of that binding, or remove it. The binding exists only while
 * it has a subject. */
MUST_CHECK const char *access_set_subject(struct access_session *s,
                                          const struct credential *credential, bool is_bound);
/* List the stored ClusterRoleBindings of invitations that name only a user, each as a credential
 * without an id. `user` may be NULL for all users. */
MUST_CHECK const char *access_list_unlisted(struct access_session *s, const char *user,
                                            const struct credential **out, size_t *n);

#endif
