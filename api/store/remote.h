/* remote.h - a store in any etcd v3 cluster, reached over gRPC.
 *
 * What        One connection at a time carries all calls and watches. When it fails or its member
 *             has no leader, the next endpoint takes over. Calls wait while there is no connection.
 * Callers     tools/pintle-kube.
 * Thread      the loop's. Connecting happens on libuv's workers.
 */
#ifndef API_STORE_REMOTE_H
#define API_STORE_REMOTE_H

#include "api/http/loop.h"
#include "api/store/store.h"
#include "base/log.h"

/* The texts are borrowed until the loop is destroyed. */
struct store_remote_config {
    const char *const *endpoints;     /* --etcd-servers; NULL-terminated */
    const char *ca_file;              /* --etcd-cafile; NULL: the system's authorities */
    const char *cert_file, *key_file; /* --etcd-certfile, --etcd-keyfile; NULL: none */
    struct logger *log;               /* may be NULL */
};

/* Start connecting. Call it before the loop runs or on its thread, after task_pool_create.
 * Errors: ERR_INVALID for no endpoint or an unusable TLS file. */
MUST_CHECK enum err store_remote_create(struct loop *loop, const struct store_remote_config *config,
                                        struct store **out, struct err_ctx *ec);

#endif
