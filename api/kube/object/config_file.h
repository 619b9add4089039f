/* config_file.h - configuration files, decoded by their type as request bodies are.
 *
 * What        Reads YAML or JSON, checks kind and apiVersion, normalizes the tree, and enforces
 *             the `required` marks and the allowed values of the types in schema/types/config.*.
 * Callers     the components of the API server that have a file, and tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_CONFIG_FILE_H
#define API_KUBE_OBJECT_CONFIG_FILE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/schema.h"

/* The kind, versions and fields that a configuration document must have. */
struct kube_config_form {
    const struct kube_type *type;      /* NULL: any document is taken as it is */
    const char *const *other_versions; /* apiVersions with the same fields; may be NULL */
    const char *other_kind; /* an older name of the kind that is accepted too; may be NULL */
    bool may_omit_kind;     /* the document may lack kind and apiVersion */
    /* A list that receives unknown and repeated fields. With NULL they are errors. */
    struct val *findings;
};

/* Normalize a parsed document in place. Returns NULL, or the first error. */
const char *kube_config_decode(struct arena *a, struct val *document,
                               const struct kube_config_form *form);
/* As kube_config_decode, for a part of a document that has no kind. Unknown fields are dropped. */
const char *kube_config_check(struct arena *a, struct val *part, const struct kube_type *type);
/* Parse and decode a text. Returns NULL, or the first error. */
const char *kube_config_parse(struct arena *a, struct slice text,
                              const struct kube_config_form *form, struct val **out);
/* As kube_config_parse, for the file at `path`. Errors name the file. */
MUST_CHECK enum err kube_config_read(struct arena *a, const char *path,
                                     const struct kube_config_form *form, struct val **out,
                                     struct err_ctx *ec);

#endif
