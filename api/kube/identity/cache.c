/* cache.c - results of checking credentials, for a short time. */
#include "api/kube/identity/cache.h"

#include <openssl/sha.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"

#define SWEEP_KEPT_MAX 4u /* a sweep ends when it has met so many entries that stay */

struct entry {
    struct credential_digest digest;
    uint64_t expires_ms;
    struct val *value; /* owned */
};

static struct slice key_of(const struct credential_digest *digest)
{
    return slice_of(digest->bytes, sizeof digest->bytes);
}

static void entry_free(void *value)
{
    struct entry *entry = value;
    if (entry != NULL) {
        free(entry->value);
        free(entry);
    }
}

struct credential_digest credential_digest(struct slice credential)
{
    struct credential_digest digest;
    const uint8_t *written = SHA256(credential.data, credential.len, digest.bytes);
    ASSERT(written != NULL);
    return digest;
}

const struct val *credential_cache_get(const struct credential_cache *cache,
                                       struct credential_digest digest, uint64_t now_ms)
{
    const struct entry *entry = dict_get(&cache->entries, key_of(&digest));
    return entry != NULL && now_ms < entry->expires_ms ? entry->value : NULL;
}

void credential_cache_put(struct credential_cache *cache, struct credential_digest digest,
                          const struct val *value, uint64_t expires_ms)
{
    struct entry *entry = xalloc(sizeof *entry);
    *entry = (struct entry){digest, expires_ms, val_freeze(value)};
    entry_free(dict_put(&cache->entries, key_of(&entry->digest), entry));
    if (cache->entries.n > CREDENTIAL_CACHE_MAX) {
        entry_free(dict_remove(&cache->entries, cache->entries.entries[cache->victim].key));
        cache->victim = (cache->victim + 1) % CREDENTIAL_CACHE_MAX;
    }
}

void credential_cache_sweep(struct credential_cache *cache, uint64_t then_ms)
{
    for (unsigned n_kept = 0; n_kept < SWEEP_KEPT_MAX && cache->entries.n > 0;) {
        cache->swept %= cache->entries.n;
        const struct entry *entry = cache->entries.entries[cache->swept].value;
        if (then_ms < entry->expires_ms) {
            cache->swept++;
            n_kept++;
        } else {
            entry_free(dict_remove(&cache->entries, key_of(&entry->digest)));
        }
    }
}

void credential_cache_deinit(struct credential_cache *cache)
{
    dict_clear(&cache->entries, entry_free);
}
