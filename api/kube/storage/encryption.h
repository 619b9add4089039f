/* encryption.h - the file of --encryption-provider-config.
 *
 * What        Holds the keyring of the file, and follows changes of the file on request.
 * Callers     api/kube/serve opens it; api/kube/storage uses it.
 * Thread      Each loop of a server has its own, with its own ciphers and connections to plugins.
 *             Only the primary reads and replaces keys. Before it uses new ones it publishes their
 *             texts, and the others look for those before each use.
 * Invariants  A changed file that is not valid is logged once, and the keys stay as they were.
 *             They also stay until the KMS plugins of a changed file are healthy.
 */
#ifndef API_KUBE_STORAGE_ENCRYPTION_H
#define API_KUBE_STORAGE_ENCRYPTION_H

#include "api/task/task.h"
#include "base/arena.h"
#include "base/err.h"
#include "base/log.h"
#include "base/slice.h"

#define ENCRYPTION_RELOAD_MS 5000u /* the file is read again after this time */

struct kube_encryption; /* opaque */
struct keyring;
struct kube_resource;
struct store_kv;

/* The texts of several EncryptionConfigurations, which are in use together while the servers go
 * from one to another. */
struct kube_encryption_texts {
    const char *writer;
    /* The configuration that is to write next. Its keys only decrypt so far. It may be NULL. */
    const char *offered;
    /* Earlier configurations, whose keys only decrypt. The list may be NULL. */
    const char *const *former;
};

struct kube_encryption_config {
    /* If set, these configurations are used in place of `file`. */
    const struct kube_encryption_texts *texts;
    const char *file; /* may be NULL; borrowed until close */
    bool reloads;     /* --encryption-provider-config-automatic-reload */
    /* A further configuration file, whose keys only decrypt. It may be NULL. */
    const char *older_file;
    struct kube_encryption *primary; /* the first loop's; NULL if this is the first loop */
    unsigned n_loops;                /* the number of the server's loops; 0 stands for 1 */
    /* May be NULL. Told of each text of `file` that takes effect, and of each that is refused. */
    void (*on_load)(void *arg, struct slice text, bool is_first, bool is_taken);
    void *on_load_arg;
};

/* *out is NULL without a file. Errors name the file and the error in it. */
MUST_CHECK enum err kube_encryption_open(const struct kube_encryption_config *config,
                                         struct loop *loop, struct task_pool *tasks,
                                         struct logger *log, struct kube_encryption **out,
                                         struct err_ctx *ec);
/* Replaces the configurations. Call it only on the primary loop, and only if that was opened with
 * `texts`. The keys change once their KMS plugins are healthy. */
MUST_CHECK enum err kube_encryption_replace(struct kube_encryption *encryption,
                                            const struct kube_encryption_texts *texts,
                                            struct err_ctx *ec);
/* Whether the last texts are in effect, and the plugins of the offered one are healthy. */
bool kube_encryption_is_current(const struct kube_encryption *encryption);
/* Returns NULL, or why `text` is not valid or one of its plugins does not work. It may suspend. */
const char *kube_encryption_try(struct loop *loop, struct task_pool *tasks, struct task *task,
                                struct arena *a, struct logger *log, const char *text);
/* Starts the background task that looks after KMS plugins, if the configuration may have any. The
 * task returns after task_pool_stop. Accepts NULL. */
void kube_encryption_start(struct kube_encryption *encryption);
void kube_encryption_close(struct kube_encryption **encryption);
/* Returns the present keys, which are valid only until the task suspends. Returns NULL if
 * `encryption` is NULL. */
const struct keyring *kube_encryption_keyring(struct kube_encryption *encryption);
/* Lists reuse the values that recent lists have decrypted with the same keys. This takes a hold on
 * that cache, which keeps the values in memory until kube_encryption_release. It returns false,
 * without a hold, if `value`, the first of a page, is not encrypted or the cache is unavailable.
 * Accepts NULL. */
bool kube_encryption_hold(struct kube_encryption *encryption, struct slice value);
void kube_encryption_release(struct kube_encryption *encryption);
/* Decrypts kv->value as keyring_open does, but through the cache. The caller must have a hold, and
 * the result is valid until it releases that. */
const char *kube_encryption_open_held(struct kube_encryption *encryption, struct task *task,
                                      struct arena *a, const struct kube_resource *resource,
                                      struct store_kv *kv, bool *stale);
/* Returns a counter that rises with each change of the keys. Accepts NULL. */
uint64_t kube_encryption_generation(struct kube_encryption *encryption);
/* Whether the file names a KMS plugin, or may do so after a reload. Accepts NULL. */
bool kube_encryption_may_use_kms(const struct kube_encryption *encryption);
/* Returns NULL, or why a KMS plugin is not healthy. It may suspend the task. */
const char *kube_encryption_check(struct kube_encryption *encryption, struct task *task,
                                  struct arena *a);

#endif
