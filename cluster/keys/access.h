/* access.h - which of the certificates that the CA has signed for people still count.
 *
 * What        One JSON object in the store. A certificate of `invite` names its entry in a group, and
 *             counts while that entry is there. Other certificates count unless their user is barred,
 *             or their key is that of a revoked admin.kubeconfig.
 * Callers     the act folders.
 * Thread      the arena's owner.
 * Invariants  It holds no secret. Members that this release does not know are kept (shape.h).
 */
#ifndef CLUSTER_KEYS_ACCESS_H
#define CLUSTER_KEYS_ACCESS_H

#include "cluster/record/shape.h"

#define ACCESS_GROUP "pintle:credential:" /* and the id */
#define ACCESS_ADMINISTRATOR "kubernetes-admin"
#define ACCESS_ENTRIES_MAX 2048u /* of each list; full: expired credentials go, or else a refusal */
#define ACCESS_TEXT_BYTES_MAX 253u

struct credential {
    const struct val *source;
    const char *id, *user, *role;
    const char *namespace; /* "": all */
    int64_t expires_s;     /* since 1970 */
    const char *authority; /* the fingerprint of the CA that has signed it */
};

struct access_list {
    const struct val *source;
    struct credential credentials[ACCESS_ENTRIES_MAX];
    size_t n_credentials;
    const char *const *barred_users;
    const char *const *revoked_keys; /* as pki_fingerprint gives them */
};

/* Each member that is not empty is one change. Applying it twice gives the same list. */
struct access_change {
    const struct val *source;
    struct credential add;
    const char *revoke_id;
    const char *bar_user; /* it revokes that user's credentials too */
    const char *unbar_user;
    const char *const *revoke_keys;
};

/* The identity in a client certificate. */
struct access_bearer {
    const char *user;
    const char *id;  /* of its credential; NULL when it names none */
    const char *key; /* only for ACCESS_ADMINISTRATOR; NULL when it is unknown */
};

extern const struct shape_member access_list_shape[], access_change_shape[];

/* The result borrows `tree`. NULL unless it is such a list: an empty one would revoke nobody. */
struct access_list *access_list_decode(struct arena *a, const struct val *tree);
/* NULL when there is none. */
const struct credential *access_find(const struct access_list *list, const char *id);
/* NULL, or why `invite` and `revoke` do not take this name. */
MUST_CHECK const char *access_check_user(const char *user);
/* Returns NULL, or the refusal, after which `list` is of no use. */
MUST_CHECK const char *access_apply(struct arena *a, struct access_list *list,
                                    const struct access_change *change, int64_t now_s);
/* Drop the credentials of other CAs than `authority`. Returns whether there were any. */
bool access_drop_others(struct access_list *list, const char *authority);
/* NULL, or why the certificate does not count. */
MUST_CHECK const char *access_refusal(const struct access_list *list,
                                      const struct access_bearer *bearer);

#endif
