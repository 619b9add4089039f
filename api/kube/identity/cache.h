/* cache.h - results of checking credentials, for a short time.
 *
 * What        A bounded table from the SHA-256 of a credential to a tree. `{0}` is empty.
 * Callers     the API server's authenticators; the kubelet's port.
 * Thread      the server's loop.
 * Invariants  Only digests are compared, so the time of a lookup tells nothing about a secret.
 */
#ifndef API_KUBE_IDENTITY_CACHE_H
#define API_KUBE_IDENTITY_CACHE_H

#include "api/kube/object/val.h"

#define CREDENTIAL_CACHE_MAX 4096u /* entries; in a full cache a new one evicts another */

struct credential_digest {
    uint8_t bytes[32];
};

struct credential_cache {
    struct dict entries;
    uint32_t victim; /* the index of the entry that is evicted next */
    uint32_t swept;  /* where the next sweep begins */
};

/* SHA-256. */
struct credential_digest credential_digest(struct slice credential);
/* NULL when absent or expired. The tree is valid until the next put or sweep. */
const struct val *credential_cache_get(const struct credential_cache *cache,
                                       struct credential_digest digest, uint64_t now_ms);
/* Keep a copy of `value`. */
void credential_cache_put(struct credential_cache *cache, struct credential_digest digest,
                          const struct val *value, uint64_t expires_ms);
/* Frees some entries that had expired by `then_ms`. If it is called once for each put, the expired
 * entries stay fewer than the valid ones. */
void credential_cache_sweep(struct credential_cache *cache, uint64_t then_ms);
void credential_cache_deinit(struct credential_cache *cache);

#endif
