/* events.h - the kernel's announcements of changes, on a loop.
 *
 * What        A socket that is read as messages arrive, and an alarm that turns a burst of them
 *             into one call.
 * Callers     nft.c and the pod network.
 * Thread      the loop's. No callback may suspend, or close the socket.
 */
#ifndef NODE_NETLINK_EVENTS_H
#define NODE_NETLINK_EVENTS_H

#include "node/netlink/netlink.h"

/* An alarm rings this long after the first event, so that a burst causes one call. */
#define NETLINK_BURST_MS 50u
/* The least time between two calls of an alarm. It bounds the work if another program keeps undoing
 * our changes. */
#define NETLINK_REST_MS 500u

struct netlink_events_config {
    int bus;
    unsigned groups;
    netlink_message_fn *each;
    /* Called when all queued messages have been read. `lost` means that the queue has overflowed,
     * so anything may have changed. */
    void (*drained)(bool lost, void *arg);
    void *arg;
};

struct netlink_events; /* opaque */

MUST_CHECK enum err netlink_events_open(struct loop *loop,
                                        const struct netlink_events_config *config,
                                        struct netlink_events **out, struct err_ctx *ec);
/* Call it while the loop still runs. Accepts NULL. */
void netlink_events_close(struct netlink_events **events);
/* Read now what has arrived. */
void netlink_events_drain(struct netlink_events *events);

/* The owner sets the first three fields, and zeroes the others. */
struct netlink_alarm {
    struct loop *loop;
    void (*ring)(void *arg);
    void *arg;
    struct loop_timer timer;
    uint64_t rests_until_ms;
    bool is_set;
};

/* Have the alarm call `ring` once, soon. */
void netlink_alarm_set(struct netlink_alarm *alarm);
void netlink_alarm_clear(struct netlink_alarm *alarm);

#endif
