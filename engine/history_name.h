/* history_name.h - the name of the history that a store belongs to.
 *
 * What        A founding, a restore and a forced start each begin a history. The store keeps its
 *             name in a row of our own bucket. The row is not replicated state:
 *             raft/member/history.h decides it.
 * Callers     raft/member sets it; backups and the healing of stores read it.
 * Thread      see each function.
 */
#ifndef ENGINE_HISTORY_NAME_H
#define ENGINE_HISTORY_NAME_H

#include "engine/engine.h"

/* A snapshot file names its history in this row of bucket meta, as a big-endian number. The row
 * informs tools only, because etcd and older releases keep it through a restore. */
#define ROW_SNAPSHOT_HISTORY "pintleHistory"

#define HISTORY_ORIGIN_UNKNOWN 0u /* the history was named after its beginning */
#define HISTORY_ORIGIN_EMPTY 1u
#define HISTORY_ROW_BYTES 24u

struct history {
    uint64_t name;   /* 0: none */
    uint64_t origin; /* a hash of the state that it began with, or one of the two above */
    bool mixed;      /* a program without names has taken part, so members may lack the name */
};

static inline bool history_eq(struct history a, struct history b)
{
    return a.name == b.name && a.origin == b.origin && a.mixed == b.mixed;
}

/* Whether --force-new-cluster began the history. All other names are odd. */
static inline bool history_is_forced(uint64_t name)
{
    return name != 0 && name % 2 == 0;
}

/* The history that `member_id` begins when it is forced out of the history `parent`. Its origin
 * depends only on those two, so it proves the descent. */
struct history history_forced(uint64_t parent, uint64_t member_id, uint64_t random);

/* What the store was told last. Any thread. */
struct history engine_history_name(const struct engine *e);

/* The next commit stores it. Member loop. */
void engine_set_history_name(struct engine *e, struct history history);

/* The origin of a history that begins with the present state: keys, leases and the revision of the
 * users. It reads every record. Member loop. Errors: ERR_CORRUPT, ERR_IO. */
MUST_CHECK enum err engine_origin(struct engine *e, uint64_t *out, struct err_ctx *ec);

/* The store's row. Decoding fails with ERR_CORRUPT. */
void history_encode(struct history history, uint8_t out[HISTORY_ROW_BYTES]);
MUST_CHECK enum err history_decode(struct slice row, struct history *out);

#endif
