/* batching.h - let the changes of many pods share one sync.
 *
 * What        A sync reads all pods of its object, so one sync for each change of a pod would cost
 *             the square of their number. A delay in proportion to that number bounds the share of
 *             time that one object takes.
 * Callers     the `changed` functions for pods of workloads, Services and budgets.
 * Thread      any.
 */
#ifndef CONTROLLERS_FRAME_BATCHING_H
#define CONTROLLERS_FRAME_BATCHING_H

#include <stdint.h>

#define BATCHING_PODS_MIN 200 /* fewer: no delay */
#define BATCHING_US_PER_POD 20
#define BATCHING_PODS_MAX 25000 /* more: the same delay, which is half a second */

static inline int64_t batching_delay_us(int64_t n_pods)
{
    if (n_pods < BATCHING_PODS_MIN) {
        return 0;
    }
    return (n_pods < BATCHING_PODS_MAX ? n_pods : BATCHING_PODS_MAX) * BATCHING_US_PER_POD;
}

#endif
