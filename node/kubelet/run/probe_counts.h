/* probe_counts.h - the family prober_probe_total.
 *
 * What        Each pod has a registry of its own, so that its series end with it.
 * Callers     handlers.c counts, and the page /metrics/probes renders.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_RUN_PROBE_COUNTS_H
#define NODE_KUBELET_RUN_PROBE_COUNTS_H

#include "node/kubelet/kubelet.h"

#define PROBE_COUNTS_FAMILY "prober_probe_total"

struct pod_record;

void probe_counts_add(struct pod_record *r, struct arena *a, const char *container,
                      const char *type, const char *result);
/* Append the samples of all pods, without the metric's HELP and TYPE lines. */
void probe_counts_render(const struct kubelet *k, struct arena *a, struct bytes *out);

#endif
