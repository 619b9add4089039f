/* watch_pace.h - joins the watch responses of a connection that gets thousands of them a second.
 *
 * What        A client pays far more for a response than for an event in it. Each response with
 *             events therefore costs its connection credit. While the connection has none, the
 *             events of a busy watch are held, and then sent in one response with the last header.
 * Callers     api/etcd/watch.c, api/proxy.
 * Thread      the call's loop.
 * Invariants  A watch's events keep their order, and what was given together stays together. None
 *             is held for longer than WATCH_PACE_WAIT_MS_MAX and one turn of the loop.
 */
#ifndef API_GRPC_WATCH_PACE_H
#define API_GRPC_WATCH_PACE_H

#include "api/grpc/server.h"
#include "base/rare.h"

#define WATCH_PACE_RESPONSE_US 200u /* what a response costs: 5,000 a second never wait */
#define WATCH_PACE_BURST 1000u      /* responses that a connection can save up credit for */
#define WATCH_PACE_WAIT_MS_MAX 20u  /* the longest delay */
#define WATCH_PACE_QUIET_MS 100u    /* after so long without events, a watch's next never waits */
/* Held for one watch, and for one stream. Beyond either, the stream sends what it holds. */
#define WATCH_PACE_WATCH_BYTES THRESHOLD(32u << 10, 512u)
#define WATCH_PACE_STREAM_BYTES THRESHOLD(512u << 10, 4096u)

/* One for each watch; it starts as zeros. Flush its stream before it is freed. */
struct paced_watch {
    struct held_response *held;
    uint64_t busy_until_ms;
};

/* One for each Watch call. The owner sets `call`, and the rest starts as zeros. */
struct watch_pace {
    struct grpc_call *call;
    struct held_response *first, *last; /* owned */
    size_t held_bytes;                  /* charged to the loop's budget */
    struct loop_timer timer;
};

/* Offer a response that consists of `head` and then `n` pieces of events, which have `bytes`
 * together. Returns true if it is copied and held. Otherwise the caller has to send it now. */
MUST_CHECK bool watch_pace_hold(struct watch_pace *pace, struct paced_watch *watch,
                                struct slice head, const struct slice *events, size_t n,
                                size_t bytes);
/* Send all that is held, or drop it if the call has ended. This has to precede every response that
 * was not offered, so that no progress notice or cancellation passes an event. */
void watch_pace_flush(struct watch_pace *pace);

#endif
