/* live.h - reads the old revisions that the running store still has.
 *
 * What        It uses ordinary Range requests and a watch, so it also works with etcd. Only the
 *             times of revisions need a call that etcd lacks.
 * Callers     change_history.c, gap.c.
 * Thread      one.
 */
#ifndef RECOVERY_CHANGES_LIVE_H
#define RECOVERY_CHANGES_LIVE_H

#include "api/proto/rpc.pb-c.h"
#include "recovery/changes/reading.h"

struct live {
    const struct change_history_config *config;
    struct slice key, end; /* the prefix as a range */
    /* As of the last live_refresh. */
    struct client *client;
    int64_t start, present; /* the first and the last revision that can be read */
    bool is_unconfirmed;    /* the member runs 0.7, whose timeline has no confirmations */
};

/* Get a connection, and update `start` and `present`. */
MUST_CHECK enum err live_refresh(struct live *l, struct err_ctx *ec);
/* Ask the member when it reached which revision, converted to this machine's clock, and for the
 * name of its history. If the server lacks that call, both outputs stay unchanged. */
MUST_CHECK enum err live_timeline(struct live *l, struct timeline *out, uint64_t *history,
                                  struct err_ctx *ec);
/* Send a Range request. The caller frees *out, also after an error. ERR_COMPACTED: the store no
 * longer has the revision. */
MUST_CHECK enum err live_range(struct live *l, const Etcdserverpb__RangeRequest *request,
                               Etcdserverpb__RangeResponse **out, struct err_ctx *ec);
/* Continue the reading up to `present`, with a watch. ERR_COMPACTED: a compaction overtook it. */
MUST_CHECK enum err live_watch(struct live *l, struct reading *r, struct err_ctx *ec);

/* A view that borrows from `kv`. For NULL it is zeroed, which stands for a missing key. */
struct kv_view live_view(const Mvccpb__KeyValue *kv);

static inline ProtobufCBinaryData live_binary(struct slice s)
{
    return (ProtobufCBinaryData){s.len, (uint8_t *)(uintptr_t)s.data};
}

#endif
