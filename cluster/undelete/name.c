/* name.c - see name.h. */
#include "cluster/undelete/name.h"

#include "base/quote.h"
#include "base/shell_word.h"
#include "controllers/frame/action.h"

struct undelete_name undelete_name_of(const struct kube_resource *built_in, const char *namespace,
                                      const char *name)
{
    return (struct undelete_name){built_in, built_in->group, built_in->plural, namespace, name};
}

struct undelete_name undelete_name_copy(struct arena *a, struct undelete_name name)
{
    return (struct undelete_name){name.built_in, str_copy(a, name.group), str_copy(a, name.plural),
                                  str_copy(a, name.namespace), str_copy(a, name.name)};
}

struct undelete_name undelete_definition_of(struct arena *a, struct undelete_name name)
{
    return undelete_name_of(KUBE_RESOURCE(customresourcedefinitions), "",
                            str_printf(a, "%s.%s", name.plural, name.group));
}

/* `parts` are a name, or a namespace and a name. */
static bool take_place(const char *const *parts, struct undelete_name *out)
{
    if (parts[0] == NULL || (parts[1] != NULL && parts[2] != NULL)) {
        return false;
    }
    out->namespace = parts[1] != NULL ? parts[0] : "";
    out->name = str_or(parts[1], parts[0]);
    return out->name[0] != '\0';
}

bool undelete_name_parse(struct arena *a, struct slice key, struct undelete_name *out)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        const struct kube_resource *r = &kube_resources[i];
        struct slice rest = key;
        if (r->key != NULL && str_skip(&rest, r->key) && str_skip(&rest, "/")) {
            *out = undelete_name_of(r->stored, "", "");
            return undelete_can_return(r) &&
                   take_place(str_split(a, str_of_slice(a, rest), '/'), out);
        }
    }
    const char **parts = str_split(a, str_of_slice(a, key), '/');
    if (!str_skip(&key, "/") || parts[1] == NULL || parts[2] == NULL ||
        strchr(parts[1], '.') == NULL) {
        return false;
    }
    *out = (struct undelete_name){.group = parts[1], .plural = parts[2]};
    return take_place(parts + 3, out);
}

/* Quotes `text` for the shell, so that the word stays right when undelete_printable escapes it. So
 * it gets no backslash of its own. If there is anything to escape, it is quoted as $'...', in which
 * the shell turns the escapes back. */
static const char *word_of(struct arena *a, const char *text)
{
    if (str_eq(shell_word(a, text), text)) {
        return text;
    }
    const char *opening = str_eq(undelete_printable(a, text), text) ? "'" : "$'";
    const char *quote = str_printf(a, "'\"'\"%s", opening);
    return str_printf(a, "%s%s'", opening, str_join(a, str_split(a, text, '\''), quote));
}

const char *undelete_printable(struct arena *a, const char *text)
{
    struct bytes out = {0};
    const char **parts = str_split(a, text, '"');
    STRINGS_EACH (part, parts) {
        bytes_add_str(&out, part != parts ? "\"" : "");
        quote_text(&out, slice_str(*part));
    }
    return str_take_bytes(a, &out);
}

const char *undelete_name_text(struct arena *a, struct undelete_name name)
{
    const char *type =
        name.built_in != NULL ? name.built_in->singular : undelete_definition_of(a, name).name;
    const char *object = word_of(a, str_printf(a, "%s/%s", type, name.name));
    return name.namespace[0] == '\0'
               ? object
               : str_printf(a, "%s -n %s", object, word_of(a, name.namespace));
}

const char *undelete_path(struct arena *a, struct undelete_name name, const char *api_version)
{
    const struct kube_resource custom = {
        .group = name.group, .api_version = api_version, .plural = name.plural, .namespaced = true};
    return kube_path_of(a, name.built_in != NULL ? name.built_in : &custom, name.namespace,
                        name.name);
}

/* Whether the pattern's type is one of `words`, alone or followed by the group. */
static bool has_type(struct arena *a, const char *pattern, const char *group,
                     const char *const *words)
{
    char *type = str_lower(a, pattern);
    type[strcspn(type, "/")] = '\0';
    char *dot = strchr(type, '.');
    if (dot != NULL && str_eq(dot + 1, group)) {
        *dot = '\0';
    }
    return type[0] != '\0' && str_in(type, words);
}

const struct kube_resource *undelete_built_in(struct arena *a, const char *pattern)
{
    for (size_t i = 0; i < KUBE_RESOURCE_COUNT; i++) {
        const struct kube_resource *r = &kube_resources[i];
        if (r->key != NULL && (has_type(a, pattern, r->group, STRINGS(r->plural, r->singular)) ||
                               has_type(a, pattern, r->group, r->short_names))) {
            return r->stored;
        }
    }
    return NULL;
}

bool undelete_name_matches(struct arena *a, const char *pattern, struct undelete_name name,
                           const char *kind)
{
    const char *slash = strchr(pattern, '/');
    bool has_namespace = slash != strrchr(pattern, '/');
    const char *own = has_namespace ? str_printf(a, "%s/%s", name.namespace, name.name) : name.name;
    return (slash == NULL || str_eq(slash + 1, own)) &&
           undelete_built_in(a, pattern) == name.built_in &&
           (name.built_in != NULL ||
            has_type(a, pattern, name.group, STRINGS(name.plural, str_lower(a, kind))));
}

bool undelete_can_return(const struct kube_resource *built_in)
{
    return !str_in(built_in->plural, STRINGS("events", "leases", "nodes", "csinodes", "ipaddresses",
                                             "resourceslices", "certificatesigningrequests",
                                             "podcertificaterequests", "volumeattachments",
                                             "csistoragecapacities", "storageversionmigrations"));
}
