/* envtest.h - controllers in the process of `apiserver`, for tests that start no other program.
 *
 * What        ENVTEST_VARIABLE takes the value of --controllers. They have their default settings,
 *             run on the API's first loop, and hold no election.
 * Callers     the command `apiserver`, in the main task.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_ENVTEST_H
#define TOOLS_PINTLE_KUBE_ENVTEST_H

#include "controllers/client/runner.h"
#include "tools/pintle-kube/program.h"

#define ENVTEST_VARIABLE "PINTLE_ENVTEST_CONTROLLERS"

/* Without the variable, `controllers` is NULL. An unknown name ends the program. */
struct runner_config envtest_controllers(struct program *p);
/* Run them until the program is stopping. */
void envtest_run(struct program *p, struct runner_config work, struct http_handler api);

#endif
