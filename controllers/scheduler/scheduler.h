/* scheduler.h - the controller that chooses a node for each pod.
 *
 * What        kube-scheduler's default plugins, and the reader of its configuration file.
 * Callers     tools/pintle-kube, tests.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_SCHEDULER_SCHEDULER_H
#define CONTROLLERS_SCHEDULER_SCHEDULER_H

#include "base/clock.h"
#include "base/metrics.h"
#include "controllers/frame/controller.h"

extern const struct controller scheduler_controller;

/* Read a KubeSchedulerConfiguration for controller_settings.scheduler; NULL gives the defaults.
 * The result borrows from `document`. On failure it returns NULL, and *error names the field. */
const struct scheduler_config *scheduler_config_read(struct arena *a, const struct val *document,
                                                     const char **error);
/* A copy with which the scheduler reports to `metrics`. All arguments are borrowed for its life. */
const struct scheduler_config *scheduler_config_measure(struct arena *a,
                                                        const struct scheduler_config *config,
                                                        struct metrics *metrics,
                                                        const struct clock *clock);

#endif
