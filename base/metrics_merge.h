/* metrics_merge.h - one page from the metrics of two processes.
 *
 * What        A family may have its heading only once, and its series have to stand together.
 * Callers     the command `server`, for the process of its controllers.
 * Thread      any.
 */
#ifndef BASE_METRICS_MERGE_H
#define BASE_METRICS_MERGE_H

#include "base/slice.h"

/* Both texts are from metrics_render, and have no series in common. */
void metrics_merge(struct slice one, struct slice other, struct bytes *out);

#endif
