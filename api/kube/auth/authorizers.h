/* authorizers.h - the list of authorizers, and the webhooks among them.
 *
 * What        authorizers.c builds it from the `authorizers` of an AuthorizationConfiguration.
 *             authz_webhook.c asks a webhook.
 * Callers     the files of api/kube/auth.
 * Thread      the server's loop.
 * Lifetime    A decision that may suspend holds a reference, so a reload does not affect it.
 */
#ifndef API_KUBE_AUTH_AUTHORIZERS_H
#define API_KUBE_AUTH_AUTHORIZERS_H

#include "api/kube/auth/authz.h"
#include "api/kube/cel/cel.h"
#include "api/kube/webhook/hook.h"

/* A webhook with more matchConditions is a configuration error. */
#define AUTHZ_CONDITIONS_MAX 64u

enum authz_mode { AUTHZ_ALWAYS_ALLOW, AUTHZ_ALWAYS_DENY, AUTHZ_NODE, AUTHZ_RBAC, AUTHZ_WEBHOOK };

struct authorizer {
    enum authz_mode mode;
    const char *name; /* its configured name, which a refusal shows before its reason */
    /* The following fields are set only in the mode AUTHZ_WEBHOOK. */
    const struct val *webhook; /* its WebhookConfiguration */
    struct kube_hook *hook;    /* owned */
    const struct cel_type *request_type;
    const struct cel_program **conditions; /* one for each of matchConditions */
};

struct authorizers {
    struct arena *arena; /* owned; holds this struct too */
    size_t refs;
    unsigned built_in; /* the modes in `all` other than AUTHZ_WEBHOOK, each as the bit 1 << mode */
    size_t n;
    struct authorizer *all;
};

/* Builds the list from --authorization-mode and the webhook's flags. Errors: ERR_INVALID, and those
 * of kube_hook_open. */
MUST_CHECK enum err authorizers_of_flags(struct kube_server *server,
                                         const struct kube_authz_config *config,
                                         struct authorizers **out, struct err_ctx *ec);
/* Builds the list from the text of an AuthorizationConfiguration file. */
MUST_CHECK enum err authorizers_of_file(struct kube_server *server, struct slice text,
                                        struct authorizers **out, struct err_ctx *ec);
void authorizers_unref(struct authorizers **authorizers);

/* Asks a webhook authorizer. No string in `access` may be NULL. It may suspend the request's
 * task. */
struct kube_decision authz_decide_webhook(struct kube_request *r,
                                          const struct authorizer *authorizer,
                                          const struct kube_access *access);

#endif
