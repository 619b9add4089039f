/* life.h - hosts and reports for the tests of a host's life.
 *
 * What        The cluster "x" has the servers a, b and c. Each one's member has its name for an id.
 * Callers     test_history.c, test_plans.c, test_supervise.c.
 * Thread      one.
 */
#ifndef TESTS_CLUSTER_HOSTS_LIFE_H
#define TESTS_CLUSTER_HOSTS_LIFE_H

#include "cluster/host/action.h"
#include "cluster/status/report.h"

#define LIFE_NOW_S 1000000

/* With the first `n` of the three servers. */
struct cluster_record *life_record(struct arena *a, size_t n);
/* After a restore of `parent` on `by`, whose name is the id. */
struct cluster_record *life_restored(struct arena *a, const struct cluster_record *parent,
                                     const char *by, int64_t time_s, bool forced);
/* A server that has run. */
struct host_state life_server(struct arena *a, const char *name,
                              const struct cluster_record *record);
/* *out, which may be NULL, is the report. The server leads, and all servers are members. */
struct server_probe life_answer(struct arena *a, const char *name,
                                const struct cluster_record *record, struct server_report **out);
struct server_probe life_silence(struct arena *a, const char *name, enum call_outcome outcome);
/* The actions' names with spaces between them, or "refused: " and the refusal. */
const char *life_text(struct arena *a, const struct host_plan *plan);

#endif
