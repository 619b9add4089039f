/* dispatch.c - from an authorized request to its handler, or to a 404 or 405. */
#include "api/kube/auth/review.h"
#include "api/kube/custom/custom.h"
#include "api/kube/discovery/discovery.h"
#include "api/kube/object/names.h"
#include "api/kube/read/read.h"
#include "api/kube/request/reply.h"
#include "api/kube/schema/resource.h"
#include "api/kube/serve/fairness.h"
#include "api/kube/serve/internal.h"
#include "api/kube/serve/target.h"
#include "api/kube/usage/usage.h"
#include "api/kube/write/write.h"

static struct kube_status *serve_discovery(struct kube_request *r)
{
    const struct kube_status *gap = kube_definitions_require_all(r);
    if (gap == NULL) {
        gap = kube_aggregate_require_all(r);
    }
    return kube_discovery_serve(r, gap != NULL ? gap->name : "");
}

/* The paths that are no resources. */
static const struct {
    const char *path;
    bool with_subtree;
    bool get_only;
    struct kube_status *(*handle)(struct kube_request *r);
} pages[] = {
    {"/api", true, false, serve_discovery},
    {"/apis", true, false, serve_discovery},
    {"/openapi", true, false, kube_openapi_serve},
    {"/healthz", true, false, serve_inspect},
    {"/livez", true, false, serve_inspect},
    {"/readyz", true, false, serve_inspect},
    {"/metrics", false, false, serve_metrics},
    {"/metrics/slis", false, false, serve_inspect},
    {"/metrics/store", false, false, serve_store_metrics},
    {"/statusz", false, false, serve_inspect},
    {"/flagz", false, false, serve_inspect},
    {"/debug/flags/v", false, false, serve_inspect},
    {"/debug/api_priority_and_fairness", true, false, serve_fairness_page},
    {"/version", true, true, serve_version},
    {"/.well-known/openid-configuration", true, true, kube_openid_configuration},
    {"/openid/v1/jwks", true, true, kube_openid_keys},
    {"/", false, false, serve_index},
};

struct kube_status *serve_page_not_found(struct kube_request *r)
{
    kube_reply_bytes(r, 404, PLAIN_TEXT, slice_str("404 page not found\n"));
    return NULL;
}

static struct kube_status *method_not_allowed(struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    if (r->resource != NULL && r->resource->custom != NULL) {
        struct kube_status *s = kube_fail(r->arena, 405, "MethodNotAllowed",
                                          "%s is not supported on resources of kind \"%s.%s\"",
                                          t->verb, t->plural, t->group);
        return kube_status_about(r->arena, s, t->group, t->plural, "");
    }
    struct kube_status *s =
        kube_fail(r->arena, 405, "MethodNotAllowed",
                  "the server does not allow this method on the requested resource");
    s->empty_details = true;
    return s;
}

static struct kube_status *dispatch_page(struct kube_request *r)
{
    for (size_t i = 0; i < ARRAY_LEN(pages); i++) {
        if (!str_starts(r->path, pages[i].path)) {
            continue;
        }
        r->rest = r->path + strlen(pages[i].path);
        if (r->rest[0] == '\0' || (r->rest[0] == '/' && pages[i].with_subtree)) {
            bool allowed = !pages[i].get_only || str_eq(r->method, "GET");
            return allowed ? pages[i].handle(r) : method_not_allowed(r);
        }
    }
    return serve_page_not_found(r);
}

/* Upstream answers with a Status inside its built-in groups, and with plain text elsewhere. */
static struct kube_status *resource_not_found(struct kube_request *r)
{
    if (r->resource != NULL && r->resource->custom != NULL) { /* it lacks the subresource */
        return kube_not_found(r->arena, r->target.group, r->target.plural, r->name);
    }
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        if (str_eq(kube_resources[i].group, r->target.group)) {
            return kube_no_such_path(r->arena);
        }
    }
    /* Clients take a 404 for a deletion, so it must not stand for an unreadable definition. */
    struct kube_status *failure = kube_definitions_require(r);
    failure = failure != NULL ? failure : kube_aggregate_require(r);
    return failure != NULL ? failure : serve_page_not_found(r);
}

