/* hints.h - tell proxies which zone or node should use an endpoint.
 *
 * What        Hints from spec.trafficDistribution, and from the annotation topology-mode: Auto.
 * Callers     endpoint_slice.c.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_NETWORK_HINTS_H
#define CONTROLLERS_MANAGER_NETWORK_HINTS_H

#include "controllers/frame/controller.h"

/* The node's zone; "" when it has none. */
const char *hints_zone_of(const struct val *node);
bool hints_are_automatic(const struct val *service);
/* Whether a change of a node can move automatic hints. */
bool hints_depend_on(const struct val *before, const struct val *after);
/* Set the hints that the Service's traffic distribution asks for. */
void hints_set_preferred(struct arena *a, const struct val *service, struct val *endpoint);
/* Share the ready endpoints of one family among the zones, in proportion to their CPUs.
 * Returns NULL, or the reason why no hints were set. */
MUST_CHECK const char *hints_balance(struct sync *s, struct val *const *ready, size_t n_ready);

#endif
