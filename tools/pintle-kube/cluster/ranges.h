/* ranges.h - the cluster's address ranges beside the networks that a host already uses.
 *
 * What        The service proxy drops every packet for an unused address of the Services' range,
 *             and the pods' range is routed to the nodes. So a host loses whatever else lies there.
 * Callers     up.c and join.c, before a host belongs to a cluster.
 * Thread      main. A refusal ends the program with a message.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_RANGES_H
#define TOOLS_PINTLE_KUBE_CLUSTER_RANGES_H

#include "api/kube/object/val.h"
#include "tools/pintle-kube/program.h"

/* For a new cluster: give the flags of the ranges values that are free on this host, and refuse
 * given ones that would cut it off. */
void ranges_choose(struct program *p);
/* Refuse to join a cluster whose ranges would cut this host off. */
void ranges_check_cluster(struct program *p, const struct val *record);

#endif
