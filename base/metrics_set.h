/* metrics_set.h - gauges whose series come and go, such as one with a file's hash as a label.
 *
 * What        No handle leaves the registry, so a series can be removed at any time. Never ask
 *             metrics_gauge for a family that is set here.
 * Callers     the API server, for its configuration files, flow control and the keys of OpenID
 *             providers; the controller of StatefulSets.
 * Thread      any.
 */
#ifndef BASE_METRICS_SET_H
#define BASE_METRICS_SET_H

#include "base/metrics.h"

/* Set one series. Unless `replaces` is NULL, the series of the family whose labels contain that
 * text are removed in the same step. */
void metrics_set(struct metrics *m, const char *name, const char *help, const char *labels,
                 double value, const char *replaces);
/* Remove the series of the family whose labels contain `part`. */
void metrics_unset(struct metrics *m, const char *name, const char *part);
/* Remove the series with exactly these labels, if there is one. It may be of any family and type.
 * A handle to it becomes invalid, so the caller has to know that nobody holds one. */
void metrics_remove(struct metrics *m, const char *name, const char *labels);

#endif
