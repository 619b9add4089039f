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

/* Set settings->scheduler from the file that `flag` names, and return the file's content.
 * Without the flag it returns NULL. A wrong file ends the program. */
const struct val *scheduler_configure(struct program *p, const struct flag_key *key,
                                      struct controller_settings *settings);

#endif
