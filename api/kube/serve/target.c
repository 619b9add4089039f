/* target.c - from method and path to verb, resource and name. */
#include "api/kube/serve/target.h"

#include "api/kube/object/names.h"
#include "api/kube/object/selector.h"

/* `rest` is "" or begins with a slash. Slashes at the end of a path do not count. */
static bool is_end(const char *rest)
{
    return rest[strspn(rest, "/")] == '\0';
}

static const char *take_segment(struct arena *a, const char **rest)
{
    if (is_end(*rest)) {
        return "";
    }
    const char *start = *rest + 1;
    *rest = strchrnul(start, '/');
    return str_of_slice(a, slice_of(start, (size_t)(*rest - start)));
}

/* A list of one name counts as a request for that object. */
static const char *selected_name(struct kube_request *r)
{
    const char *text = kube_param(r, "fieldSelector");
    struct selector fields;
    if (text == NULL || selector_parse_fields(r->arena, text, &fields) != NULL) {
        return "";
    }
    const char *name = selector_exact(&fields, "metadata.name");
    return name != NULL && name_is_valid(NAME_PATH_SEGMENT, name) ? name : "";
}

static const char *verb_of(const char *method, bool has_name)
{
    static const struct {
        const char *method, *of_object, *of_collection;
    } verbs[] = {
        {"GET", "get", "list"},
        {"POST", "create", "create"},
        {"PUT", "update", "update"},
        {"PATCH", "patch", "patch"},
        {"DELETE", "delete", "deletecollection"},
        {"HEAD", "get", "list"},
    };
    for (size_t i = 0; i < ARRAY_LEN(verbs); i++) {
        if (str_eq(method, verbs[i].method)) {
            return has_name ? verbs[i].of_object : verbs[i].of_collection;
        }
    }
    return "";
}

/* Parse what follows the version. */
static void parse_resource(struct kube_request *r, const char *rest)
{
    struct arena *a = r->arena;
    struct kube_target *t = &r->target;
    t->plural = take_segment(a, &rest);
    bool watch_path = str_eq(t->plural, "watch") && !is_end(rest);
    if (watch_path) {
        t->plural = take_segment(a, &rest);
    }
    t->name = take_segment(a, &rest);
    t->subresource = take_segment(a, &rest);
    if (str_eq(t->plural, "namespaces")) {
        t->namespace = t->name;
        if (!str_in(t->subresource, STRINGS("", "status", "finalize"))) {
            r->namespace = t->namespace;
            t->plural = t->subresource;
            t->name = take_segment(a, &rest);
            t->subresource = take_segment(a, &rest);
        }
    }
    r->name = t->name;
    r->rest = rest;
    t->verb = watch_path ? "watch" : verb_of(r->method, r->name[0] != '\0');
    if (str_eq(t->verb, "list")) {
        t->verb = kube_param_bool(r, "watch") ? "watch" : "list";
        t->name = selected_name(r);
    }
}

void kube_target_parse(struct kube_request *r)
{
    struct kube_target *t = &r->target;
    const char *rest = r->path[0] == '/' ? r->path : "";
    const char *root = take_segment(r->arena, &rest);
    const char *group = str_eq(root, "apis") ? take_segment(r->arena, &rest) : "";
    const char *version = take_segment(r->arena, &rest);
    t->is_resource = (str_eq(root, "api") || group[0] != '\0') && !is_end(rest);
    if (!t->is_resource) {
        t->verb = str_lower(r->arena, r->method);
        return;
    }
    t->group = group;
    t->version = version;
    parse_resource(r, rest);
}

bool kube_target_is_connect(const struct kube_target *target)
{
    return str_in(target->subresource, STRINGS("attach", "exec", "log", "portforward", "proxy"));
}

bool kube_target_is_long_running(const struct kube_target *target)
{
    return str_eq(target->verb, "watch") || kube_target_is_connect(target);
}
