/* openapi_join.h - an OpenAPI document, joined from a part for each custom resource
 * and each aggregated version.
 *
 * What        Parts whose resource has not changed are copied, still compressed, from the previous
 *             version of the document. So the work is proportional to the change, and only one part
 *             at a time is in memory as a tree.
 * Callers     openapi.c.
 * Thread      any.
 */
#ifndef API_KUBE_DISCOVERY_OPENAPI_JOIN_H
#define API_KUBE_DISCOVERY_OPENAPI_JOIN_H

#include "api/kube/discovery/document.h"

struct openapi_form {
    /* The group or version that an OpenAPI v3 document covers, such as "apis/apps/v1". NULL asks
     * for the OpenAPI v2 document, which covers everything. */
    const char *scope;
    bool protobuf;
};

/* `previous` is NULL, or an earlier result for the same form. *n_made counts the new parts. */
struct document *openapi_join(const struct served *served, struct openapi_form form,
                              const struct document *previous, size_t *n_made);
/* Returns the scope of the v3 document about the resource's group, such as "apis/apps". Returns
 * NULL for the core group and for custom resources, which have none. */
const char *openapi_group_scope(struct arena *a, const struct kube_resource *resource);
/* Returns the scope of the v3 document number `index` among those that describe no resource.
 * Returns NULL past the last one. */
const char *openapi_page_scope(size_t index);

#endif
