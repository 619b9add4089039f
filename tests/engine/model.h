/* model.h - a naive key-value store that gives the replies that the engine must give.
 *
 * What        It keeps every change for ever, and answers by walking over all keys of a range.
 *             Replies have no header, as the engine's have none.
 * Callers     test_model.c, model_watchers.c.   Thread  the test's.
 */
#ifndef TESTS_ENGINE_MODEL_H
#define TESTS_ENGINE_MODEL_H

#include "base/err.h"
#include "base/ordered.h"
#include "tests/shapes/world.h"

struct model_change {
    Mvccpb__KeyValue kv;         /* a deletion has version 0 */
    struct model_change *before; /* of the same key */
    struct model_change *next;   /* in time */
};

/* What the engine's metrics count. */
struct model_counts {
    uint64_t ranges, puts, deletes, put_bytes;
};

struct model {
    struct world *world; /* has the revisions and leases, and the arena for replies */
    struct arena *arena;
    struct ordered keys; /* the newest struct model_change of each */
    struct model_change *first, *last;
    struct model_counts counts;
};

void model_init(struct model *m, struct world *world);
void model_deinit(struct model *m);

/* What is wrong with the request in any state, apart from duplicate keys. */
enum err model_validate(const ProtobufCMessage *request, size_t ops_max);
/* Carry out a request of those that struct player names. *reply stays NULL if it has no fields. */
enum err model_execute(struct model *m, const ProtobufCMessage *request, ProtobufCMessage **reply);

/* NULL if the key did not exist then. */
Mvccpb__KeyValue *model_get(const struct model *m, ProtobufCBinaryData key, int64_t revision);
bool model_in_range(ProtobufCBinaryData key, ProtobufCBinaryData from, ProtobufCBinaryData end);
/* How many changes the last compaction has left. */
size_t model_count_records(const struct model *m);
/* Fails the test unless `got` is the encoding of `want`, which may be NULL. */
void expect_encoding(const ProtobufCMessage *want, struct slice got);

#endif
