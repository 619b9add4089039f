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

/* The default of a field, wherever a struct of `type` occurs. It has to mean what the field's
 * absence meant. The field is a pointer or has no valid zero value, and is not `always` printed.
 * A field of an embedded struct needs a row for each type that embeds it. */
struct later_default {
    const struct kube_type *type;
    const char *field;
    const char *json;                /* a scalar, as the encoder writes it */
    const char *gate;                /* a switch of gates.txt; NULL: always */
    const struct kube_type *only_in; /* a kind, such as Pod without its templates; NULL: all */
    struct {                         /* optional: not inside such a struct with another string */
        const struct kube_type *type;
        const char *field, *value;
    } only_if;
};

/* later_defaults_table.c. It ends with a row of zeros. A test may link its own in its place. */
extern const struct later_default later_default_table[];

struct later_defaults; /* opaque: the rows whose gates are on, and the types that lead to them */

struct later_defaults *later_defaults_create(const struct kube_gates *gates);
void later_defaults_destroy(struct later_defaults **later);

/* In these three, `type` is a kind, and `later` may be NULL for none. They do nothing for a kind
 * that no row concerns. The JSON is compact, and is itself the result if nothing changes. */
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
