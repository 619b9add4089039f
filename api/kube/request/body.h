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

#define KUBE_MEDIA_APPLY "application/apply-patch+yaml"

struct kube_type;

/* The kind and version that a request's body must have. */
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
 * defaults. Errors: 400, 415. */
struct kube_status *kube_body_decode(struct kube_request *r, struct val **out);

/* --- the steps of decoding, for patches and for bodies that are trees already --- */

/* Validate DeleteOptions. Errors: 422. */
struct kube_status *kube_body_check_delete_options(struct arena *a, const struct val *options);
/* Runs kube_normalize for the request's kind, also if that is a custom one. A built-in object gets
 * its kind and apiVersion. `keep_nulls` has an effect only on a custom object. */
MUST_CHECK const char *kube_body_normalize(struct kube_request *r, struct val *object,
                                           struct val *findings, bool keep_nulls);
/* Handles `findings`, the unknown and repeated fields, as the parameter fieldValidation asks. It
 * warns or ignores them and returns NULL, or for Strict returns the text of the refusal. */
MUST_CHECK const char *kube_body_report(struct kube_request *r, const struct val *findings);
/* Why the kind and apiVersion in a built-in `object` do not fit the request; NULL when they do. */
MUST_CHECK const char *kube_body_kind_error(struct kube_request *r, const struct val *object);
/* The Content-Type without its parameters. */
const char *kube_body_media_type(const struct kube_request *r);
/* The 415 that lists the `accepted` media types. */
struct kube_status *kube_body_unsupported(struct arena *a, const char *accepted);
/* Go's message for a JSON value that does not fit `target`, such as "value of type string". */
const char *kube_body_type_error(struct arena *a, const struct val *v, const char *target);
/* The body as a tree, by its Content-Type. `findings` receives repeated YAML keys. A syntax error
 * gives a NULL tree and sets *error. Errors: 415. */
struct kube_status *kube_body_parse(struct kube_request *r, const struct kube_type *type,
                                    struct val *findings, struct val **out, const char **error);

#endif
