/* range_internal.h - a range over any view of the key space, for readers and inside transactions.
 *
 * What        The struct behind engine_range_open, and opening one under a lock already held.
 * Callers     engine/range*.c, reply.c, txn.c.
 * Thread      any.
 */
#ifndef ENGINE_RANGE_INTERNAL_H
#define ENGINE_RANGE_INTERNAL_H

#include "base/rare.h"
#include "base/wire.h"
#include "engine/engine_internal.h"
#include "engine/range_filters.h"

/* replies up to this size are collected at open */
#define RANGE_WHOLE_BYTES THRESHOLD(64u << 10, 512u)
/* read at a time for larger ones, or one record if that is larger */
#define RANGE_CHUNK_BYTES THRESHOLD(64u << 10, 512u)
/* read at a time by a worker, when records are cold */
#define RANGE_FILL_BYTES THRESHOLD(512u << 10, 1024u)
/* a smaller pull is served from a whole chunk */
#define RANGE_DIRECT_BYTES_MIN THRESHOLD(4096u, 128u)
#define RANGE_WALK_BATCH THRESHOLD(64u, 3u) /* versions taken from the index in one call */
#define RANGE_REFS_MAX (16u << 20)   /* keys that a sorted range can order; more: ERR_LIMIT */
#define RANGE_SORT_BYTES_MAX                                                                       \
    (512u << 20) /* bytes of values that a range sorted by value can hold; more: ERR_LIMIT */

/* One key of a sorted range. */
struct range_ref {
    int64_t main;
    uint32_t sub;
    uint32_t kv_bytes;    /* of its record */
    uint32_t reply_bytes; /* of its KeyValue in the reply */
    /* Among equals: in the order of keys, whichever way is sorted, as etcd's sorting has it for up
     * to twelve. */
    uint32_t place;
    int64_t order;  /* what it is sorted by; for VALUE: offset << 32 | length of the value in kv */
    struct buf *kv; /* ref; NULL: the record is read when it is pulled */
};

enum range_mode {
    RANGE_DONE, /* everything there is lies in the chunk */
    RANGE_WALK, /* the rest comes from the index, in key order */
    RANGE_REFS, /* the rest comes from `refs` */
};

struct range_read {
    struct engine *e;
    const Etcdserverpb__RangeRequest *r; /* borrowed */
    struct span span;
    int64_t at;
    uint64_t generation; /* the engine's at open */
    enum range_mode mode;
    uint8_t field; /* the number that each KeyValue has in the reply */
    bool pinned;
    const struct pin *holder; /* `pin`, or that of the reply which the range is part of; may be NULL */
    struct effort *effort;    /* during a call; may be NULL */
    Etcdserverpb__RangeRequest *own_request; /* owned; set by range_keep */
    size_t sort_bytes;                       /* its share of the engine's */
    size_t earlier_sort_bytes;               /* as in range_way */
    bool walking; /* cursor is open */
    bool no_wait; /* see cold.h */
    struct cold passed; /* by the cursor, and not read because they were cold */
    int64_t previous;   /* for struct fetch */
    struct pin pin;
    struct index_cursor cursor;
    struct range_ref *refs; /* owned */
    size_t n_refs, cap_refs;
    size_t ref_at;
    bool holds_kvs; /* `refs` from `ref_at` on may have a `kv` */
    int64_t left;   /* kvs not yet in a chunk */
    uint8_t *chunk; /* encoded kvs fields: `room`, or owned */
    size_t chunk_len;
    size_t chunk_at;
    size_t chunk_cap;
    uint8_t room[];
};

#define RANGE_KVS_FIELD 2u

