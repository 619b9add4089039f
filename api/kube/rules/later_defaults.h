/* later_defaults.h - the defaults that Kubernetes has added since 1.36.
 *
 * What        Requests and reads get them, and the store never does: a write leaves out a field
 *             that has its later default. So it does not matter which release wrote an object, and
 *             a server of an earlier one sees no change. See api/kube/README.md, "Later defaults".
 * Callers     api/kube/storage; api/kube/write and admit for requests; the workload controllers.
 * Thread      any; nothing changes after later_defaults_create.
 * Invariants  Filling what was stripped gives the same bytes again.
 */
#ifndef API_KUBE_RULES_LATER_DEFAULTS_H
#define API_KUBE_RULES_LATER_DEFAULTS_H

#include "api/kube/object/val.h"
#include "api/kube/schema/gates.h"
#include "api/kube/schema/schema.h"

#define LATER_DEFAULTS_MAX 64u

/* The default of a field, wherever a struct of `type` occurs. The default must mean what the
 * field's absence meant before. The field must be a pointer in Go or have no valid zero value, and
 * must not be one that JSON always prints. A field of an embedded struct needs a row for each type
 * that embeds it. */
struct later_default {
    const struct kube_type *type;
    const char *field;
    const char *json; /* the default value: a scalar, as the JSON encoder writes it */
    const char *gate; /* the feature gate that it needs; NULL: none */
    /* If set, the default applies only in objects of this kind, such as Pods but not pod
     * templates. */
    const struct kube_type *only_in;
    struct { /* optional: inside a struct of `type`, it applies only if `field` is `value` */
        const struct kube_type *type;
        const char *field, *value;
    } only_if;
};

/* All later defaults, ending with a row of zeros. The table is in later_defaults_table.c, and a
 * test may link its own in its place. */
extern const struct later_default later_default_table[];

struct later_defaults; /* opaque: the rows whose gates are on, and the types that lead to them */

struct later_defaults *later_defaults_create(const struct kube_gates *gates);
void later_defaults_destroy(struct later_defaults **later);

/* These three add the later defaults to a tree, add them to compact JSON, and remove them from
 * compact JSON. `type` is that of the whole object, and a NULL `later` has no defaults. If nothing
 * changes, the result is `json` itself. */
void later_defaults_apply(const struct later_defaults *later, struct arena *a,
                          const struct kube_type *type, struct val *object);
struct slice later_defaults_fill(const struct later_defaults *later, struct arena *a,
                                 const struct kube_type *type, struct slice json);
struct slice later_defaults_strip(const struct later_defaults *later, struct arena *a,
                                  const struct kube_type *type, struct slice json);

/* For comparing and hashing what servers of different releases have answered: `v` without the
 * fields that have their later default, whatever the gates. It is `v` itself if there are none. */
const struct val *later_defaults_without(struct arena *a, const struct kube_type *type,
                                         const struct val *v);

#endif
