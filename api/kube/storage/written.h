/* written.h - makes every event loop of an API server see the writes that any of its loops has
 * answered.
 *
 * What        The loops share one revision for each resource. A write raises it before it is
 *             answered, and so does a view that applies a change. A loop uses a view only once that
 *             has reached the revision. See api/kube/README.md, "Several loops".
 * Callers     commit.c and view.c; api/kube/serve for each request; whoever keeps one copy of a
 *             resource for all loops.
 * Thread      any loop, with its own storage. Only storage_await_written suspends.
 * Invariants  Revisions only rise. Custom resources may share one, which costs a needless wait.
 */
#ifndef API_KUBE_STORAGE_WRITTEN_H
#define API_KUBE_STORAGE_WRITTEN_H

#include "api/kube/storage/storage.h"

/* Returns the revision that an in-memory copy of `resource` must have reached before it is used. It
 * is 0 in a server with one loop, where a write itself waits for all views. */
int64_t storage_written(const struct kube_storage *storage, const struct kube_resource *resource);
/* Call it before a request is authorized. It waits until this loop's views of roles, bindings, flow
 * control, CRDs and APIServices show the writes of all loops. Returns false if one does not catch
 * up in time. Other views catch up in view_await. */
bool storage_await_written(struct kube_storage *storage, struct task *task);
/* When this server last deleted a ServiceAccount or a Secret, by clock_real; 0: never. A token that
 * was checked no later has to be checked again. */
uint64_t storage_revoked_ms(const struct kube_storage *storage);

/* --- for api/kube/storage --- */

struct written; /* opaque; the primary's storage owns it */

struct written *written_create(void);
void written_destroy(struct written **written);
/* Records that a second loop has started, so that revisions have to be shared from now on. */
void written_share(struct written *written);
/* Records that `resource` has changed at `revision`. */
void written_note(struct written *written, const struct kube_resource *resource, int64_t revision);
void written_note_deletion(struct written *written, const struct kube_resource *resource);
/* Records a revision that the store has reported. written_seen returns the highest one. */
void written_note_seen(struct written *written, int64_t revision);
int64_t written_seen(const struct written *written);

#endif
