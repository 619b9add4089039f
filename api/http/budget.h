/* budget.h - the memory budget that all connections of a server share.
 *
 * What        Adds up the bytes that conn_hold reports, over all event loops. (A hub is the set of
 *             one loop's connections.) Code that is about to allocate much memory first asks
 *             hub_has_room. While such requests are refused, or the budget is exceeded, the
 *             connections whose clients have stopped making progress are closed, the largest first.
 *             Connections that do make progress are closed only above a higher ceiling.
 * Callers     conn.c, h2.c, api/grpc.
 * Thread      the hub's loop.
 * Source      docs/reference/budgets.md
 */
#ifndef API_HTTP_BUDGET_H
#define API_HTTP_BUDGET_H

#include <stdbool.h>
#include <stddef.h>

struct hub;

size_t hub_budget_bytes(const struct hub *h);
size_t hub_share_bytes(const struct hub *h); /* the budget divided evenly among the loops */
size_t hub_held_bytes(const struct hub *h);  /* held by all loops that share the budget */
static inline bool hub_is_over_budget(const struct hub *h)
{
    return hub_held_bytes(h) > hub_budget_bytes(h);
}
/* Whether the server has a memory limit and more than a quarter of its budget is in use. Queues and
 * writes are kept short while that is so. */
bool hub_is_tight(const struct hub *h);

/* Whether the caller may allocate `bytes`. As much again must stay free for smaller calls, but no
 * request needs more than half of the budget to be free. A refusal makes hub_shed close stalled
 * connections during the next seconds. */
bool hub_has_room(struct hub *h, size_t bytes);
/* As conn_hold, for memory that belongs to no single connection. */
void hub_hold(struct hub *h, size_t before, size_t now);

/* Called at the end of each loop iteration. Marks connections as dead, or resets some of their
 * streams, to get back within the budget. */
void hub_shed(struct hub *h);

#endif