/* Set r->resource and r->subresource. False when the path names nothing that is served. */
static bool resolve(struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    const struct kube_resource *resource =
        kube_registry_find(r->server->registry, t->group, t->version, t->plural);
    if (resource == NULL) {
        return false;
    }
    bool has_name = r->name[0] != '\0';
    if (r->namespace[0] != '\0' ? !resource->namespaced : resource->namespaced && has_name) {
        return false;
    }
    if (has_name && resource->verbs == KUBE_VERB_CREATE) {
        return false;
    }
    if (r->rest[strspn(r->rest, "/")] != '\0' && !str_eq(t->subresource, "proxy") &&
        resource->custom == NULL) {
        return false;
    }
    r->resource = kube_resource_ref(resource);
    if (t->subresource[0] != '\0') {
        r->subresource = kube_subresource_find(resource, t->subresource);
        if (r->subresource == NULL || !has_name || str_eq(t->verb, "watch")) {
            r->subresource = NULL;
            return false;
        }
    }
    return true;
}

static bool allows_method(const struct kube_request *r, unsigned verb)
{
    if (str_eq(r->target.subresource, "proxy")) {
        return verb != 0 || str_eq(r->method, "OPTIONS");
    }
    bool reads = (verb & (KUBE_VERB_GET | KUBE_VERB_LIST | KUBE_VERB_WATCH)) != 0;
    if (reads && !str_eq(r->method, "GET")) {
        return false;
    }
    if (r->subresource != NULL) {
        return (r->subresource->verbs & verb) != 0;
    }
    unsigned fitting = KUBE_VERB_WATCH;
    if (r->name[0] != '\0') {
        fitting |= KUBE_VERB_GET | KUBE_VERB_UPDATE | KUBE_VERB_PATCH | KUBE_VERB_DELETE;
    } else if (r->resource->namespaced && r->namespace[0] == '\0') {
        fitting |= KUBE_VERB_LIST;
    } else {
        fitting |= KUBE_VERB_LIST | KUBE_VERB_CREATE | KUBE_VERB_DELETECOLLECTION;
    }
    /* A watch is a parameter of a list, whose handler refuses it with its own message. */
    unsigned watch = (r->resource->verbs & KUBE_VERB_LIST) != 0 ? KUBE_VERB_WATCH : 0;
    return ((r->resource->verbs | watch) & fitting & verb) != 0;
}

/* Names become parts of keys in the store. */
static struct kube_status *check_segment(struct arena *a, const char *what, const char *segment)
{
    struct name_faults faults = name_check(NAME_PATH_SEGMENT, slice_str(segment));
    if (faults.n == 0) {
        return NULL;
    }
    return kube_bad_request(a, "%s parameter invalid: %s: %s", what, str_quote(a, segment),
                            str_join(a, faults.messages, ";"));
}

static struct kube_status *call_handler(struct kube_request *r, unsigned verb)
{
    if (kube_target_is_connect(&r->target)) {
        return kube_connect_handle(r);
    }
    if (kube_usage_serves(r->resource)) {
        return kube_usage_handle(serve_of(r)->usage, r);
    }
    if (verb == KUBE_VERB_GET) {
        return str_eq(r->target.subresource, "scale") ? kube_write_get_scale(r) : kube_get(r);
    }
    if (verb == KUBE_VERB_LIST || verb == KUBE_VERB_WATCH) {
        return kube_list(r);
    }
    return kube_is_review(r) ? kube_review_create(r) : kube_write_handle(r);
}

struct kube_status *serve_dispatch(struct kube_request *r)
{
    bool uses_registry = str_starts(r->path, "/api") || str_starts(r->path, "/openapi");
    struct kube_status *failure = uses_registry ? kube_definitions_await(r) : NULL;
    if (failure != NULL) {
        return failure;
    }
    const struct val *api_service = kube_aggregate_find(r);
    if (api_service != NULL) {
        return kube_aggregate_handle(r, api_service, kube_target_is_long_running(&r->target));
    }
    if (!r->target.is_resource) {
        return dispatch_page(r);
    }
    if (!resolve(r)) {
        return resource_not_found(r);
    }
    unsigned verb = kube_verb_of(r->target.verb);
    if (!allows_method(r, verb)) {
        return method_not_allowed(r);
    }
    if (r->resource->warning != NULL) {
        kube_warn(r, "%s", r->resource->warning);
        kube_annotate(r, "k8s.io/deprecated", "true");
    }
    failure = check_segment(r->arena, "Name", r->name);
    if (failure == NULL) {
        failure = check_segment(r->arena, "Namespace", r->namespace);
    }
    return failure != NULL ? failure : call_handler(r, verb);
}
