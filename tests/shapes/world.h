/* world.h - what a test knows about a store, and the requests it makes up from that.
 *
 * What        Revisions and leases as etcd or a model gave them, and the seeded generator. Requests
 *             live in an arena that the caller resets between rounds.
 * Callers     tests/engine/test_model.c, tests/oracle.   Thread  one.
 */
#ifndef TESTS_SHAPES_WORLD_H
#define TESTS_SHAPES_WORLD_H

#include "api/proto/rpc.pb-c.h"
#include "base/arena.h"
#include "shape.h"

enum oracle_version { V34 = 1, V36 = 2, V37 = 4 }; /* bits, for the table of rules */
#define V_ALL (V34 | V36 | V37)

#define LEASES_MAX 32u
#define HISTORY_MAX 64u
#define OPS_MAX 140u    /* of a generated txn's list; the server's own limit is 128 */
#define VALUE_SMALL 24u /* bytes, most values */
#define VALUE_MIDDLE 4096u
#define VALUE_LARGE (96u * 1024u)

struct past_compaction {
    int64_t revision;
    bool clean; /* the compaction before was known to be over: only then upstream keeps a hash */
};

struct world {
    struct random random;
    enum oracle_version version;
    struct arena *arena;
    int64_t revision;                            /* live */
    int64_t compacted;                           /* -1: never */
    struct past_compaction history[HISTORY_MAX]; /* the newest ones, a ring */
    size_t n_history;
    int64_t settled;            /* removal up to this compaction is known to be over */
    int64_t leases[LEASES_MAX]; /* that exist */
    size_t n_leases;
    uint64_t member_id;
    bool no_nested;            /* make no txns inside txns */
    const struct shape *shape; /* of the keys; may be NULL */
};

#define REQUEST_IS(message, name)                                                                  \
    ((message)->descriptor == &etcdserverpb__##name##_request__descriptor)

static inline ProtobufCBinaryData binary_of(struct slice s)
{
    return (ProtobufCBinaryData){s.len, (uint8_t *)(uintptr_t)s.data};
}

/* A key of the shape, or the beginning of one. Without a shape, it is one of a small set that has
 * zero bytes, 0xff bytes and prefixes. */
ProtobufCBinaryData world_key(struct world *w);
/* A revision worth asking for: live, old, compacted, future, negative, 0. */
int64_t world_revision(struct world *w);
/* The compaction at just that revision, or NULL. */
const struct past_compaction *world_compaction_at(const struct world *w, int64_t revision);
void world_compacted(struct world *w, int64_t revision, bool physical);
void world_lease_add(struct world *w, int64_t id);
void world_lease_remove(struct world *w, int64_t id);

Etcdserverpb__RangeRequest *world_range(struct world *w, bool in_txn);
Etcdserverpb__PutRequest *world_put(struct world *w);
Etcdserverpb__DeleteRangeRequest *world_delete(struct world *w);
Etcdserverpb__TxnRequest *world_txn(struct world *w);
/* Only range requests in both branches: executed without the log. */
Etcdserverpb__TxnRequest *world_read_txn(struct world *w);
Etcdserverpb__CompactionRequest *world_compaction(struct world *w);
Etcdserverpb__LeaseGrantRequest *world_grant(struct world *w);
/* An existing lease's id, seldom one that does not exist. */
int64_t world_lease(struct world *w);

#endif
