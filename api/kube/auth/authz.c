/* authz.c - the chain of authorization modes, and the text of a refusal. */
#include "api/kube/auth/authz.h"

#include <stdlib.h>

#include "api/kube/auth/authz_internal.h"
#include "api/kube/identity/identity.h"
#include "api/kube/request/deps.h"
#include "api/kube/request/reduced_pod.h"
#include "base/mem.h"

static enum err apply_file(void *owner, struct arena *a, struct slice text, struct err_ctx *ec)
{
    (void)a;
    struct kube_authz *authz = owner;
    struct authorizers *list = NULL;
    enum err e = authorizers_of_file(authz->file.server, text, &list, ec);
    /* Bootstrap roles, anonymous access and the controllers' identities depend on those modes. */
    if (e == OK && authz->authorizers != NULL && list->built_in != authz->authorizers->built_in) {
        authorizers_unref(&list);
        return err_set(ec, ERR_INVALID, "only webhooks are added or removed without a restart");
    }
    if (e == OK) {
        authorizers_unref(&authz->authorizers);
        authz->authorizers = list;
    }
    return e;
}

enum err kube_authz_create(struct kube_server *server, const struct kube_authz_config *config,
                           struct kube_authz **out, struct err_ctx *ec)
{
    struct kube_authz *authz = xcalloc(1, sizeof *authz);
    authz->file =
        (struct reload){.server = server,
                        .path = config->config_file,
                        .apply = apply_file,
                        .owner = authz,
                        .primary = server->primary != server ? &server->primary->authz->file : NULL,
                        .subject.name = "authorization"};
    enum err e = config->config_file != NULL
                     ? reload_start(&authz->file, ec)
                     : authorizers_of_flags(server, config, &authz->authorizers, ec);
    if (e != OK) {
        free(authz);
        return e;
    }
    reload_follow(&authz->file);
    authz->is_primary = server->primary == server;
    authz->rbac = authz->is_primary ? rbac_create(server) : server->primary->authz->rbac;
    authz->graph = authz->is_primary ? node_graph_create(server) : server->primary->authz->graph;
    *out = authz;
    return OK;
}

void kube_authz_destroy(struct kube_authz **authz)
{
    if (*authz != NULL) {
        reload_stop(&(*authz)->file);
        authorizers_unref(&(*authz)->authorizers);
        if ((*authz)->is_primary) {
            rbac_destroy(&(*authz)->rbac);
            node_graph_destroy(&(*authz)->graph);
        }
        free(*authz);
        *authz = NULL;
    }
}

static struct kube_access without_nulls(struct kube_access access)
{
    struct kube_target *t = &access.target;
    const char **strings[] = {&t->verb,
                              &t->group,
                              &t->version,
                              &t->plural,
                              &t->subresource,
                              &t->namespace,
                              &t->name,
                              &access.path,
                              &access.field_selector,
                              &access.label_selector};
    for (size_t i = 0; i < ARRAY_LEN(strings); i++) {
        *strings[i] = *strings[i] == NULL ? "" : *strings[i];
    }
    return access;
}

static struct kube_decision ask(struct kube_request *r, const struct authorizer *authorizer,
                                const struct kube_access *access)
{
    struct rbac *rbac = r->server->authz->rbac;
    switch (authorizer->mode) {
    case AUTHZ_ALWAYS_ALLOW:
        return (struct kube_decision){.allowed = true, .reason = ""};
    case AUTHZ_NODE:
        return authz_decide_node(r, access);
    case AUTHZ_RBAC:
        if (rbac_await(rbac, r) != NULL) {
            if (r->deps != NULL) {
                r->deps->undecided = true;
            }
            return (struct kube_decision){.reason = "RBAC: the roles are not loaded yet"};
        }
        return rbac_decide(rbac, r, access);
    case AUTHZ_WEBHOOK:
        return authz_decide_webhook(r, authorizer, access);
    case AUTHZ_ALWAYS_DENY:
        break;
    }
    return (struct kube_decision){.reason = "Everything is forbidden."};
}

struct kube_decision kube_authz_decide(struct kube_request *r, const struct kube_access *access)
{
    struct kube_authz *authz = r->server->authz;
    reload_catch_up(&authz->file);
    if (val_contains(access->user->groups, KUBE_MASTERS)) {
        return (struct kube_decision){.allowed = true, .reason = ""};
    }
    struct kube_access question = without_nulls(*access);
    struct authorizers *list = authz->authorizers;
    struct kube_decision sum = {.reason = ""};
    list->refs++;
    for (size_t i = 0; i < list->n && !sum.allowed && !sum.denied; i++) {
        struct kube_decision decision = ask(r, &list->all[i], &question);
        if (decision.allowed || decision.denied) {
            sum = decision;
        } else if (*decision.reason != '\0') {
            sum.reason =
                str_printf(r->arena, "%s%s%s: %s", sum.reason, *sum.reason != '\0' ? "\n" : "",
                           list->all[i].name, decision.reason);
        }
        sum.error = sum.error != NULL ? sum.error : decision.error;
    }
    authorizers_unref(&list);
    return sum;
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

/* Whether a joined host asks for something that reduced pods can answer. A selector on any other
 * field would tell that field's value. */
static bool may_be_reduced(struct arena *a, const struct kube_access *access)
{
    const struct kube_target *t = &access->target;
    return t->is_resource && str_eq(t->plural, "pods") && *t->group == '\0' &&
           *t->subresource == '\0' && str_in(t->verb, STRINGS("get", "list", "watch")) &&
           val_contains(access->user->groups, KUBE_JOINED_HOSTS) &&
           reduced_pod_answers(a, str_or(access->field_selector, ""));
}

struct kube_status *kube_authorize(struct kube_request *r)
{
    struct kube_access access = authz_access_of(r);
    struct kube_decision decision = kube_authz_decide(r, &access);
    if (!decision.allowed && !decision.denied && may_be_reduced(r->arena, &access)) {
        struct kube_access narrower = access;
        narrower.target.subresource = REDUCED_PODS;
        struct kube_decision second = kube_authz_decide(r, &narrower);
        r->reduces_pods = second.allowed;
        decision = second.allowed ? second : decision;
    }
    if (decision.error != NULL) {
        kube_annotate(r, "authorization.k8s.io/reason", "internal error");
        return kube_internal_error(r->arena, "%s", decision.error);
    }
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
    target.version = str_or(target.version, "*");
    return kube_authz_decide(r, &(struct kube_access){.user = &r->user, .target = target}).allowed;
}
