/* exits.h - exit records: how a process of a host last ended, and whether it keeps crashing.
 *
 * What        The parent keeps the record, because a child that is killed can write nothing. See
 *             base/README.md, "Children that end or hang".
 * Callers     cluster/host/act writes the records. `status` and the node report them.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_EXITS_H
#define CLUSTER_HOST_EXITS_H

#include "cluster/checks/findings.h"
#include "cluster/record/shape.h"

/* The most exit records in a server's report. Do not raise it: hosts that run this release refuse a
 * report with more. */
#define EXITS_PROCESSES_MAX 8u
#define EXITS_FAULT_CONDITION "ProcessProblem"
#define EXITS_WARNING_CONDITION "ProcessWarning"

struct process_exits {
    const struct val *source;
    const char *process; /* its command, such as "pod-dns" */
    int64_t count;       /* of exits; it starts again after a day without one */
    /* The times of the last three exits, in seconds since 1970 by the host's clock, or 0. */
    int64_t last_s, previous_s, earliest_s;
    /* Why the process last ended, worded to follow "it", as in "exited with status 1". */
    const char *cause;
    const char *work; /* what it was working on at that moment; may be "" */
};

extern const struct shape_member process_exits_shape[];

/* Record an exit at `now_s`. The strings are borrowed. */
void exits_add(struct process_exits *exits, int64_t now_s, const char *cause, const char *work);
bool exits_repeat(const struct process_exits *exits, int64_t now_s);
/* The findings for these records: a fault for each process that keeps ending, and a warning for
 * each other one that has ended within the last day. */
struct findings *exits_findings(struct arena *a, const struct process_exits *exits, size_t n,
                                int64_t now_s);

#endif
