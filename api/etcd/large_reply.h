/* large_reply.h - sending a reply that never stands in memory whole.
 *
 * What        The socket pulls it from the engine as it drains, and a worker reads what is cold.
 * Callers     api/etcd.
 * Thread      the call's loop.
 */
#ifndef API_ETCD_LARGE_REPLY_H
#define API_ETCD_LARGE_REPLY_H

#include "api/grpc/server.h"
#include "engine/large_reply.h"

#define SEND_BYTES_MAX 2147483647u /* of one message, as etcd tells grpc-go */

/* Send the header and `reply`, which is taken, and end the call. If it answers a write, no failure
 * looks like a refusal. */
void reply_send_large(struct grpc_call *c, int64_t revision, struct large_reply **reply,
                      bool is_write);
/* End a call whose request has taken effect, although its reply could not be built. */
void reply_lost(struct grpc_call *c, enum err cause);

#endif
