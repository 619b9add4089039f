/* audited_list.h - a list reply as its audit event shows it.
 *
 * What        Compact JSON of the reply's shape, made from the objects, so that the client's choice
 *             of encoding or compression does not change what is logged.
 * Callers     reply.c, lists.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_REQUEST_AUDITED_LIST_H
#define API_KUBE_REQUEST_AUDITED_LIST_H

#include "api/kube/request/render.h"

/* Once the items have this size, the others are left out and the event is marked as truncated. */
#define AUDITED_LIST_BYTES_MAX ((size_t)4 << 20)

struct audited_list {
    struct kube_request *request; /* NULL unless the audit policy wants the reply */
    struct render render;
    struct bytes items; /* owned */
    bool is_cut;
};

struct audited_list audited_list_begin(struct kube_request *r, const struct render *render);
void audited_list_add(struct audited_list *list, const struct stored *object);
/* Stores the list in the request's reply_json for the audit event, and frees the items. If no list
 * was sent, pass a NULL `metadata`, and nothing is stored. */
void audited_list_end(struct audited_list *list, const struct list_metadata *metadata);

/* `render` with the encoding of the audit log. */
struct render render_for_audit(const struct render *render);

#endif
