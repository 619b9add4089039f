/* kms.h - one plugin of the provider `kms`, version 2, and the values that depend on it.
 *
 * What        Objects are encrypted here, with keys that derive from a random seed. The plugin
 *             encrypts only the seed, which each value carries (envelope.h). The seed is replaced
 *             when the plugin reports another key ID. Decrypted seeds are cached.
 * Callers     keyring.c, encryption.c.
 * Thread      the server's loop.
 * Invariants  Tasks that need the same answer of the plugin share one call.
 *             A function that suspends keeps the plugin alive meanwhile.
 */
#ifndef API_KUBE_STORAGE_KMS_H
#define API_KUBE_STORAGE_KMS_H

#include "api/kube/object/val.h"
#include "api/kube/storage/seed_board.h"
#include "api/task/task.h"
#include "base/dict.h"
#include "base/log.h"

#define KMS_SEEDS_MAX 4096u /* decrypted seeds in the cache; beyond that, the oldest is dropped */
/* A loop drops a seed this long after it cached it. It then takes the seed from another loop, for
 * the same time again, or else has the plugin decrypt it. The seed for writes does not expire. */
#define KMS_SEED_MS 86400000u
/* Writes fail once the plugin has not confirmed its key ID for this long. */
#define KMS_WRITES_MS 180000u
#define KMS_POLL_MS 60000u     /* the time between background calls of the plugin's Status */
#define KMS_POLL_BAD_MS 10000u /* the time until the next such call after a failed one */
#define KMS_FRESH_MS 20000u    /* kms_check answers from the last Status for so long */
#define KMS_FRESH_BAD_MS 1000u /* kms_check answers from a failed Status for so long */

struct kms; /* opaque */

/* What the loops of a server share. */
struct kms_shared {
    /* Counts how often any loop has seen a plugin report a new key ID. When it rises, the other
     * loops ask for the plugin's status before they write again. */
    _Atomic uint64_t n_key_changes;
    _Atomic uint64_t newest_key; /* a hash of the plugin and key ID of the latest such change */
    struct seed_board by_source; /* all seeds that are known to be right, by envelope source */
    struct seed_board by_key;    /* seeds for writing, by plugin and key ID */
};

/* What a plugin's client needs from its server. It is borrowed until the last kms_unref. */
struct kms_host {
    struct loop *loop;
    struct task_pool *tasks;
    struct logger *log;
    struct kms_shared *shared;
};

/* `config` is a KMSConfiguration. Nothing is called yet. Returns NULL, or the error. */
const char *kms_create(const struct kms_host *host, struct arena *a, const struct val *config,
                       struct kms **out);
void kms_unref(struct kms **kms);
/* Returns the prefix of the stored values that this plugin protects: "k8s:enc:kms:v2:NAME:". */
struct slice kms_prefix(const struct kms *kms);

/* Call this often. It starts a task that asks for the status when that is due. */
void kms_tend(struct kms *kms);
/* Shutdown: fail the running calls and all later ones. */
void kms_stop(struct kms *kms);
/* Whether the last check has passed. */
bool kms_is_healthy(const struct kms *kms);
/* Whether this loop lacks the seed of `value`, so that kms_open may have to call the plugin. */
bool kms_lacks_key(const struct kms *kms, struct arena *a, struct slice value);

/* These may suspend the task. They return NULL, or the error. */

const char *kms_check(struct kms *kms, struct task *task, struct arena *a);
/* Replace *value by its stored form. */
const char *kms_seal(struct kms *kms, struct task *task, struct arena *a, struct slice store_key,
                     struct slice *value);
/* Has the plugin decrypt the seed of `value`, which starts with kms_prefix, and caches it.
 * `refused`, a table in the arena, remembers failures over a series of calls, so that a plugin that
 * is down costs only one timeout for each seed. */
const char *kms_fetch_key(struct kms *kms, struct task *task, struct arena *a, struct slice value,
                          struct dict *refused);
/* The reverse of kms_seal, for a value with the prefix. Sets *stale if another key ID would write
 * it. Without a task, it fails for a seed that is not in the cache. */
const char *kms_open(struct kms *kms, struct task *task, struct arena *a, struct slice store_key,
                     struct slice *value, bool *stale);

#endif
