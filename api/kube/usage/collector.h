/* collector.h - the latest reading of each node that requests have asked about.
 *
 * What        Calls kubelets on demand, and shares their answers among requests. Without requests
 *             it has no task, no timer and no reading.
 * Callers     api/kube/usage.
 * Thread      it works on the loop of its server; requests may come from any loop.
 */
#ifndef API_KUBE_USAGE_COLLECTOR_H
#define API_KUBE_USAGE_COLLECTOR_H

#include "api/kube/request/request.h"
#include "api/kube/usage/reading.h"

/* The most calls to kubelets at once. Further nodes wait in a queue. */
#define COLLECTOR_CALLS_MAX 64u
/* At most so many of those calls go to kubelets that have failed before. Further ones wait. */
#define COLLECTOR_RETRIES_MAX 8u
/* A request waits for one kubelet's answer until this long after the call began. */
#define COLLECTOR_PATIENCE_MS 2000u
/* The longest time that one request waits for all its kubelets. */
#define COLLECTOR_WAIT_MS 20000u
/* A reading counts as fresh, and is reused, for this long plus COLLECTOR_SPACING_MS for each known
 * node. */
#define COLLECTOR_FRESH_MS 5000u
#define COLLECTOR_SPACING_MS 10u
/* A reading is forgotten this long after it has stopped being fresh. */
#define COLLECTOR_KEEP_MS 60000u
/* After a provisional reading (reading.h), the kubelet is asked again this much later. */
#define COLLECTOR_SECOND_MS 1000u

struct collector; /* opaque */

/* Fetches one node's reading, with the contract of summary_read (summary.h). */
typedef const char *collector_reader(struct kube_request *r, const char *node,
                                     const struct usage_reading *previous,
                                     struct usage_reading **out);

struct collector *collector_create(struct kube_server *server, collector_reader *read);
/* Call it after every task has returned. */
void collector_destroy(struct collector **collector);

/* Suspend until the nodes, which are the keys of `names`, have fresh readings, as far as the limits
 * allow. Nodes that remain without one are reported in a warning. */
void collector_refresh(struct collector *collector, struct kube_request *r,
                       const struct dict *names);
/* Returns a copy of the node's reading with only the containers of `pod`, which is a
 * reading_pod_key, or with none if that is 0. Returns NULL if the node has no reading. */
const struct usage_reading *collector_reading(struct collector *collector, struct arena *a,
                                              struct slice node, uint64_t pod);

#endif
