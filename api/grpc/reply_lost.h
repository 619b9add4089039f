/* reply_lost.h - the status of a write that was applied, but whose reply cannot be delivered.
 *
 * What        The code and the start of the text; the reason follows. Clients take neither for a
 *             refusal, and do not repeat the write.
 * Callers     api/etcd, api/gateway, api/proxy.   Thread  constants.
 */
#ifndef API_GRPC_REPLY_LOST_H
#define API_GRPC_REPLY_LOST_H

#include "api/grpc/server.h"

#define REPLY_LOST_CODE GRPC_INTERNAL
#define REPLY_LOST_TEXT "etcdserver: the request was applied, but its reply cannot be sent: "

#endif
