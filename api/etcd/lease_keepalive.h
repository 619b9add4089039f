/* lease_keepalive.h - the stream LeaseKeepAlive.
 *
 * What        The callbacks of its struct grpc_method.
 * Callers     lease.c lists them.
 * Thread      the call's loop.
 * Invariants  A lease whose answer is late does not hold up the renewal of another, and holds back
 *             that one's answer for less than a second.
 * Source      raft/README.md, "Many leases on one stream"
 */
#ifndef API_ETCD_LEASE_KEEPALIVE_H
#define API_ETCD_LEASE_KEEPALIVE_H

#include "api/grpc/server.h"

void keepalive_started(struct grpc_call *c);
void keepalive_message(struct grpc_call *c, struct slice bytes);
void keepalive_half_closed(struct grpc_call *c);
void keepalive_draining(struct grpc_call *c);
void keepalive_ended(struct grpc_call *c);

#endif
