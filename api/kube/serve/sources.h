/* sources.h - follow the stored things that credentials depend on.
 *
 * What        Announces (request/deps.h) the service accounts, pods, Secrets and Nodes that change
 *             in a way that can end a token, and the changes of the program's own keys.
 * Callers     recheck.c.
 * Thread      the primary loop; sources_follow may be called on any, and then suspends.
 * Invariants  A source is the watch of one of these kinds. When it is first opened, or again after
 *             a failure, everything that it covers is announced as changed, because it may have
 *             missed changes.
 */
#ifndef API_KUBE_SERVE_SOURCES_H
#define API_KUBE_SERVE_SOURCES_H

#include "api/kube/request/server.h"

struct sources; /* opaque */

/* `keys` is kube_filters.keys, and is borrowed. */
struct sources *sources_create(struct kube_server *server, const char *keys);
void sources_destroy(struct sources **sources);
/* Starts to watch the sources in `wanted`, a set of bits as in kube_deps.sources, if they are not
 * watched yet or their watch has failed. */
void sources_follow(struct sources *sources, struct task *task, unsigned wanted);

#endif
