/* envelope.h - a value that is encrypted for a KMS plugin: kube-apiserver's EncryptedObject.
 *
 * What        A protobuf message with the encrypted object (field 1) and its *source*: the plugin's
 *             key ID (2), the secret as the plugin encrypted it (3), the plugin's annotations (4),
 *             and whether that secret is a seed or an AES key (5).
 * Callers     kms.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_STORAGE_ENVELOPE_H
#define API_KUBE_STORAGE_ENVELOPE_H

#include "api/kube/object/val.h"
#include "api/kube/storage/cipher.h"

/* Upstream's limits. A stored value that exceeds one counts as damaged, and such an answer of the
 * plugin is refused. */
#define ENVELOPE_KEY_ID_BYTES_MAX 1024u
#define ENVELOPE_CIPHERTEXT_BYTES_MAX 1024u
#define ENVELOPE_ANNOTATION_BYTES_MAX 32768u /* all annotations' keys and values together */

struct envelope {
    struct slice data;
    /* Fields 2 to 5, always encoded in the same order, so that equal sources have equal bytes. */
    struct slice source;
    struct slice key_id;
    enum cipher_kind kind; /* CIPHER_SEEDED or CIPHER_AESGCM */
};

/* *out points into `value` and the arena. Returns NULL, or the error. */
const char *envelope_parse(struct arena *a, struct slice value, struct envelope *out);
/* As envelope_parse, but builds the source for a new seed from `reply`, the plugin's
 * EncryptResponse. out->data is empty. */
const char *envelope_of_reply(struct arena *a, const struct val *reply, struct envelope *out);
/* The DecryptRequest for a source, without its uid. */
struct val *envelope_request(struct arena *a, struct slice source);
/* Encrypts `text`, and returns the value to store: `prefix` followed by the envelope. `cipher` is a
 * CIPHER_SEEDED with the secret of `source`. */
struct slice envelope_seal(struct arena *a, struct slice prefix, struct slice source,
                           struct cipher *cipher, struct slice store_key, struct slice text);

#endif
