/* insight.h - the service of api/proto/insight.proto: what fills and loads this member.
 *
 * What        Usage walks the key index on a worker. Top counts the messages of all loops, and
 *             only while one of its calls waits.
 * Callers     api/etcd/server.c, api/etcd/slow.c.
 * Thread      the call's loop. Each loop counts into tables of its own, under a lock that others
 *             take only when a Top call ends.
 */
#ifndef API_ETCD_INSIGHT_H
#define API_ETCD_INSIGHT_H

#include "api/etcd/internal.h"

#define INSIGHT_CALLS_MAX 4u /* of each method at a time; more: too many requests */
#define TOP_MS_MIN 100u
#define TOP_MS_MAX 60000u
#define TOP_MS_DEFAULT 2000u

extern const struct grpc_method insight_methods[];

/* insight.c */
void insight_reply(struct grpc_call *call, int64_t revision, const ProtobufCMessage *body);

/* insight_timeline.c */
void timeline_on_message(struct grpc_call *call, struct slice bytes);

/* insight_top.c */
struct top_recorder *top_recorder_create(unsigned n_loops);
void top_recorder_destroy(struct top_recorder **recorder);
void top_count_unary(const struct etcd_server *server, struct grpc_call *call,
                     const struct grpc_end *end);
void top_on_message(struct grpc_call *call, struct slice bytes);
void top_on_draining(struct grpc_call *call);
void top_on_ended(struct grpc_call *call);

#endif
