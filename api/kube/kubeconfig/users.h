/* users.h - all users of a kubeconfig, without their clusters.
 *
 * What        Reads the kubeConfigFile of admission webhooks, in which each user is named after the
 *             server that its credentials are for.
 * Callers     api/kube/webhook.
 * Thread      any.
 */
#ifndef API_KUBE_KUBECONFIG_USERS_H
#define API_KUBE_KUBECONFIG_USERS_H

#include "base/dict.h"

struct kubeconfig_user {
    const char *headers; /* the HTTP header lines for its token or password, and impersonation */
    struct slice cert_pem, key_pem;
};

/* Fills `users`, a dict in the arena, with a struct kubeconfig_user for each name. If no user is
 * named "*", the user of the current context is also entered under that name. Credential plugins
 * are refused. */
MUST_CHECK enum err kubeconfig_load_users(struct arena *a, const char *path, struct dict *users,
                                          struct err_ctx *ec);

#endif
