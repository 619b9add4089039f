/* requests.h - random requests with all their options, for the clients of `sim-tiny`.
 *
 * Each request passes the checks of the API. Its keys point into the world, and its other parts
 * into the arena.
 */
#ifndef TESTS_SIM_REQUESTS_H
#define TESTS_SIM_REQUESTS_H

#include "base/arena.h"
#include "tests/sim/sim.h"

Etcdserverpb__RangeRequest requests_range(const struct node *n);
/* Set the put, the deletion or the txn of `out`. */
void requests_write(const struct node *n, struct arena *a, Etcdserverpb__InternalRaftRequest *out);
Etcdserverpb__TxnRequest *requests_read_txn(const struct node *n, struct arena *a);
/* A lease that exists, or 0 if a few tries find none. */
int64_t requests_lease(const struct node *n);

#endif
