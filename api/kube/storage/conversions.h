/* conversions.h - a cache of the results of converting stored values when they are read.
 *
 * What        A value is decoded when it is protobuf, has another version, is older than its
 *             definition, or lacks a default. If that changed nothing, a fingerprint spares later
 *             reads the work. Otherwise the result is kept, from its second read on.
 * Callers     value.c.
 * Thread      each loop has a handle, and all handles share one memory.
 * Invariants  A key names all that a result depends on, so nothing is invalidated.
 */
#ifndef API_KUBE_STORAGE_CONVERSIONS_H
#define API_KUBE_STORAGE_CONVERSIONS_H

#include "api/kube/storage/storage.h"

/* The size of the table that remembers which values a conversion left unchanged. A fingerprint has
 * 8 bytes, and a new one may displace another. */
#define CONVERSIONS_FINGERPRINTS (1u << 18)
/* The most memory for converted values. Further ones are not cached. */
#define CONVERSIONS_BYTES_MAX ((size_t)128 << 20)
/* All converted values are freed together, this long after the first one was cached. */
#define CONVERSIONS_LIFE_MS 300000u

struct store_kv;

struct conversion_key {
    int64_t revision;
    /* Hashes of the stored value, and of its key and the version that it is converted to. */
    uint64_t source, target;
};

/* Returns the cache key for reading `kv` as `resource`. The value of `kv` must be decrypted
 * already. */
struct conversion_key conversion_key_of(const struct kube_resource *resource,
                                        const struct store_kv *kv);

/* Creates one loop's handle. `primary` is the first loop's handle, which must be destroyed last, or
 * NULL on that loop. */
struct conversions *conversions_create(struct loop *loop, const struct conversions *primary);
void conversions_destroy(struct conversions **conversions);

/* The following functions accept a NULL `conversions`, which caches nothing. */

bool conversions_is_unchanged(const struct conversions *conversions,
                              const struct conversion_key *key);
void conversions_note_unchanged(struct conversions *conversions, const struct conversion_key *key);
/* Copies the cached result for `key` into `a`. Returns false if there is none. */
bool conversions_find(struct conversions *conversions, struct arena *a,
                      const struct conversion_key *key, struct stored *out);
void conversions_offer(struct conversions *conversions, const struct conversion_key *key,
                       const struct stored *result);

#endif
