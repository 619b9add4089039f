/* access.h - the list of valid and revoked client certificates of people.
 *
 * What        It is one JSON object in the store. A certificate from `invite` has the id of its
 *             entry in one of its groups, and is accepted as long as that entry exists. Other
 *             certificates of the CA are accepted unless their user is barred, or their key is that
 *             of a revoked admin.kubeconfig.
 * Callers     the act folders.
 * Thread      the arena's owner.
 * Invariants  It holds no secret. JSON fields that this release does not know are preserved
 *             (cluster/record/shape.h).
 */
#ifndef CLUSTER_KEYS_ACCESS_H
#define CLUSTER_KEYS_ACCESS_H

#include "cluster/record/shape.h"

#define ACCESS_KEY "/pintle/access"       /* its key in the store */
#define ACCESS_GROUP "pintle:credential:" /* followed by a credential's id */
#define ACCESS_ADMINISTRATOR "kubernetes-admin"
/* The most entries in each list. When the credentials reach it, expired ones are dropped. If that
 * frees no entry, the change is refused. */
#define ACCESS_ENTRIES_MAX 2048u
#define ACCESS_TEXT_BYTES_MAX 253u

struct credential {
    const struct val *source;
    const char *id, *user, *role;
    const char *namespace; /* "": all */
    int64_t expires_s;     /* since 1970 */
    const char *authority; /* the fingerprint of the CA that has signed it */
    const char *history;   /* the name of the one in which it was made; "": unknown */
};

struct access_list {
    const struct val *source;
    struct credential credentials[ACCESS_ENTRIES_MAX];
    size_t n_credentials;
    const char *const *barred_users;
    const char *const *revoked_keys; /* as pki_fingerprint gives them */
};

/* Each field that is not empty asks for one change. Applying a change twice gives the same list. */
struct access_change {
    const struct val *source;
    struct credential add;
    const char *revoke_id;
    const char *bar_user; /* this also revokes that user's credentials */
    /* If set, the bar is from before a restore, and spares the credentials that were made in this
     * history. It is not part of the JSON. */
    const char *spared_history;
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

/* The result borrows `tree`. It is NULL, and not an empty list, if `tree` is malformed, because an
 * empty list would accept revoked users and keys again. */
struct access_list *access_list_decode(struct arena *a, const struct val *tree);
/* NULL when there is none. */
const struct credential *access_find(const struct access_list *list, const char *id);
/* NULL, or why `invite` and `revoke` do not take this name. */
MUST_CHECK const char *access_check_user(const char *user);
/* Returns NULL, or the refusal. After a refusal `list` may be half changed, and must not be
 * used. */
MUST_CHECK const char *access_apply(struct arena *a, struct access_list *list,
                                    const struct access_change *change, int64_t now_s);
/* Drop the credentials that another CA than the one with the fingerprint `authority` has signed.
 * Returns whether there were any. */
bool access_drop_others(struct access_list *list, const char *authority);
/* NULL, or why the certificate is refused. */
MUST_CHECK const char *access_refusal(const struct access_list *list,
                                      const struct access_bearer *bearer);

#endif
