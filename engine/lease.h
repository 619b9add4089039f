/* lease.h - leases and the keys that hang on them.
 *
 * What        A pure table: grants and revocations come from the log and are the same on every
 *             member; expiry is local knowledge of the leader, computed from times handed in.
 * Callers     engine (apply, restore) and, through engine.h, the member loop.
 * Thread      member loop only.
 * Invariants  A key is attached to at most one lease. Without promotion nothing ever expires.
 */
#ifndef ENGINE_LEASE_H
#define ENGINE_LEASE_H

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"
#include "base/slice.h"
#include "engine/effort.h"

#define LEASE_TTL_MAX_S 9000000000ll /* over: ERR_LEASE_TTL */
/* The highest minimum TTL of any member: one and a half times the longest election timeout. */
#define LEASE_MINIMUM_MAX_S 75

struct lease_table; /* opaque */

struct lease_info {
    int64_t id;
    int64_t ttl_s; /* granted, effective */
    /* cut towards zero; granted TTL while not promoted; may be <= 0 when expired and not yet
     * revoked */
    int64_t remaining_s;
    /* remaining time from the last checkpoint; 0: none. Not 0 at a renewal: propose a checkpoint of
     * 0 */
    int64_t checkpoint_s;
    size_t n_keys;
    size_t key_bytes; /* the sum of their lengths */
};

struct lease_table *lease_table_create(int64_t min_ttl_s);
void lease_table_destroy(struct lease_table **t);

/* ERR_LEASE_TTL, ERR_LEASE_EXISTS, ERR_LEASE_NOT_FOUND for id 0 (all before any change).
 * *effective_s is the TTL raised to the minimum. When promoted, the lease expires at now_ms
 * + TTL. */
MUST_CHECK enum err lease_grant(struct lease_table *t, int64_t id, int64_t ttl_s, uint64_t now_ms,
                                int64_t *effective_s);
/* From the store at start; `remaining_s` 0 means the whole TTL, which is raised to the minimum here
 * too. The id is new and not 0. */
void lease_restore(struct lease_table *t, int64_t id, int64_t ttl_s, int64_t remaining_s);
/* Removes the lease and detaches its keys (delete them first). ERR_LEASE_NOT_FOUND. */
MUST_CHECK enum err lease_revoke(struct lease_table *t, int64_t id);
bool lease_exists(const struct lease_table *t, int64_t id);

/* Attach `key` (copied) to `id`, off any other lease; id 0 only detaches. The lease exists. */
void lease_attach(struct lease_table *t, struct slice key, int64_t id);
int64_t lease_of_key(const struct lease_table *t, struct slice key); /* 0: none */

/* Those that take an effort may pause. Meanwhile leases may be renewed, promoted and demoted, but no
 * lease or key may come or go. */

/* Keys of a lease in byte order; none when there is no such lease. `each` may detach the keys that
 * it was given, which ends their slices' lives. `effort` is a job's, or NULL. */
void lease_each_key(const struct lease_table *t, int64_t id, struct effort *effort,
                    void (*each)(void *arg, struct slice key), void *arg);
/* The same without the cost of sorting: the key that was attached last comes first. `each` changes
 * nothing in the table. */
void lease_each_key_unsorted(const struct lease_table *t, int64_t id, struct effort *effort,
                             void (*each)(void *arg, struct slice key), void *arg);

/* Up to n_max of the lease's keys, newest first; returns how many. They last until the table changes. */
size_t lease_newest_keys(const struct lease_table *t, int64_t id, struct slice *keys, size_t n_max);

/* A test that all keys of a lease must pass. With the same name, kind and generation, it gives
 * the same answer for the same key, or one error for all keys. */
struct lease_test {
    const char *name;
    int kind;
    uint64_t generation;
    enum err (*run)(void *arg, struct slice key);
    void *arg;
};
/* OK, the error of some key, or ERR_BUSY if `effort` gives up. A large lease remembers which tests
 * it has passed, and repeats them only for the keys that were attached since. */
MUST_CHECK enum err lease_test_keys(struct lease_table *t, int64_t id,
                                    const struct lease_test *test, struct effort *effort);

/* This member leads from now on: every lease expires at now + its remaining or whole TTL +
 * extend_ms; with >= 1000 leases, spread so that at most 750 fall into one second. */
void lease_promote(struct lease_table *t, uint64_t now_ms, uint64_t extend_ms);
void lease_demote(struct lease_table *t);

/* Keepalive: ERR_NOT_LEADER when not promoted; ERR_LEASE_NOT_FOUND, also when it is stuck;
 * ERR_TIMEOUT when it has expired and its revocation is under way (the caller waits for that).
 * *ttl_s: granted TTL. The checkpoint stays, because only a log entry changes it. */
MUST_CHECK enum err lease_renew(struct lease_table *t, int64_t id, uint64_t now_ms, int64_t *ttl_s);
/* ERR_LEASE_NOT_FOUND. */
MUST_CHECK enum err lease_lookup(const struct lease_table *t, int64_t id, uint64_t now_ms,
                                 struct lease_info *out);
/* Ascending remaining time when promoted, else by id. `each` changes nothing in the table.
 * `effort` is a job's, or NULL. */
void lease_each(const struct lease_table *t, struct effort *effort,
                void (*each)(void *arg, int64_t id), void *arg);
size_t lease_count(const struct lease_table *t);
/* A hash of the leases' ids and TTLs (digest.h). It depends neither on checkpoints nor on the
 * table's minimum TTL, because all TTLs up to LEASE_MINIMUM_MAX_S count alike. */
uint64_t lease_sum(const struct lease_table *t);

/* Up to n_max expired leases, each reported once per `retry_ms` until revoked. Those that have
 * waited longest for their report come first: by deadline, or by when the report is due again;
 * equal times by id. The call also re-sorts each renewed lease whose former deadline has passed. */
size_t lease_expired(struct lease_table *t, uint64_t now_ms, uint64_t retry_ms, int64_t *ids,
                     size_t n_max);

/* Mark an expired lease as one that cannot be revoked yet, or remove that mark. Like a deadline,
 * the mark is the leader's own knowledge, and ends with a demotion. The lease exists. */
void lease_set_stuck(struct lease_table *t, int64_t id, bool is_stuck);
bool lease_is_stuck(const struct lease_table *t, int64_t id);
/* How many leases are stuck. *example is the id of one of them, or 0. */
size_t lease_count_stuck(const struct lease_table *t, int64_t *example);

/* Whether a checkpoint entry also goes into the store, which depends on the cluster's version. */
struct engine;
bool lease_checkpoints_are_stored(const struct engine *e);

/* Set the remaining time from a checkpoint entry (0 clears it). It counts from the next promotion
 * on: a deadline that runs is not moved. An unknown id is ignored: the lease was revoked
 * meanwhile. */
void lease_checkpoint(struct lease_table *t, int64_t id, int64_t remaining_s, uint64_t now_ms);

#endif
