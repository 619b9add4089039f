/* watch_admission.h - gathering new watchers, so that they share one scan of history.
 *
 * What        Clients that reconnect come one by one, and each would start a scan of its own. So a
 *             new watcher that needs stored history starts none until it is admitted. The more
 *             slices were read since the last admission, the later is the next.
 * Callers     api/store/port.c.
 * Thread      the hub's.
 */
#ifndef ENGINE_WATCH_ADMISSION_H
#define ENGINE_WATCH_ADMISSION_H

#include "engine/watch.h"

#define WATCH_ADMISSION_MS_PER_SLICE 3u /* a slice takes about 1 ms */
#define WATCH_ADMISSION_MS_MAX 100u     /* etcd's period of catching up */

/* Call it before each step, or never; then no watcher waits. Returns when the next step is due for
 * those that still wait, or 0. */
uint64_t watch_hub_admit(struct watch_hub *h, uint64_t now_ms);

#endif
