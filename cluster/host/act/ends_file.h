/* ends_file.h - the records of cluster/host/ends.h, in the data directory.
 *
 * What        errors/PROCESS.ends has one record as JSON. Only the process's parent writes it.
 * Callers     child_watch.c writes; `status`, a server's report and the node read.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_ACT_ENDS_FILE_H
#define CLUSTER_HOST_ACT_ENDS_FILE_H

#include "base/metrics.h"
#include "cluster/host/act/host.h"
#include "cluster/host/ends.h"

/* Add an end at this moment. A failure is logged. Returns whether the ends repeat. */
bool ends_file_add(struct arena *a, const struct host *host, const char *process, const char *cause,
                   const char *work);
/* The records of all processes of this host that have one. Returns their number. */
size_t ends_file_load(struct arena *a, const struct host *host,
                      struct process_ends out[ENDS_PROCESSES_MAX]);
/* Register the gauge of `process`. It borrows `host` and `process` for as long as the metrics. */
void ends_file_measure(const struct host *host, struct metrics *metrics, const char *process);

#endif
