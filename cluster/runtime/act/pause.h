/* pause.h - the built-in pause image, from which each pod's sandbox is started.
 *
 * What        Its one file, /pause, holds a pod's namespaces, reaps orphans, and ends at SIGTERM or
 *             SIGINT. The image is imported with ctr, so it needs a containerd.
 * Callers     runtime_node.c, and the checks of `up`.
 * Thread      a task.
 */
#ifndef CLUSTER_RUNTIME_ACT_PAUSE_H
#define CLUSTER_RUNTIME_ACT_PAUSE_H

#include "cluster/runtime/act/runtime.h"

/* Whether this architecture has a built-in image, as amd64 and arm64 do. */
bool pause_is_built_in(void);
/* In pause_program.c. Returns /pause as a static executable, and sets *architecture to its OCI
 * name. */
struct slice pause_program(struct arena *a, const char **architecture);

/* Import and pin RUNTIME_PAUSE_IMAGE, unless the runtime has it. */
MUST_CHECK const char *pause_ensure(struct arena *a, struct task *task, const char *socket);
/* If `error`, from RunPodSandbox, says that containerd's default sandbox image cannot be pulled,
 * imports the built-in one under that name. Returns that name if the caller should try again, and
 * NULL otherwise. */
const char *pause_stand_in(struct arena *a, struct task *task, const char *socket,
                           const char *error);

#endif
