/* monitor.h - tells the operator how a manager's controllers fare.
 *
 * What        The workqueue_* metrics, and log lines about awaited lists and slowed keys.
 * Callers     runner.c.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_MONITOR_H
#define CONTROLLERS_CLIENT_MONITOR_H

#include "controllers/client/client.h"
#include "controllers/frame/manager.h"

struct monitor; /* opaque */

/* It uses the client's loop, log and metrics. Both arguments are borrowed until monitor_destroy. */
struct monitor *monitor_create(struct manager *manager, const struct kube_client *client);
/* Sets the gauges to 0, since a process that has lost the lead has no work. */
void monitor_destroy(struct monitor **monitor);
/* Tell the monitor that the manager has just run, so that it updates the metrics soon. */
void monitor_note_turn(struct monitor *monitor);

#endif
