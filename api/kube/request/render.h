/* render.h - stored objects and lists of them in a negotiated form.
 *
 * What        A list is made of a head, items and a tail, so that it can be sent in pieces.
 * Callers     reply.c, lists, watches.
 * Thread      the server's loop.
 * Invariants  A function that returns false has met a damaged object; its output is useless.
 */
#ifndef API_KUBE_REQUEST_RENDER_H
#define API_KUBE_REQUEST_RENDER_H

#include "api/kube/request/accept.h"
#include "api/kube/request/request.h"
#include "api/kube/schema/resource.h"
#include "api/kube/storage/storage.h"

enum row_object { ROW_METADATA, ROW_OBJECT, ROW_NONE }; /* the parameter includeObject */

struct render {
    struct kube_form form;
    const struct kube_server *server;
    const struct kube_resource *resource; /* NULL if the request's path names no resource */
    const struct kube_type *type;
    const char *api_version, *kind;
    bool reduces_pods;    /* pods are cut down to their network fields; see reduced_pod.h */
    const char *own_node; /* pods of this node are never cut down; may be NULL */
    /* The following fields are used only when the reply is a Table. */
    const struct kube_table *table;
    enum row_object row_object;
    bool without_columns;
    const char *default_class; /* the only StorageClass that is shown as the default; or NULL */
};

struct list_metadata {
    int64_t revision;           /* the list's resourceVersion; 0: none */
    const char *continue_token; /* may be NULL */
    int64_t remaining;          /* remainingItemCount; 0: unknown */
};

/* Prepare for objects of r->resource, or of r->subresource if there is one. Fails with 400. */
struct kube_status *render_init(struct render *render, struct kube_request *r,
                                const struct kube_form *form);
/* Fails with 406 if the client asked for a list's shape, such as PartialObjectMetadataList, and the
 * reply is no `list`, or the reverse. */
struct kube_status *render_check_shape(const struct render *render, struct arena *a, bool list);
/* Returns the failure to report when a render function has returned false for the damaged
 * `object`. */
struct kube_status *render_failure(struct arena *a, const struct stored *object);

/* Append a whole document. Compact JSON ends with a line feed. */
bool render_object(struct bytes *out, struct arena *scratch, const struct render *render,
                   const struct stored *object);
/* The same for a Status, which has no other shapes. */
void render_status(struct bytes *out, struct arena *scratch, const struct kube_form *form,
                   const struct kube_status *status);

/* Append one item of a list. */
bool render_item(struct bytes *out, struct arena *scratch, const struct render *render,
                 const struct stored *object, bool first);
/* Whether an item depends on the others of its list, so that only render_items will do. */
bool render_needs_all_items(const struct render *render);
/* Append all items of a list, in the order of the table if that has its own. */
struct kube_status *render_items(struct bytes *out, struct arena *a, const struct render *render,
                                 const struct stored *items, size_t n_items);
/* Sets *head and *tail to the bytes of a list before and after its items. For protobuf,
 * `items_bytes` must be the items' exact size. The other encodings only need to know whether it is
 * 0. */
void render_frame(struct arena *a, const struct render *render,
                  const struct list_metadata *metadata, size_t items_bytes, struct slice *head,
                  struct slice *tail);

#endif
