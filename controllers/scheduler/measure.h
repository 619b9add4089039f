/* measure.h - the scheduler's metrics, under kube-scheduler's names.
 *
 * What        Durations of attempts and the lengths of the queues. No decision depends on them.
 *             Without scheduler_config_measure, these functions do nothing and read no clock.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_SCHEDULER_MEASURE_H
#define CONTROLLERS_SCHEDULER_MEASURE_H

#include "controllers/scheduler/state.h"

struct sched_metrics *sched_measure_create(struct arena *a, const struct scheduler_config *config);
uint64_t sched_measure_now_ns(const struct scheduler *sched);

/* A cycle has ended. If it found a node, the attempt goes on until a binding or a failure. */
void sched_measure_cycle(const struct scheduler *sched, const struct sched_pod *pod,
                         uint64_t start_ns, bool found_node);
void sched_measure_binding(const struct sync *s, const struct sched_pod *pod);
void sched_measure_failure(const struct sync *s, const struct sched_pod *pod);
/* Record that the volume claims of a pod that has been given a node are now bound. */
void sched_measure_volumes(const struct sync *s, const struct sched_pod *pod);
void sched_measure_queues(const struct scheduler *sched);

#endif
