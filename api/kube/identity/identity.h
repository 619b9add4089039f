/* identity.h - the user names and groups that have a meaning.
 *
 * What        Service accounts, nodes and the built-in groups.
 * Callers     api/kube/auth, api/kube/admit and the commands of a cluster.
 * Thread      any.
 */
#ifndef API_KUBE_IDENTITY_IDENTITY_H
#define API_KUBE_IDENTITY_IDENTITY_H

#include "api/kube/identity/user.h"

#define KUBE_ANONYMOUS "system:anonymous"
#define KUBE_ACCOUNT_PREFIX "system:serviceaccount:"
#define KUBE_NODE_PREFIX "system:node:"
#define KUBE_MASTERS "system:masters"
#define KUBE_NODES "system:nodes"
#define KUBE_JOINED_HOSTS "pintle:hosts" /* the group of all nodes that have joined a cluster */
#define KUBE_AUTHENTICATED "system:authenticated"
#define KUBE_UNAUTHENTICATED "system:unauthenticated"
#define KUBE_EXTRA_PREFIX "authentication.kubernetes.io/"

/* The node whose kubelet this user is; NULL for other users. */
const char *kube_user_node(const struct kube_user *user);
/* The user of a UserInfo tree, from which it borrows. */
struct kube_user kube_user_from_val(const struct val *info);
/* Add system:authenticated to a UserInfo tree, unless it describes an anonymous user. */
void kube_user_mark_authenticated(struct arena *a, struct val *info);
/* Add the extra attribute KUBE_EXTRA_PREFIX + `key` to a UserInfo tree, unless `value` is "". */
void kube_user_add_extra(struct arena *a, struct val *info, const char *key, const char *value);

/* The user name of a service account. */
const char *kube_account_user(struct arena *a, const char *namespace, const char *name);
/* Splits a service account's user name into its namespace and name. Returns false for other user
 * names. */
bool kube_account_split(struct arena *a, const char *user, const char **namespace,
                        const char **name);
/* The groups of the service accounts of a namespace. */
struct val *kube_account_groups(struct arena *a, const char *namespace);

#endif
