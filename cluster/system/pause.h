/* pause.h - the built-in image of a pod's sandbox.
 *
 * What        Its one file, /pause, holds a pod's namespaces, reaps orphans, and ends at SIGTERM or
 *             SIGINT. The image is imported with ctr, so it needs a containerd.
 * Callers     runtime_node.c, and the checks of `up`.
 * Thread      a task.
 */
#ifndef CLUSTER_SYSTEM_PAUSE_H
#define CLUSTER_SYSTEM_PAUSE_H

#include "cluster/system/runtime.h"

/* It is on amd64 and arm64. */
bool pause_is_built_in(void);
/* pause_program.c: a static executable, and the architecture as images name it. */
struct slice pause_program(struct arena *a, const char **architecture);

/* Import and pin RUNTIME_PAUSE_IMAGE, unless the runtime has it. */
MUST_CHECK const char *pause_ensure(struct arena *a, struct task *task, const char *socket);
/* If `error`, of RunPodSandbox, says that containerd's default sandbox image cannot be pulled,
 * import the built-in one under that name. Returns the name if a new attempt can succeed. */
const char *pause_stand_in(struct arena *a, struct task *task, const char *socket,
                           const char *error);

#endif
