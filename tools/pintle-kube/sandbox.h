/* sandbox.h - the command `sandbox`: a temporary control plane for one command.
 *
 * What        It runs `server` under a keeper (keeper.h), and the command once that is ready.
 * Callers     main.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_SANDBOX_H
#define TOOLS_PINTLE_KUBE_SANDBOX_H

#include "tools/pintle-kube/program.h"

extern const struct kube_command sandbox_command;

#endif
