/* local.h - a store in the member of this process.
 *
 * What        Reads come straight from the engine, writes go into the member's log, and watches
 *             are watchers of the loop's hub. If etcd's own authentication is on, it acts as root.
 * Callers     tools/pintle-kube.
 * Thread      the port's loop.
 */
#ifndef API_STORE_LOCAL_H
#define API_STORE_LOCAL_H

#include "api/store/port.h"
#include "api/store/store.h"

/* `port` has a hub and is borrowed until store_destroy. Call it after task_pool_create. */
struct store *store_local_create(struct store_port *port);

#endif
