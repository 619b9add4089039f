/* shared.c - checks that several API groups use. */
#include "api/kube/rules/convert.h"
#include "api/kube/rules/groups/groups.h"
#include "api/kube/schema/resource.h"

const char *check_string(const struct check *c)
{
    return val_str(c->v, "");
}

bool str_consists_of(const char *s, const char *characters)
{
    return s[0] != '\0' && s[strspn(s, characters)] == '\0';
}

bool check_text_joined(const struct check *c, const char *text, enum name_format format)
{
    struct name_faults faults = name_check(format, slice_str(text));
    if (faults.n > 0) {
        cause_invalid_str(c, "", text, "%s", str_join(c->arena, faults.messages, ","));
    }
    return faults.n == 0;
}

void check_domain_path(const struct check *c)
{
    if (!check_required(c, "")) {
        return;
    }
    char *path = str_copy(c->arena, check_string(c));
    const char *domain = strsep(&path, "/");
    if (path == NULL || *domain == '\0' || *path == '\0') {
        cause_invalid(c, "", "must be a domain-prefixed path (such as \"acme.io/foo\")");
        return;
    }
    check_text(c, "", slice_str(domain), NAME_DNS_SUBDOMAIN);
    if (!str_consists_of(path, ALPHANUMERICS "/-._~%!$&'()*+,;=:")) {
        cause_invalid_str(c, "", path, "Invalid path (regex used for validation is '%s')",
                          "[A-Za-z0-9/\\-._~%!$&'()*+,;=:]+");
    }
}

bool check_group_version(const struct check *c, const char **group, const char **version)
{
    char *rest = str_copy(c->arena, check_string(c));
    *group = strchr(rest, '/') != NULL ? strsep(&rest, "/") : "";
    *version = rest;
    if (strchr(rest, '/') != NULL) {
        cause_invalid(c, "", "unexpected GroupVersion string: %s", check_string(c));
        return false;
    }
    return true;
}

static struct val *converted(const struct check *c, const struct val *object,
                             const struct kube_resource *resource)
{
    struct val *clone = val_clone(c->arena, object);
    if (clone != NULL) {
        kube_convert(c->arena, clone, c->change->resource->api_version, resource->api_version);
    }
    return clone;
}

void check_converted(const struct check *c, const struct kube_resource *resource,
                     const struct field_rule *rules)
{
    struct kube_resource retyped = *c->change->resource; /* some causes depend on the URL's group */
    retyped.type = resource->type;
    struct kube_change change = *c->change;
    change.resource = &retyped;
    change.object = converted(c, change.object, resource);
    change.old = converted(c, change.old, resource);
    struct check root = check_root(&change);
    check_fields(&root, rules);
    c->change->causes = change.causes;
}

struct slice key_of_fields(struct arena *a, const struct val *v, const char *const *paths)
{
    struct bytes key = {0};
    for (; *paths != NULL; paths++) {
        bytes_printf(&key, "%zu:%s", val_slice(v, *paths).len, val_str(v, *paths));
    }
    return slice_str(str_take_bytes(a, &key));
}
