/* reply.h - the answer to a request, in the form that the client asked for.
 *
 * What        Objects as JSON, YAML or protobuf, as Table or as PartialObjectMetadata; gzip; the
 *             headers Audit-Id, Cache-Control and Warning, and those of kube_add_header.
 * Callers     every handler, usually as `return kube_reply_stored(r, 200, &object);`.
 * Thread      the server's loop. Nothing here suspends.
 * Invariants  A function that returns a failure has sent nothing. Every reply sets r->code.
 *             Without an exchange nothing is sent, and the JSON is left in r->reply_json.
 */
#ifndef API_KUBE_REQUEST_REPLY_H
#define API_KUBE_REQUEST_REPLY_H

#include "api/kube/request/accept.h"
#include "api/kube/request/request.h"
#include "api/kube/storage/storage.h"

struct kube_type;
struct list_metadata;
struct render;

/* Chooses the reply's form from the Accept header, or fails with 406. A handler that writes calls
 * it first, so that the failure comes before the write. `out` may be NULL. */
struct kube_status *kube_negotiate(struct kube_request *r, struct kube_form *out);

/* Replies with an object of r->resource, given as its stored JSON. This is the fast path. */
struct kube_status *kube_reply_stored(struct kube_request *r, int code,
                                      const struct stored *object);
/* Replies with a normalized tree of `type` that has its kind and apiVersion, such as a Scale, a
 * review or a discovery document. With a NULL type, the tree is printed as it is, and cannot be
 * sent as protobuf. */
struct kube_status *kube_reply_tree(struct kube_request *r, int code, const struct kube_type *type,
                                    struct val *object);
/* A list of r->resource with the code 200, as deletecollection answers. */
struct kube_status *kube_reply_list(struct kube_request *r, const struct stored *items,
                                    size_t n_items, int64_t revision);
/* The same for items that are rendered already (render.h). It frees `items`. */
void kube_reply_items(struct kube_request *r, const struct render *render,
                      const struct list_metadata *metadata, struct bytes *items);
/* Replies with a Status, of failure or success. If the client accepts none of the encodings, it
 * gets JSON. */
void kube_reply_status(struct kube_request *r, const struct kube_status *status);
/* Replies with `body` as it is, and never compresses it. `content_type` may be NULL. */
void kube_reply_bytes(struct kube_request *r, int code, const char *content_type,
                      struct slice body);
/* The same, but with gzip when the body is large and the client accepts it. */
void kube_reply_compressible(struct kube_request *r, int code, const char *content_type,
                             struct slice body);

/* For handlers that use the exchange themselves: set r->code and return the reply's header lines,
 * each "Name: value\r\n". `content_type` may be NULL. */
const char *kube_reply_head(struct kube_request *r, int code, const char *content_type);

#endif