struct range_way {
    bool pins;        /* compaction may begin before the range is closed */
    bool no_wait;     /* as engine_range_try */
    bool is_lazy;     /* even a small result is only read when it is pulled */
    bool is_fixed;    /* the index may change at `at` before the range is pulled */
    bool is_previous; /* it reads the previous values of a write, and counts as no range */
    uint8_t field;
    struct effort *effort; /* for opening it; may be NULL */
    uint64_t now_ms;
    size_t earlier_sort_bytes; /* that other open ranges of the same request hold */
};

/* Open a range with the engine's lock held for reading; returns with it released. `at` is not
 * compacted; INDEX_LATEST is for the member loop only. */
MUST_CHECK enum err range_open_at(struct engine *e, const Etcdserverpb__RangeRequest *r, int64_t at,
                                  const struct range_way *way, struct range_read **out,
                                  struct range_info *info, struct err_ctx *ec);
/* engine_range_pull with this effort instead of its own. */
size_t range_pull(struct range_read *rr, uint8_t *dst, size_t room, struct effort *effort,
                  enum err *err);
/* Let a range outlive its request. From now on it does not wait, and `holder` keeps its versions.
 * Returns the memory that it holds beyond what range_sort_hold has counted. */
size_t range_keep(struct range_read *rr, const struct pin *holder);

/* A single kvs field on the wire. */
static inline size_t range_field_bytes(size_t kv_bytes)
{
    return 1 + wire_varint_size(kv_bytes) + kv_bytes;
}

/* The free part of a caller's buffer. */
struct range_room {
    uint8_t *at;
    size_t len;
};

/* Read the next kvs into `room`, and into the chunk what does not fit there. */
MUST_CHECK enum err range_next_kvs(struct range_read *rr, struct range_room *room, size_t target,
                                   struct err_ctx *ec);
void range_drop_pin(struct range_read *rr);
void range_close_cursor(struct range_read *rr);

/* One hold of the lock in a walk with keys_only. It begins as zero. */
struct key_step {
    size_t n_looks;
    bool has_ended; /* the range has no more keys */
    struct key_version version;
    struct kv_view kv; /* its key is the cursor's */
};
struct kv_view range_key_view(struct slice key, const struct key_version *v);
/* Move the cursor to the next key that passes the filters. false: the step is over. */
bool range_keys_next(struct range_read *rr, struct key_step *s);
/* Make one step's keys the chunk. ERR_NOT_FOUND: there are fewer than were counted. */
MUST_CHECK enum err range_keys_encode(struct range_read *rr);

/* Add at most RANGE_WALK_BATCH keys to `refs`. Errors: as range_sort_hold. */
MUST_CHECK enum err range_sort_add(struct range_read *rr, const struct key_version *versions,
                                   size_t n, struct err_ctx *ec);
/* The same for one key of a range with keys_only. It keeps a copy of the key if memory allows. */
MUST_CHECK enum err range_sort_add_key(struct range_read *rr, const struct key_step *s,
                                       struct err_ctx *ec);
/* Without the lock: enlarge `refs` for the next step's keys, so that no copy of a long list is made in one go. */
void range_sort_reserve(struct range_read *rr);
/* Count memory that a sorted range is about to hold. Errors: ERR_LIMIT, its request alone exceeds
 * the budget; ERR_NO_MEM, other requests hold the rest, so a retry may succeed. */
MUST_CHECK enum err range_sort_hold(struct range_read *rr, size_t bytes, struct err_ctx *ec);
/* Order `refs`, cut them to the limit, and count what is left. ERR_BUSY: the effort has given up. */
MUST_CHECK enum err range_sort(struct range_read *rr, struct range_info *info);

/* Append a KeyValue to the chunk, and count it as read. */
void range_encode_key(struct range_read *rr, const struct kv_view *kv);
/* Make these records the chunk, and count them as read. */
void range_encode(struct range_read *rr, const struct slice *kvs, size_t n);
/* The same, but the first fields go straight to `room` while they fit. That saves a copy. */
void range_encode_into(struct range_read *rr, struct range_room *room, const struct slice *kvs,
                       size_t n);

#endif
