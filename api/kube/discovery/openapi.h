/* openapi.h - building one OpenAPI document as a tree.
 *
 * What        The same code makes versions 2 and 3. Adding a resource adds its paths, and with them
 *             the definitions that they refer to.
 * Callers     the files of this folder.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_DISCOVERY_OPENAPI_H
#define API_KUBE_DISCOVERY_OPENAPI_H

#include "api/kube/request/request.h"
#include "api/kube/schema/resource.h"
#include "base/dict.h"

/* A set of built-in types, by their ids. */
struct openapi_types {
    uint8_t bits[KUBE_TYPE_COUNT / 8 + 1];
};

struct openapi {
    struct arena *arena;
    bool v3;
    struct val *paths, *definitions; /* these sections of the document, each a map */
    struct dict defined;             /* the keys of `definitions` */
    struct openapi_types *needs;     /* if set, built-in types are noted here and not defined */
};

/* Parses a printf-formatted JSON literal in which ' stands for ". The arguments must hold neither
 * quotes nor backslashes. */
struct val *openapi_literal(struct arena *a, const char *fmt, ...) PRINTF_LIKE(2, 3);
/* Reply with a plain-text 404 and return NULL. */
struct kube_status *openapi_no_such_page(struct kube_request *r);

/* Returns the schema of a built-in type. For a named type, it adds the definition to `doc` and
 * returns a $ref to it. */
struct val *openapi_schema(struct openapi *doc, const struct kube_type *type);
void openapi_define_types(struct openapi *doc, const struct openapi_types *types);
/* A reference to the definition of a resource's objects, or of their list. */
struct val *openapi_resource_schema(struct openapi *doc, const struct kube_resource *resource,
                                    bool list);

/* Describes the resource itself as a subresource with the name "", so that the same code can handle
 * both. */
struct kube_subresource openapi_self(const struct kube_resource *resource);
/* "api/v1" or "apis/apps/v1". */
const char *openapi_prefix(struct arena *a, const struct kube_resource *resource);
/* Returns a text that changes whenever the resource's paths or definitions would, apart from its
 * prefix. It tells whether an earlier result can be reused. */
const char *openapi_inputs(struct arena *a, const struct kube_resource *resource);
void openapi_add_resource(struct openapi *doc, const struct kube_resource *resource);
/* Adds a path that answers GET with an object of a built-in type. */
void openapi_add_page(struct openapi *doc, const char *path, const char *tag, const char *id,
                      const struct kube_type *type);
/* These add the discovery paths of the resource's group and of its version. */
void openapi_add_group_page(struct openapi *doc, const struct kube_resource *resource);
void openapi_add_version_page(struct openapi *doc, const struct kube_resource *resource);

enum openapi_section { OPENAPI_ROOT, OPENAPI_COMPONENTS, OPENAPI_PATHS, OPENAPI_SCHEMAS };
/* The protobuf field numbers of the sections, in gnostic's messages for OpenAPI documents. */
enum {
    OPENAPI_V2_PATHS = 8,
    OPENAPI_V2_SCHEMAS = 9,
    OPENAPI_V3_PATHS = 4,
    OPENAPI_V3_COMPONENTS = 5,
    OPENAPI_V3_SCHEMAS = 1, /* a field of the components, not of the document */
};

/* Append members of a section as fields of the message that the gnostic library defines for it. */
void openapi_write_protobuf(struct bytes *out, const struct val *members, bool v3,
                            enum openapi_section section);

#endif
