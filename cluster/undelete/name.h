/* name.h - an object's name in the store, in the API and on the command line.
 *
 * What        Converting between these forms needs no CustomResourceDefinition, because that may
 *             have been deleted too.
 * Callers     this folder, and the command `undelete`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_UNDELETE_NAME_H
#define CLUSTER_UNDELETE_NAME_H

#include "api/kube/schema/resource.h"
#include "base/text.h"

struct undelete_name {
    const struct kube_resource *built_in; /* NULL for a custom resource */
    const char *group, *plural;
    const char *namespace, *name; /* either may be "" */
};

#define UNDELETE_IS(name, plural) ((name).built_in == KUBE_RESOURCE(plural))
#define UNDELETE_AMONG(name, ...)                                                                  \
    ((name).built_in != NULL && str_in((name).plural, STRINGS(__VA_ARGS__)))

/* Its namespace, or the name of a Namespace itself. */
static inline const char *undelete_place(struct undelete_name name)
{
    return UNDELETE_IS(name, namespaces) ? name.name : name.namespace;
}

struct undelete_name undelete_name_of(const struct kube_resource *built_in, const char *namespace,
                                      const char *name);
struct undelete_name undelete_name_copy(struct arena *a, struct undelete_name name);
/* The name of a custom resource's definition. */
struct undelete_name undelete_definition_of(struct arena *a, struct undelete_name name);
/* Parses a key of the store without its prefix, such as "/secrets/shop/db". Returns false if it is
 * not the key of an object that can be undeleted. */
bool undelete_name_parse(struct arena *a, struct slice key, struct undelete_name *out);
/* Escapes backslashes and what is not printable. Names and refusals are users' text. */
const char *undelete_printable(struct arena *a, const char *text);
/* As the command takes it: "secret/db -n shop". No two names have the same text. Once it has passed
 * through undelete_printable, it can be pasted into a shell. */
const char *undelete_name_text(struct arena *a, struct undelete_name name);
/* `api_version` counts only for a custom resource. */
const char *undelete_path(struct arena *a, struct undelete_name name, const char *api_version);

/* The built-in resource that kubectl takes the TYPE of "TYPE[/NAME]" for, or NULL. */
const struct kube_resource *undelete_built_in(struct arena *a, const char *pattern);
/* Whether "TYPE[[/NAMESPACE]/NAME]" covers an object. `kind` counts only for a custom resource. */
bool undelete_name_matches(struct arena *a, const char *pattern, struct undelete_name name,
                           const char *kind);
/* False for events, Leases, Nodes and similar kinds, which describe a past state of the cluster and
 * are never undeleted. */
bool undelete_can_return(const struct kube_resource *built_in);

#endif
