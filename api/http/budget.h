/* budget.h - one budget for all that the connections of a server make it hold.
 *
 * What        Counts what conn_hold is told, over all loops. Owners ask for room before they take
 *             much memory. While they find none, or the budget is exceeded, the connections that
 *             have stalled are closed, the largest first. Others are closed only above a ceiling.
 * Callers     conn.c, h2.c, api/grpc.
 * Thread      the hub's loop.
 * Source      docs/internals/budgets.md
 */
#ifndef API_HTTP_BUDGET_H
#define API_HTTP_BUDGET_H

#include <stdbool.h>
#include <stddef.h>

struct hub;

size_t hub_budget_bytes(const struct hub *h);
size_t hub_share_bytes(const struct hub *h); /* one loop's even share of it */
size_t hub_held_bytes(const struct hub *h);  /* of all loops that share that budget */
static inline bool hub_is_over_budget(const struct hub *h)
{
    return hub_held_bytes(h) > hub_budget_bytes(h);
}
/* Under a memory limit, a quarter of the budget is held. Queues and writes are short then. */
bool hub_is_tight(const struct hub *h);

/* Whether an owner may take `bytes`. It must leave as much again for smaller calls, but never needs
 * more than half of the budget to be free. A refusal has stalled connections closed. */
bool hub_has_room(struct hub *h, size_t bytes);
/* As conn_hold, for memory that belongs to no single connection. */
void hub_hold(struct hub *h, size_t before, size_t now);

/* At the end of a turn: marks the connections that have to go as dead. */
void hub_shed(struct hub *h);

#endif
