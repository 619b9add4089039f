/* common.h - counts and deadlines as all workload controllers use them.
 *
 * What        Small helpers without a subject of their own.
 * Callers     controllers/manager/workload.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_COMMON_H
#define CONTROLLERS_MANAGER_WORKLOAD_COMMON_H

#include <inttypes.h>

#include "controllers/frame/controller.h"

#define TIME_NEVER INT64_MAX /* sync_enqueue_at ignores it */

static inline int64_t smaller_of(int64_t x, int64_t y)
{
    return x < y ? x : y;
}

static inline int64_t larger_of(int64_t x, int64_t y)
{
    return x > y ? x : y;
}

/* Negative, 0 or positive, for sorting. */
static inline int order_of(int64_t x, int64_t y)
{
    return (x > y) - (x < y);
}

/* TIME_NEVER when the sum does not fit. */
int64_t seconds_after(int64_t time_us, int64_t seconds);
/* The number in a label or an annotation; `fallback` for NULL and for other text. */
int64_t number_or(const char *text, int64_t fallback);
const char *number_text(struct arena *a, int64_t number);

enum rounding { ROUND_DOWN, ROUND_UP };
/* A number as it is, or a percentage of `total`. NULL gives 0. */
int64_t amount_of(struct arena *a, const struct val *amount, int64_t total, enum rounding rounding);

/* A new object in the namespace of `owner` and controlled by it. */
struct val *workload_new_child(struct arena *a, const struct val *owner);
/* Write a changed status with its observedGeneration, even if an earlier action fails. */
void workload_report(struct sync *s, const struct kube_resource *resource,
                     const struct val *current, struct val *changed);
/* The first action with this method and resource that failed in the key's last round, or NULL. A
 * refusal because the namespace is being deleted does not count. */
const struct action *workload_last_failure(const struct sync *s, const char *method,
                                           const struct kube_resource *resource);
/* The last round's read of an object, if the server returned the object or 404; else NULL. */
const struct action *workload_last_read(const struct sync *s, const struct kube_resource *resource,
                                        const char *name);

#endif
