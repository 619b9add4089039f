/* changes.h - the changes of the host's network that the pod network has to answer.
 *
 * What        It follows rtnetlink. Links, addresses and routes of pods that come or go are no news,
 *             and neither are routes through a router to other networks.
 * Callers     pod_network.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_NETWORK_CHANGES_H
#define NODE_KUBELET_NETWORK_CHANGES_H

#include "node/kubelet/network/pod_network.h"
#include "node/netlink/events.h"

/* All fields are private. */
struct network_changes {
    const struct pod_network_config *config;
    struct netlink_events *events; /* owned */
    struct netlink_alarm alarm;
    unsigned tunnel; /* the interface index of the VXLAN link; 0 if none has been seen */
};

/* Call `changed` once for each burst, and when announcements were lost. It must not suspend.
 * `config` is borrowed until the close. */
MUST_CHECK enum err network_changes_open(struct network_changes *changes, struct loop *loop,
                                         const struct pod_network_config *config,
                                         void (*changed)(void *arg), void *arg, struct err_ctx *ec);
/* Accepts a zeroed one. */
void network_changes_close(struct network_changes *changes);

#endif
