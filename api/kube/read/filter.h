/* filter.h - label and field selectors, applied to stored bytes.
 *
 * What        Knows the field labels of each kind, and matches without building a tree.
 * Callers     lists and watches.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_READ_FILTER_H
#define API_KUBE_READ_FILTER_H

#include "api/kube/object/selector.h"
#include "api/kube/object/status.h"
#include "api/kube/schema/resource.h"

struct filter {
    const struct kube_resource *resource;
    struct selector labels, fields;
};

/* Parses a label selector and a field selector, either of which may be "". Fails with 400. */
struct kube_status *filter_parse(struct arena *a, const struct kube_resource *resource,
                                 const char *labels, const char *fields, struct filter *out);
bool filter_is_empty(const struct filter *filter);
/* Whether the object in `json` matches both selectors. An empty `json` never matches. */
bool filter_matches(const struct filter *filter, struct arena *scratch, struct slice json);

#endif
