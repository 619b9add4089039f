/* process.h - what the kernel knows about this process.
 *
 * What        Its file descriptors, and the process_* metrics of Prometheus' client libraries.
 * Callers     the servers.
 * Thread      any.
 */
#ifndef BASE_PROCESS_H
#define BASE_PROCESS_H

#include "base/metrics.h"

/* Raise the soft limit of descriptors to the hard one, as Go does. Returns how many of them
 * connections may take; 0 when the limit is unknown. */
unsigned process_connections_max(void);

void process_metrics_register(struct metrics *m);

#endif
