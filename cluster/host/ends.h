/* ends.h - how a process of a host has last ended, and whether that repeats.
 *
 * What        Its parent keeps the record. See docs/decisions/0123-parents-notice.md.
 * Callers     cluster/host/act writes it; `status` and the node tell it.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_ENDS_H
#define CLUSTER_HOST_ENDS_H

#include "cluster/checks/findings.h"
#include "cluster/record/shape.h"

#define ENDS_PROCESSES_MAX 8u /* a report with more is refused, so it cannot be raised */
#define ENDS_FAULT_CONDITION "ProcessProblem"
#define ENDS_WARNING_CONDITION "ProcessWarning"

struct process_ends {
    const struct val *source;
    const char *process; /* its command, such as "pod-dns" */
    int64_t count;       /* since a day has last passed without one */
    /* Of the last three: seconds since 1970 by the host's clock, or 0. */
    int64_t last_s, previous_s, earliest_s;
    const char *cause; /* of the last one; it follows "it" */
    const char *work;  /* that the last one has interrupted; may be "" */
};

extern const struct shape_member process_ends_shape[];

/* The texts are borrowed. */
void ends_add(struct process_ends *ends, int64_t now_s, const char *cause, const char *work);
bool ends_repeat(const struct process_ends *ends, int64_t now_s);
/* A fault for each process whose ends repeat, and a warning for each other end of the last day. */
struct findings *ends_findings(struct arena *a, const struct process_ends *ends, size_t n,
                               int64_t now_s);

#endif
