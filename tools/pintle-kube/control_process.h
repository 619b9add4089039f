/* control_process.h - the command `controllers`, which only `server` starts.
 *
 * What        Controllers and scheduler share one cache and one thread, and run while the parent leads
 *             the store. The main thread only answers the parent, so it can while they hang.
 *             See controllers/README.md, "One thread in a child process".
 * Callers     main.c. No help lists it.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_CONTROL_PROCESS_H
#define TOOLS_PINTLE_KUBE_CONTROL_PROCESS_H

#include "tools/pintle-kube/program.h"

extern const struct kube_command control_process_command;

#endif
