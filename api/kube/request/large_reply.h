/* large_reply.h - a reply whose large middle part, its bulk, other requests may be sending too.
 *
 * What        The bulk is kept and compressed once for all of them (storage/recent_texts.h).
 * Callers     reply.c, which defines kube_reply_stored_in for read/read.c.
 * Thread      the request's task.
 */
#ifndef API_KUBE_REQUEST_LARGE_REPLY_H
#define API_KUBE_REQUEST_LARGE_REPLY_H

#include "api/kube/request/request.h"

struct stored;

struct reply_parts {
    struct slice head;
    struct bytes *bulk; /* kube_reply_large takes it, and frees it before it waits */
    struct slice tail;
};

/* Sends the parts as one reply. The request must have an exchange and a task. For a read,
 * compressing needs a work slot (storage/slots.h), and can fail as slots_pace does. For a write it
 * never fails. */
struct kube_status *kube_reply_large(struct kube_request *r, int code, const char *content_type,
                                     struct reply_parts parts);

/* As kube_reply_stored, for an object in the arena `memory`. Before a large reply waits, that arena
 * is reset, so that waiting requests hold little memory. */
struct kube_status *kube_reply_stored_in(struct kube_request *r, int code,
                                         const struct stored *object, struct arena *memory);

#endif
