/* long_request.h - the terms on which a request gets work slots (storage/slots.h).
 *
 * What        A read or a deletecollection may be refused as long as it has had no visible effect,
 *             and is given up when its client has gone or its time is over. Other writes only wait
 *             their turn. A request that waits long for its first slot gives up its seat (seats.h)
 *             meanwhile, so that queued lists do not keep small requests out of their priority
 *             level.
 * Callers     chain.c.
 * Thread      the request's task.
 */
#ifndef API_KUBE_SERVE_LONG_REQUEST_H
#define API_KUBE_SERVE_LONG_REQUEST_H

#include "api/kube/serve/fairness.h"
#include "api/kube/storage/slot_user.h"

struct long_request {
    bool was_refused; /* output: the request was refused because of overload */

    /* Private. */
    struct slot_user user;
    struct kube_request *request;
    struct kube_seat *seat;
    uint64_t arrival_ms;
};

/* Call these before and after the handler. The first waits for a work slot if similar requests have
 * lately been large, and fails as slots_pace does. Call the second even after such a failure. */
struct kube_status *long_request_begin(struct long_request *work, struct kube_request *r,
                                       struct kube_seat *seat, uint64_t arrival_ms);
void long_request_end(struct long_request *work);

#endif
