/* audit.h - log lines that say who changed members or rights, deleted a range, or compacted.
 *
 * What        A service names such a call before it runs it, because the call may invalidate its
 *             own token. The line is written when the call ends, with its outcome.
 * Callers     the services of api/etcd, and its server.
 * Thread      the call's loop. All loops share the limits on lines, under a lock.
 * Source      api/README.md, "Origins"
 */
#ifndef API_ETCD_AUDIT_H
#define API_ETCD_AUDIT_H

#include "api/etcd/internal.h"

/* Each of these has the call logged when it ends. They return false if the call's arena is full,
 * and have then ended the call. */

/* All fields of `request` are logged, so it must hold no password and no value. */
MUST_CHECK bool audit_request(struct grpc_call *call, enum audit_kind kind,
                              const ProtobufCMessage *request);
/* For a request that removes, updates or promotes the member `id`. */
MUST_CHECK bool audit_member_change(struct grpc_call *call, uint64_t id,
                                    const ProtobufCMessage *request);
/* For a request that holds a password or its hash. Only the user's name is logged. */
MUST_CHECK bool audit_password_change(struct grpc_call *call, const char *user);
/* For an encoded transaction that engine_txn_depth has accepted. It is logged only if one of its
 * branches deletes a range. */
MUST_CHECK bool audit_txn(struct grpc_call *call, struct slice txn);

/* For any call that is about to be denied before its request is decoded. It is logged only if it
 * would have changed the members or compacted. */
void audit_denial(struct grpc_call *call);

/* Writes the line of a unary call that has ended, if it is to have one. */
void audit_end(struct grpc_call *call, const struct grpc_end *end);
/* Logs how many lines this loop has left out. It is the function of etcd_loop.omissions_timer. */
void audit_log_omissions(struct loop *loop, struct loop_timer *timer);

/* Appends the ranges that `txn` may delete, as audit_txn logs them. */
void audit_describe_txn(struct bytes *text, struct slice txn);

#endif
