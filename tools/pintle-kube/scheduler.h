/* scheduler.h - the scheduler as a part of a program.
 *
 * What        kube-scheduler's flags and its configuration file.
 * Callers     the commands `scheduler` and `server`.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_SCHEDULER_H
#define TOOLS_PINTLE_KUBE_SCHEDULER_H

#include "controllers/scheduler/scheduler.h"
#include "tools/pintle-kube/control.h"

extern const struct kube_command scheduler_command;

/* The content of the file that `flag` names; NULL without the flag. A wrong file ends the program. */
const struct val *scheduler_read_file(struct program *p, const struct flag_key *key);
/* Set settings->scheduler from such a content, and register its metrics. */
void scheduler_use(struct program *p, const struct val *file, struct controller_settings *settings);

#endif
