/* informer.h - keeps one table of the cache up to date.
 *
 * What        Lists in pages, then watches from the table's revision, and lists again when that has
 *             expired. After a failure it pauses, longer each time. A silent watch is replaced.
 * Callers     runner.c, the kubelet, the service proxy and the name server.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_INFORMER_H
#define CONTROLLERS_CLIENT_INFORMER_H

#include "controllers/client/client.h"
#include "controllers/frame/cache_table.h"

/* A watch event that is larger than this makes the informer list again. */
#define INFORMER_EVENT_BYTES_MAX ((size_t)32 << 20)
/* A watch that has been silent for this long is replaced, because its connection may be dead. The
 * time is shorter than a node's grace period. */
#define INFORMER_SILENCE_MS 43000u

struct informer; /* opaque */

/* `prepare` is called before the table changes. */
struct informer *informer_start(struct kube_client *client, struct cache_table *table,
                                void (*prepare)(void *arg), void *arg);
void informer_stop(struct informer **informer);

#endif
