/* write.h - create, update, patch and delete, for every kind and subresource.
 *
 * What        One pipeline: decode or patch, default, track field owners, admit, validate, and
 *             compare-and-put. It starts again when another writer was faster.
 * Callers     api/kube/serve for clients; code inside the server through kube_write_call.
 * Thread      the server's loop, in a task.
 */
#ifndef API_KUBE_WRITE_WRITE_H
#define API_KUBE_WRITE_WRITE_H

#include "api/kube/request/request.h"

/* `key_file` is borrowed. It holds the key with which `undelete` proves its right to restore
 * objects as they were (whole.h). With NULL such writes are refused. */
struct kube_write *kube_write_create(struct kube_server *server, const char *key_file);
void kube_write_destroy(struct kube_write **write);

/* The handler of the verbs create, update, patch, delete and deletecollection, including all
 * subresources that change a stored object and the resource `bindings`. */
struct kube_status *kube_write_handle(struct kube_request *r);

/* The handler of GET on a `scale` subresource. */
struct kube_status *kube_write_get_scale(struct kube_request *r);

enum kube_write_verb {
    KUBE_WRITE_CREATE,
    KUBE_WRITE_UPDATE, /* conditional when the object has a resourceVersion */
    KUBE_WRITE_JSON_PATCH,
    KUBE_WRITE_MERGE_PATCH,
    KUBE_WRITE_STRATEGIC_PATCH,
    KUBE_WRITE_APPLY,
    KUBE_WRITE_DELETE,
};

/* A write from inside the server. Only `verb` and `resource` are always needed. */
struct kube_write_call {
    enum kube_write_verb verb;
    const struct kube_resource *resource;
    const char *subresource;
    const char *namespace, *name; /* default: those in the body's metadata */
    const struct val *body;       /* object, patch or DeleteOptions; need not be normalized */
    const char *manager;          /* default: "kube-apiserver" */
    bool force;                   /* APPLY: take fields from other managers */
    bool dry_run;
};

/* Write as r's user, in r's task and arena, with admission and without authorization. Nothing is
 * sent and `r` is not changed. `out` may be NULL. It receives what a client would get: the object
 * with its resourceVersion, or a Status. */
struct kube_status *kube_write_call(struct kube_request *r, const struct kube_write_call *call,
                                    struct val **out);

#endif
