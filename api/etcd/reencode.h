/* reencode.h - keeps encodings out of the log that etcd would read differently.
 *
 * What        A write enters the log as the client encoded it, and etcd reads that log in a mixed
 *             cluster or after an export. Three forms are encoded again:
 *             - A range_end that is present but empty. It means one key, also for permissions,
 *               but etcd before 3.7 may apply it to all keys from that one on.
 *             - A oneof that is set twice. We take the last message, and etcd 3.7 merges them.
 *             - A bool that is no varint. We read it, and etcd 3.4 skips the entry or panics.
 * Callers     kv.c, txn_plan.c and auth.c. A request that unpack_usual accepts has none of the forms.
 * Thread      pure function.
 */
#ifndef API_ETCD_REENCODE_H
#define API_ETCD_REENCODE_H

#include <protobuf-c/protobuf-c.h>

#include "base/buf.h"
#include "base/slice.h"

/* `request` was decoded from `encoded`. Returns a new encoding, which the caller owns, or NULL if
 * `encoded` has none of those forms. */
struct buf *reencode_if_ambiguous(const ProtobufCMessage *request, struct slice encoded);

#endif
