/* address.h - this host's own IP address.
 *
 * What        Chosen from the interface of the default route. No name server is asked.
 * Callers     facts.c, tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_KUBELET_HOST_ADDRESS_H
#define CONTROLLERS_KUBELET_HOST_ADDRESS_H

#include "base/text.h"

/* An address under which other hosts reach this one, or else the loopback address. */
const char *host_address(struct arena *a, bool ipv6);

#endif
