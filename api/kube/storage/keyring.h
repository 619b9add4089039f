/* keyring.h - the keys of one EncryptionConfiguration, and what they do to stored values.
 *
 * What        A resource has the providers of the first name that matches it. The first key of the
 *             first provider writes, and all of them read. A value is
 *             "k8s:enc:PROVIDER:v1:KEYNAME:" and then the format of cipher.h, or as in kms.h.
 * Callers     api/kube/storage.
 * Thread      the server's loop.
 * Invariants  A value that no key opens is an error. No message shows a secret.
 */
#ifndef API_KUBE_STORAGE_KEYRING_H
#define API_KUBE_STORAGE_KEYRING_H

#include "api/kube/schema/resource.h"
#include "api/kube/storage/kms.h"

/* The most pairs of a resource name and a key in one configuration. More give ERR_INVALID. */
#define KEYRING_ROWS_MAX 4096u
#define KEYRING_PLUGINS_MAX 64u /* more KMS plugins in one configuration give ERR_INVALID */

struct keyring; /* opaque */

/* `text` is the content of the file. Errors: ERR_INVALID. */
MUST_CHECK enum err keyring_create(struct slice text, const struct kms_host *host,
                                   struct keyring **out, struct err_ctx *ec);
/* Returns NULL, or a text about a resource name in the configuration `text` that no resource can
 * have. Such a file works all the same, but leaves the resource that was meant unencrypted. Other
 * errors are left to keyring_create. */
const char *keyring_unknown_name(struct arena *a, struct slice text);
void keyring_destroy(struct keyring **keyring);
/* Makes the keyring also decrypt what `older` has encrypted. `older` is borrowed, and must have no
 * KMS plugins. */
void keyring_fall_back(struct keyring *keyring, const struct keyring *older);

/* Makes the keyring also read whatever the keyring *reader reads, plain text included. It takes
 * ownership of *reader, and tries it after the readers that were added earlier. */
void keyring_add_reader(struct keyring *keyring, struct keyring **reader);

/* The following functions accept a NULL `keyring`, which encrypts nothing. */

/* Returns the KMS plugin number `index` of the keyring and its added readers, or NULL past the last
 * one. */
struct kms *keyring_plugin(const struct keyring *keyring, size_t index);
/* The plugin that keyring_open uses for `value`, or NULL. */
struct kms *keyring_plugin_for(const struct keyring *keyring, const struct kube_resource *resource,
                               struct slice value);

/* These two may wait for a KMS plugin. Meanwhile the keyring may be destroyed. */

/* Replace *value by what to store under `store_key`. Returns NULL, or why that is not possible. */
const char *keyring_seal(const struct keyring *keyring, struct task *task, struct arena *a,
                         const struct kube_resource *resource, struct slice store_key,
                         struct slice *value);
/* Replace a stored *value by its plain text. Sets *stale when another key would write it.
 * Returns NULL, or why it cannot be read. `task` may be NULL. */
const char *keyring_open(const struct keyring *keyring, struct task *task, struct arena *a,
                         const struct kube_resource *resource, struct slice store_key,
                         struct slice *value, bool *stale);
bool keyring_is_encrypted(struct slice value);

#endif
