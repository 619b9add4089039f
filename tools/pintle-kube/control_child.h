/* control_child.h - the server's end of its child `controllers`.
 *
 * What        It starts the child again when that ends, serves its requests, and shows its metrics.
 *             See controllers/README.md, "One thread in a child process".
 * Callers     the command `server`.
 * Thread      main, unless a function says otherwise.
 * Invariants  A child is started only after the writes of the last one have ended.
 */
#ifndef TOOLS_PINTLE_KUBE_CONTROL_CHILD_H
#define TOOLS_PINTLE_KUBE_CONTROL_CHILD_H

#include "cluster/host/act/child_watch.h"
#include "tools/pintle-kube/api_loops.h"
#include "tools/pintle-kube/control_setup.h"

struct control_child; /* opaque; in the program's arena */

/* `watch` is borrowed until control_child_stop. No process runs yet. */
struct control_child *control_child_create(struct program *p, struct child_watch *watch);
/* Sets the setup's `n_bridges`. The first loop has the port to the store. */
void control_child_start(struct control_child *child, struct api_loops *loops,
                         struct control_setup setup);
/* In the main task, while the API still serves. */
void control_child_stop(struct control_child *child);

/* The server's metrics, merged with those of a child that answers in time. In a task of any loop. */
void control_child_render_metrics(void *child, struct task *task, struct bytes *out);

#endif
