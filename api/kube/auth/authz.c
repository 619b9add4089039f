/* authz.c - the chain of authorization modes, and the text of a refusal. */
#include "api/kube/auth/authz.h"

#include <stdlib.h>

#include "api/kube/auth/authz_internal.h"
#include "api/kube/identity/identity.h"
#include "base/mem.h"

static const char *const mode_names[AUTHZ_N_MODES] = {"AlwaysAllow", "AlwaysDeny", "Node", "RBAC"};

enum err kube_authz_create(struct kube_server *server, const struct kube_authz_config *config,
                           struct kube_authz **out, struct err_ctx *ec)
{
    struct kube_authz authz = {0};
    for (const char *const *name = config->modes; name != NULL && *name != NULL; name++) {
        unsigned mode = 0;
        while (mode < AUTHZ_N_MODES && !str_eq(*name, mode_names[mode])) {
            mode++;
        }
        if (mode == AUTHZ_N_MODES) {
            return err_set(ec, ERR_INVALID,
                           "--authorization-mode: \"%s\" is not supported; use AlwaysAllow, "
                           "AlwaysDeny, Node or RBAC",
                           *name);
        }
        if (str_in(*name, name + 1)) {
            return err_set(ec, ERR_INVALID, "--authorization-mode: \"%s\" is given twice", *name);
        }
        authz.modes[authz.n_modes++] = (enum authz_mode)mode;
    }
    if (authz.n_modes == 0) {
        return err_set(ec, ERR_INVALID, "--authorization-mode needs at least one mode");
    }
    authz.rbac = rbac_create(server);
    authz.graph = node_graph_create();
    *out = xalloc(sizeof authz);
    **out = authz;
    return OK;
}

void kube_authz_destroy(struct kube_authz **authz)
{
    if (*authz != NULL) {
        rbac_destroy(&(*authz)->rbac);
        node_graph_destroy(&(*authz)->graph);
        free(*authz);
        *authz = NULL;
    }
}

static struct kube_access without_nulls(struct kube_access access)
{
    struct kube_target *t = &access.target;
    const char **strings[] = {&t->verb,   &t->group,       &t->version,
                              &t->plural, &t->subresource, &t->namespace,
                              &t->name,   &access.path,    &access.field_selector};
    for (size_t i = 0; i < ARRAY_LEN(strings); i++) {
        *strings[i] = *strings[i] == NULL ? "" : *strings[i];
    }
    return access;
}

static struct kube_decision ask_mode(struct kube_request *r, enum authz_mode mode,
                                     const struct kube_access *access)
{
    struct rbac *rbac = r->server->authz->rbac;
    switch (mode) {
    case AUTHZ_ALWAYS_ALLOW:
        return (struct kube_decision){true, ""};
    case AUTHZ_NODE:
        return authz_decide_node(r, access);
    case AUTHZ_RBAC:
        if (rbac_await(rbac, r) != NULL) {
            return (struct kube_decision){false, "RBAC: the roles are not loaded yet"};
        }
        return rbac_decide(rbac, r->arena, access);
    case AUTHZ_ALWAYS_DENY:
        break;
    }
    return (struct kube_decision){false, "Everything is forbidden."};
}

struct kube_decision kube_authz_decide(struct kube_request *r, const struct kube_access *access)
{
    if (val_contains(access->user->groups, KUBE_MASTERS)) {
        return (struct kube_decision){true, ""};
    }
    const struct kube_authz *authz = r->server->authz;
    struct kube_access question = without_nulls(*access);
    const char *reasons = "";
    for (size_t i = 0; i < authz->n_modes; i++) {
        struct kube_decision decision = ask_mode(r, authz->modes[i], &question);
        if (decision.allowed) {
            return decision;
        }
        if (*decision.reason != '\0') {
            reasons = str_printf(r->arena, "%s%s%s", reasons, *reasons != '\0' ? "\n" : "",
                                 decision.reason);
        }
    }
    return (struct kube_decision){false, reasons};
}

/* A browser may show a refusal, which repeats parts of the URL. */
static const char *escape_html(struct arena *a, const char *text)
{
    struct bytes out = {0};
    for (; *text != '\0'; text++) {
        if (*text == '&') {
            bytes_add_str(&out, "&amp;");
        } else if (*text == '<' || *text == '>') {
            bytes_add_str(&out, *text == '<' ? "&lt;" : "&gt;");
        } else {
            bytes_add(&out, text, 1);
        }
    }
    return str_take_bytes(a, &out);
}

static const char *describe_object(struct arena *a, const struct kube_access *access)
{
    const struct kube_target *t = &access->target;
    if (!t->is_resource) {
        return str_printf(a, "path %s", str_quote(a, access->path));
    }
    const char *resource =
        *t->subresource == '\0' ? t->plural : str_printf(a, "%s/%s", t->plural, t->subresource);
    const char *scope = *t->namespace == '\0'
                            ? "at the cluster scope"
                            : str_printf(a, "in the namespace %s", str_quote(a, t->namespace));
    return str_printf(a, "resource %s in API group %s %s", str_quote(a, resource),
                      str_quote(a, t->group), scope);
}

struct kube_status *authz_refusal(struct arena *a, const struct kube_access *access,
                                  const char *reason)
{
    struct kube_access question = without_nulls(*access);
    const struct kube_target *t = &question.target;
    const char *text = str_printf(a, "User %s cannot %s %s", str_quote(a, access->user->name),
                                  t->verb, describe_object(a, &question));
    return kube_forbidden(a, t->is_resource ? t->group : "", t->plural, t->name, "%s%s%s",
                          escape_html(a, text), *reason != '\0' ? ": " : "", reason);
}

struct kube_access authz_access_of(const struct kube_request *r)
{
    bool selects = str_in(r->target.verb, STRINGS("list", "watch", "deletecollection"));
    return (struct kube_access){&r->user, r->target, r->path,
                                selects ? kube_param(r, "fieldSelector") : NULL,
                                selects ? kube_param(r, "labelSelector") : NULL};
}

struct kube_status *kube_authorize(struct kube_request *r)
{
    struct kube_access access = authz_access_of(r);
    struct kube_decision decision = kube_authz_decide(r, &access);
    kube_annotate(r, "authorization.k8s.io/decision", decision.allowed ? "allow" : "forbid");
    kube_annotate(r, "authorization.k8s.io/reason", decision.reason);
    return decision.allowed ? NULL : authz_refusal(r->arena, &access, decision.reason);
}

struct kube_status *kube_authz_require(struct kube_request *r, const struct kube_access *access)
{
    struct kube_decision decision = kube_authz_decide(r, access);
    return decision.allowed ? NULL : authz_refusal(r->arena, access, decision.reason);
}

bool kube_authz_allows(struct kube_request *r, struct kube_target target)
{
    target.is_resource = true;
    return kube_authz_decide(r, &(struct kube_access){.user = &r->user, .target = target}).allowed;
}
