/* stop_signals.h - lifecycle.stopSignal of containers, whose feature gate is off.
 *
 * What        A write cannot add the field. An object that has it from another Kubernetes keeps it,
 *             so that neither its template nor its pods change.
 * Callers     rules.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_STOP_SIGNALS_H
#define API_KUBE_RULES_STOP_SIGNALS_H

#include "api/kube/rules/rules.h"

/* Removes lifecycle.stopSignal from the containers of the written object, unless the stored object
 * uses it already. The object may be of any kind. */
void kube_drop_stop_signals(struct kube_change *change);

#endif
