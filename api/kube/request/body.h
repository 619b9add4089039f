/* body.h - the object and the options that a client sends with a write.
 *
 * What        Decodes JSON, YAML and protobuf bodies, checks their kind, and reports unknown and
 *             repeated fields as the fieldValidation parameter asks.
 * Callers     api/kube/write; the handlers of reviews and tokens.
 * Thread      the server's loop. Nothing here suspends.
 */
#ifndef API_KUBE_REQUEST_BODY_H
#define API_KUBE_REQUEST_BODY_H

#include "api/kube/request/request.h"

struct kube_type;

/* What a body has to be. */
struct kube_body_kind {
    const char *api_version;
    const char *kind;
    const struct kube_type *type;
};

/* The kind that the request's resource or subresource takes. */
struct kube_body_kind kube_body_kind_of(const struct kube_request *r);

/* The query as validated "CreateOptions", "UpdateOptions" or "PatchOptions". Errors: 422. */
struct kube_status *kube_body_options(struct kube_request *r, const char *kind, struct val **out);

/* Validated DeleteOptions from the body, or from the query when there is no body.
 * Errors: 400, 415, 422. */
struct kube_status *kube_body_delete_options(struct kube_request *r, struct val **out);

/* The body as a normalized tree of the request's kind, with `kind` and `apiVersion` and without
 * defaults. Errors: 400, 413, 415. */
struct kube_status *kube_body_decode(struct kube_request *r, struct val **out);

#endif
