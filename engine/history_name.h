/* history_name.h - the name of the cluster's lineage, which the code calls its history.
 *
 * What        A bootstrap, a restore and a forced start each begin a new lineage with a random
 *             name, so that members of different lineages can refuse each other although their ids
 *             are equal. The store keeps that name in a row of BUCKET_PINTLE. No entry writes the
 *             row: each member sets it by itself, as raft/member/history.h describes.
 * Callers     raft/member sets it; backups and the healing of stores read it.
 * Thread      see each function.
 */
#ifndef ENGINE_HISTORY_NAME_H
#define ENGINE_HISTORY_NAME_H

#include "engine/engine.h"

/* A snapshot file names its lineage in this row of the bucket `meta`, as a big-endian number. Only
 * tools read it. A member cannot rely on it, because etcd keeps the row through a
 * restore, which begins a new lineage. */
#define ROW_SNAPSHOT_HISTORY "pintleHistory"

#define HISTORY_ORIGIN_UNKNOWN 0u /* the lineage got its name only after it had begun */
/* The lineage began with an empty store. */
#define HISTORY_ORIGIN_EMPTY 1u
#define HISTORY_ROW_BYTES 24u

struct history {
    uint64_t name; /* 0: the lineage has no name */
    /* a hash of the state with which the lineage began, or a HISTORY_ORIGIN constant */
    uint64_t origin;
    /* etcd or a release that does not name lineages has been a member, so some members may not know
     * the name. */
    bool mixed;
};

static inline bool history_eq(struct history a, struct history b)
{
    return a.name == b.name && a.origin == b.origin && a.mixed == b.mixed;
}

/* Whether --force-new-cluster began the lineage with this name. Such names are even, and all others
 * are odd. */
static inline bool history_is_forced(uint64_t name)
{
    return name != 0 && name % 2 == 0;
}

/* The new lineage that `member_id` begins when it is started with --force-new-cluster in the
 * lineage named `parent`. The origin is a hash of only those two numbers, so others can recompute
 * it to check that the new lineage descends from theirs. */
struct history history_forced(uint64_t parent, uint64_t member_id, uint64_t random);

/* The lineage that was last set, or else loaded from the store. Any thread. */
struct history engine_history_name(const struct engine *e);

/* Set the lineage. The store's next commit makes it durable. Member loop. */
void engine_set_history_name(struct engine *e, struct history history);

/* Compute the origin for a lineage that begins with the present state: a hash of the keys, the ids
 * of the leases and the auth revision. It reads every record. Member loop. Errors: ERR_CORRUPT,
 * ERR_IO. */
MUST_CHECK enum err engine_origin(struct engine *e, uint64_t *out, struct err_ctx *ec);

/* Encode and decode the row in BUCKET_PINTLE. Decoding fails with ERR_CORRUPT if the row has the
 * wrong length. */
void history_encode(struct history history, uint8_t out[HISTORY_ROW_BYTES]);
MUST_CHECK enum err history_decode(struct slice row, struct history *out);

#endif
