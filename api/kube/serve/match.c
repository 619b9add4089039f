/* match.c - the rule languages of flow schemas and audit policies.
 *
 * In a flow schema "*" matches anything. In an audit rule an empty list does.
 */
#include "api/kube/serve/match.h"

#include "api/kube/object/val_member.h"

/* What follows `prefix` in `text`; NULL when `text` is NULL or begins otherwise. */
static const char *after(const char *text, const char *prefix)
{
    return text != NULL && str_starts(text, prefix) ? text + strlen(prefix) : NULL;
}

/* `pattern` is "pods" or "pods/log". */
static bool names_resource(const char *pattern, const char *plural, const char *subresource)
{
    const char *rest = after(pattern, plural);
    if (subresource[0] != '\0') {
        rest = after(after(rest, "/"), subresource);
    }
    return rest != NULL && rest[0] == '\0';
}

/* A pattern with a final "*" is a prefix. */
static bool names_path(const struct val *patterns, const char *path)
{
    VAL_EACH (item, patterns) {
        const char *pattern = val_string_of(item);
        if (str_ends(pattern, "*") ? strncmp(pattern, path, strlen(pattern) - 1) == 0
                                   : str_eq(pattern, path)) {
            return true;
        }
    }
    return false;
}

static bool any(const struct val *list,
                bool (*matches)(const struct val *item, const struct kube_request *r),
                const struct kube_request *r)
{
    VAL_EACH (item, list) {
        if (matches(item, r)) {
            return true;
        }
    }
    return false;
}

static bool is_group_of_user(const struct val *name, const struct kube_request *r)
{
    return val_contains(r->user.groups, val_string_of(name));
}

static bool listed_or_star(const struct val *rule, const char *field, const char *value)
{
    const struct val *list = val_get(rule, field);
    return val_contains(list, "*") || val_contains(list, value);
}

static bool flow_subject(const struct val *subject, const struct kube_request *r)
{
    const struct val *group = VAL_MEMBER(VAL_MEMBER(subject, "group"), "name");
    if (group != NULL) {
        return val_str_is(group, "", "*") || is_group_of_user(group, r);
    }
    const char *name = r->user.name;
    const struct val *named = VAL_MEMBER(subject, "user");
    if (named == NULL) {
        named = VAL_MEMBER(subject, "serviceAccount");
        name = after(after(after(name, "system:serviceaccount:"),
                           val_string_of(VAL_MEMBER(named, "namespace"))),
                     ":");
    }
    return name != NULL && str_in(val_string_of(VAL_MEMBER(named, "name")), STRINGS("*", name));
}

static bool flow_resource(const struct val *item, const struct kube_request *r)
{
    const char *pattern = val_string_of(item);
    return str_eq(pattern, "*") || names_resource(pattern, r->target.plural, r->target.subresource);
}

static bool flow_resource_rule(const struct val *rule, const struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    return listed_or_star(rule, "verbs", t->verb) && listed_or_star(rule, "apiGroups", t->group) &&
           any(VAL_MEMBER(rule, "resources"), flow_resource, r) &&
           (t->namespace[0] == '\0' ? val_bool(rule, "clusterScope")
                                    : listed_or_star(rule, "namespaces", t->namespace));
}

static bool flow_path_rule(const struct val *rule, const struct kube_request *r)
{
    return listed_or_star(rule, "verbs", r->target.verb) &&
           names_path(VAL_MEMBER(rule, "nonResourceURLs"), r->path);
}

static bool flow_rule(const struct val *rule, const struct kube_request *r)
{
    return any(VAL_MEMBER(rule, "subjects"), flow_subject, r) &&
           (r->target.is_resource ? any(VAL_MEMBER(rule, "resourceRules"), flow_resource_rule, r)
                                  : any(VAL_MEMBER(rule, "nonResourceRules"), flow_path_rule, r));
}

bool kube_flow_schema_matches(const struct val *schema, const struct kube_request *r)
{
    return any(VAL_MEMBER(VAL_MEMBER(schema, "spec"), "rules"), flow_rule, r);
}

static bool listed_or_empty(const struct val *rule, const char *field, const char *value)
{
    return val_count(rule, field) == 0 || val_contains(val_get(rule, field), value);
}

static bool any_or_empty(const struct val *rule, const char *field,
                         bool (*matches)(const struct val *item, const struct kube_request *r),
                         const struct kube_request *r)
{
    return val_count(rule, field) == 0 || any(val_get(rule, field), matches, r);
}

static bool audit_resource(const struct val *item, const struct kube_request *r)
{
    const char *pattern = val_string_of(item);
    return flow_resource(item, r) || names_resource(pattern, "*", r->target.subresource) ||
           names_resource(pattern, r->target.plural, "*");
}

static bool audit_group(const struct val *item, const struct kube_request *r)
{
    return str_in(val_str(item, "group"), STRINGS("*", r->target.group)) &&
           listed_or_empty(item, "resourceNames", r->target.name) &&
           any_or_empty(item, "resources", audit_resource, r);
}

bool kube_audit_rule_matches(const struct val *rule, const struct kube_request *r)
{
    const struct kube_target *t = &r->target;
    if (!listed_or_empty(rule, "users", r->user.name) || !listed_or_empty(rule, "verbs", t->verb) ||
        !any_or_empty(rule, "userGroups", is_group_of_user, r)) {
        return false;
    }
    if (val_count(rule, "namespaces") + val_count(rule, "resources") > 0) {
        return t->is_resource && listed_or_empty(rule, "namespaces", t->namespace) &&
               any_or_empty(rule, "resources", audit_group, r);
    }
    return val_count(rule, "nonResourceURLs") == 0 ||
           (!t->is_resource && names_path(VAL_MEMBER(rule, "nonResourceURLs"), r->path));
}
