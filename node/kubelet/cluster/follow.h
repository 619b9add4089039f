/* follow.h - a selection of one resource, kept up to date.
 *
 * What        An informer with a table of its own. Trees are normalized and read-only.
 * Callers     everything in node/kubelet that watches the API server.
 * Thread      the loop's.
 * Lifetime    A tree is valid until the task suspends, or until `changed` has seen it as `before`.
 */
#ifndef NODE_KUBELET_CLUSTER_FOLLOW_H
#define NODE_KUBELET_CLUSTER_FOLLOW_H

#include "controllers/client/client.h"
#include "controllers/frame/cache_table.h"

/* Copied. Only `resource` is required. The callbacks must not call follower_stop. */
struct follower_config {
    const struct kube_resource *resource;
    const char *namespace;
    const char *fields; /* a field selector: "spec.nodeName=a" */
    const char *labels; /* a label selector */
    /* The fields to keep, from CACHE_KEEP; borrowed until the stop. */
    const char *const *kept_paths;
    /* `before` is NULL for a new object and `after` for a deleted one. Else both have one UID. */
    void (*changed)(void *arg, const struct val *before, const struct val *after);
    void (*listed)(void *arg); /* called after each complete list */
    void *arg;
};

struct follower; /* opaque */

struct follower *follower_start(struct kube_client *client, const struct follower_config *config);
void follower_stop(struct follower **follower);
/* Every change up to this resourceVersion is in the table. */
int64_t follower_revision(const struct follower *f);
/* These three accept NULL, which is never loaded and empty. Arguments are those of cache.h. */
bool follower_is_loaded(const struct follower *f);
const struct val *follower_get(const struct follower *f, const char *namespace, const char *name);
struct objects follower_list(const struct follower *f, struct arena *a, const char *namespace);

#endif
