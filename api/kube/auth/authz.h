/* authz.h - decide whether a user may do something.
 *
 * What        The group system:masters, then the authorizers in their order: AlwaysAllow,
 *             AlwaysDeny, Node, RBAC, webhooks. The first one that allows or denies decides. Only
 *             webhooks deny.
 * Callers     api/kube/serve for each request; admission plugins and reviews for other questions.
 * Thread      the server's loop. Functions that take a request may suspend its task.
 */
#ifndef API_KUBE_AUTH_AUTHZ_H
#define API_KUBE_AUTH_AUTHZ_H

#include "api/kube/request/request.h"

struct kube_authz_config {
    const char *const *modes; /* --authorization-mode; at least one, and a final NULL */
    /* --authorization-config, which replaces all other fields here. It may be NULL. */
    const char *config_file;

    const char *webhook_file;    /* --authorization-webhook-config-file; may be NULL */
    const char *webhook_version; /* "v1" or "v1beta1" */
    uint64_t authorized_ttl_ms, unauthorized_ttl_ms;
};

/* One authorization question: whether `user` may do `target`. A NULL string counts as "". */
struct kube_access {
    const struct kube_user *user;
    struct kube_target target;
    const char *path;           /* the URL's path, if the target is no resource */
    const char *field_selector; /* the fieldSelector of a list, watch or deletecollection */
    const char *label_selector; /* the labelSelector of such a request */
};

struct kube_decision {
    bool allowed;
    const char *reason; /* in the request's arena; may be "" */
    bool denied;        /* an authorizer has explicitly denied it, so later ones were not asked */
    const char *error;  /* a webhook or its conditions failed; NULL when allowed */
};

/* Parses an AuthorizationConfiguration, and sets *entries to its list `authorizers`. The entries
 * are checked only against their schema. Returns NULL, or the error. */
MUST_CHECK const char *kube_authz_parse_file(struct arena *a, struct slice text,
                                             const struct val **entries);

/* `config` is borrowed. Errors: ERR_INVALID for a wrong mode; those of reading the files. */
MUST_CHECK enum err kube_authz_create(struct kube_server *server,
                                      const struct kube_authz_config *config,
                                      struct kube_authz **out, struct err_ctx *ec);
void kube_authz_destroy(struct kube_authz **authz);

/* May r->user do r->target? Fails with 403, or with 500 after an error of a webhook.
 * Adds the decision to the audit annotations, and sets r->reduces_pods. */
struct kube_status *kube_authorize(struct kube_request *r);
/* Asks the authorizers about `access`, which need not be what the request `r` itself does. */
struct kube_decision kube_authz_decide(struct kube_request *r, const struct kube_access *access);
/* As kube_authz_decide, but returns NULL if the access is allowed, and upstream's 403 if not. */
struct kube_status *kube_authz_require(struct kube_request *r, const struct kube_access *access);
/* Whether r->user may do `target` to a resource. target.is_resource need not be set, and a target
 * without a version stands for all versions. */
bool kube_authz_allows(struct kube_request *r, struct kube_target target);

/* Refuse a role or binding that grants more than r->user holds. `old` is NULL on create.
 * Call it after mutating admission and before validation. Other resources pass. */
struct kube_status *kube_check_escalation(struct kube_request *r, const struct val *object,
                                          const struct val *old);

#endif
