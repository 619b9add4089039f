/* dashboard_metrics.h - turns a member's /metrics into facts for the diagnosis, and into the
 * dashboard's gauges and plots.
 *
 * What        It parses Prometheus' text format. A page is one response of /metrics, and each point
 *             of a plot is the difference between two successive pages.
 * Callers     dashboard_ask.c.
 * Thread      the owner's. Pure: the time is an argument.
 * Invariants  No point spans a restart, a change of member or a gap between pages.
 */
#ifndef TOOLS_PINTLECTL_DASHBOARD_METRICS_H
#define TOOLS_PINTLECTL_DASHBOARD_METRICS_H

#include "recovery/diagnosis/facts.h"

#define TRENDS_POINTS_MAX 300U      /* beyond this, the oldest point is dropped */
#define TRENDS_GAUGES_MAX 256U      /* of one page; further ones are left out */
#define TRENDS_LINE_BYTES_MAX 2048U /* a longer line is skipped */
#define TRENDS_GAP_MS 3500U         /* pages that are further apart give no point */

struct trends;

struct trends *trends_create(void);
void trends_destroy(struct trends **t);

/* Take a page that was read at `now_ms`. Returns false if it is not that of a member. */
bool trends_add(struct trends *t, struct slice page, uint64_t now_ms);

/* The facts of the last page, for which trends_add must have returned true. */
const struct metric_facts *trends_facts(const struct trends *t);

/* Append the object that page/state.js calls Metrics. */
void trends_json(const struct trends *t, struct bytes *out);

#endif
