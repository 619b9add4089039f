/* outlet.h - sends large messages to a client without a copy for each.
 *
 * What        A message is either sent from a payload that several clients may share, or relayed
 *             from an upstream call as fast as the client takes it. An outlet sends one at a time.
 * Callers     api/proxy.   Thread  the loop's.
 * Lifetime    It is embedded in the state of its call, which releases it before `ended`.
 */
#ifndef API_PROXY_OUTLET_H
#define API_PROXY_OUTLET_H

#include "api/grpc/server.h"
#include "api/proxy/upstream.h"
#include "api/proxy/watch_scan.h"

struct payload; /* opaque */

/* Takes over `bytes`. If several clients share the payload, it counts in the budget of `shared_by`
 * until its last reference is dropped. If `shared_by` is NULL, it is charged to the connection of
 * the one client that gets it. */
struct payload *payload_create(struct bytes *bytes, struct upstream *shared_by);
void payload_unref(struct payload **payload);
struct slice payload_slice(const struct payload *payload);

struct outlet {
    struct grpc_call *call; /* set by the owner */
    bool is_busy;           /* a message is being sent: the call holds `source` */
    struct up_call *from;   /* the upstream call that is being relayed, or NULL */
    /* Private. */
    struct grpc_source source;
    struct bytes head;
    size_t sent; /* of the head and the payload */
    struct payload *payload;
    struct watch_scan *scan;
    enum grpc_code broken_code;
};

/* Send `head` and `payload` as one message. It is copied if it is small, or the outlet is busy. */
void outlet_send(struct outlet *o, struct slice head, struct payload *payload);

struct relay {
    struct slice head; /* sent first; copied */
    /* The upstream call, whose present large message is the rest. Its callback runs when the relay
     * ends. */
    struct up_call *from;
    size_t left;             /* bytes of that rest */
    struct watch_scan *scan; /* is fed the rest; may be NULL */
    /* The status with which the client's call is aborted if the rest does not arrive. */
    enum grpc_code broken_code;
};
/* The outlet must not be busy. */
void outlet_relay(struct outlet *o, const struct relay *relay);
/* Call it when the upstream call of a relay has received more bytes, or has ended. */
void outlet_resume(struct outlet *o);

#endif
