/* conversions.c - fingerprints in buckets without a lock, and results in a dict under one. */
#include "api/kube/storage/conversions.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "api/kube/schema/resource.h"
#include "api/store/store.h"
#include "base/budget.h"
#include "base/container.h"
#include "base/dict.h"
#include "base/hash.h"
#include "base/mem.h"

#define BUCKET_SIZE 8u
#define RESULT_OVERHEAD 96u /* of the allocator and the dict, in bytes */

/* The low bits of a fingerprint, which is therefore never 0. */
enum finding { CHANGED = 1, UNCHANGED = 2, FINDING_BITS = 3 };

struct result {
    struct conversion_key key;
    bool stale;
    size_t len;
    uint8_t json[];
};

struct memory {
    pthread_mutex_t lock; /* guards `results` and `bytes` */
    struct dict results;
    size_t bytes, bytes_max;
    _Atomic uint64_t fingerprints[CONVERSIONS_FINGERPRINTS];
};

struct conversions {
    struct loop_timer expiry; /* first; set on the loop that adds the first result */
    struct loop *loop;
    struct memory *memory; /* owned by the primary */
    bool is_primary;
};

static uint64_t hash_of(const char *text)
{
    return hash64(text, strlen(text));
}

struct conversion_key conversion_key_of(const struct kube_resource *resource,
                                        const struct store_kv *kv)
{
    /* A definition's revision names it. Its address could be that of an earlier one. */
    const uint64_t target[] = {
        hash_of(resource->api_version), hash_of(resource->kind), resource->definition_hash,
        resource->custom != NULL ? (uint64_t)resource->custom->as_stored_after : 0,
        hash64(kv->key.data, kv->key.len)};
    return (struct conversion_key){kv->mod_revision, hash64(kv->value.data, kv->value.len),
                                   hash64(target, sizeof(target))};
}

static uint64_t fingerprint_of(const struct conversion_key *key, enum finding finding)
{
    return (hash64(key, sizeof(*key)) & ~(uint64_t)FINDING_BITS) | finding;
}

static _Atomic uint64_t *bucket_of(struct memory *memory, uint64_t fingerprint)
{
    size_t n_buckets = CONVERSIONS_FINGERPRINTS / BUCKET_SIZE;
    return &memory->fingerprints[(fingerprint >> 32) % n_buckets * BUCKET_SIZE];
}

/* A fingerprint publishes nothing but itself, so no access needs an order. */
static bool has_fingerprint(struct memory *memory, uint64_t fingerprint)
{
    _Atomic uint64_t *bucket = bucket_of(memory, fingerprint);
    bool found = false;
    for (size_t i = 0; i < BUCKET_SIZE && !found; i++) {
        found = atomic_load_explicit(&bucket[i], memory_order_relaxed) == fingerprint;
    }
    return found;
}

/* The oldest of its bucket goes. A race can lose one, which costs a decoding. */
static void add_fingerprint(struct memory *memory, uint64_t fingerprint)
{
    _Atomic uint64_t *bucket = bucket_of(memory, fingerprint);
    for (size_t i = 0; i < BUCKET_SIZE; i++) {
        uint64_t older = atomic_load_explicit(&bucket[i], memory_order_relaxed);
        atomic_store_explicit(&bucket[i], fingerprint, memory_order_relaxed);
        fingerprint = older;
    }
}

static void on_expiry(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct memory *memory = ((struct conversions *)timer)->memory;
    pthread_mutex_lock(&memory->lock);
    struct dict results = memory->results;
    memory->results = (struct dict){0};
    memory->bytes = 0;
    pthread_mutex_unlock(&memory->lock);
    dict_clear(&results, free);
}

struct conversions *conversions_create(struct loop *loop, const struct conversions *primary)
{
    struct conversions *conversions = xalloc(sizeof(*conversions));
    *conversions = (struct conversions){
        .expiry.fire = on_expiry,
        .loop = loop,
        .memory = primary != NULL ? primary->memory : xcalloc(1, sizeof(struct memory)),
        .is_primary = primary == NULL};
    if (primary == NULL) {
        pthread_mutex_init(&conversions->memory->lock, NULL);
        conversions->memory->bytes_max =
            budget_of(memory_usable(), BUDGET_CACHE, CONVERSIONS_BYTES_MAX);
    }
    return conversions;
}

void conversions_destroy(struct conversions **conversions)
{
    struct memory *memory = (*conversions)->memory;
    loop_timer_clear((*conversions)->loop, &(*conversions)->expiry);
    if ((*conversions)->is_primary) {
        dict_clear(&memory->results, free);
        pthread_mutex_destroy(&memory->lock);
        free(memory);
    }
    free(*conversions);
    *conversions = NULL;
}

bool conversions_is_unchanged(const struct conversions *conversions,
                              const struct conversion_key *key)
{
    return conversions != NULL &&
           has_fingerprint(conversions->memory, fingerprint_of(key, UNCHANGED));
}

void conversions_note_unchanged(struct conversions *conversions, const struct conversion_key *key)
{
    if (conversions != NULL) {
        add_fingerprint(conversions->memory, fingerprint_of(key, UNCHANGED));
    }
}

bool conversions_find(struct conversions *conversions, struct arena *a,
                      const struct conversion_key *key, struct stored *out)
{
    if (conversions == NULL) {
        return false;
    }
    struct memory *memory = conversions->memory;
    pthread_mutex_lock(&memory->lock);
    const struct result *result = dict_get(&memory->results, slice_of(key, sizeof(*key)));
    if (result != NULL) {
        const char *json = str_of_slice(a, slice_of(result->json, result->len));
        *out = (struct stored){slice_of(json, result->len), key->revision, result->stale};
    }
    pthread_mutex_unlock(&memory->lock);
    return result != NULL;
}

void conversions_offer(struct conversions *conversions, const struct conversion_key *key,
                       const struct stored *result)
{
    if (conversions == NULL) {
        return;
    }
    struct memory *memory = conversions->memory;
    uint64_t fingerprint = fingerprint_of(key, CHANGED);
    if (!has_fingerprint(memory, fingerprint)) {
        add_fingerprint(memory, fingerprint);
        return;
    }
    size_t bytes = sizeof(struct result) + result->json.len;
    pthread_mutex_lock(&memory->lock);
    if (memory->bytes + bytes + RESULT_OVERHEAD <= memory->bytes_max &&
        dict_get(&memory->results, slice_of(key, sizeof(*key))) == NULL) {
        struct result *kept = xalloc(bytes);
        *kept = (struct result){*key, result->stale, result->json.len};
        memcpy(kept->json, result->json.data, kept->len);
        dict_put(&memory->results, slice_of(&kept->key, sizeof(*key)), kept);
        memory->bytes += bytes + RESULT_OVERHEAD;
        if (memory->results.n == 1) {
            loop_timer_set(conversions->loop, &conversions->expiry,
                           loop_now_ms(conversions->loop) + CONVERSIONS_LIFE_MS);
        }
    }
    pthread_mutex_unlock(&memory->lock);
}
