/* summary.h - one call for a kubelet's statistics.
 *
 * What        Finds the node's kubelet, and makes a reading of its /stats/summary.
 * Callers     the collector, to which usage.c hands it.
 * Thread      the server's loop, in a task.
 */
#ifndef API_KUBE_USAGE_SUMMARY_H
#define API_KUBE_USAGE_SUMMARY_H

#include "api/kube/request/request.h"
#include "api/kube/usage/reading.h"

#define SUMMARY_CALL_MS 10000u              /* a call that takes longer counts as failed */
#define SUMMARY_BYTES_MAX ((size_t)4 << 20) /* a larger answer counts as a failed call */

/* Sets *out, which the caller frees, and returns NULL; or returns the failure. `previous` may be
 * NULL. */
const char *summary_read(struct kube_request *r, const char *node,
                         const struct usage_reading *previous, struct usage_reading **out);

#endif
