/* cipher.h - one key of one encryption provider, in kube-apiserver's formats.
 *
 * What        aescbc: IV, then AES-CBC with PKCS#7 padding. aesgcm: nonce, text and tag, bound to
 *             the value's key in the store. secretbox: nonce, then XSalsa20-Poly1305.
 *             The seed of a KMS plugin: a salt, then aesgcm under HKDF-Expand of seed and salt.
 * Callers     keyring.c, kms.c, envelope.c.
 * Thread      one at a time.
 */
#ifndef API_KUBE_STORAGE_CIPHER_H
#define API_KUBE_STORAGE_CIPHER_H

#include "base/text.h"

#define CIPHER_SEEDED_OVERHEAD_BYTES 60u
#define CIPHER_OVERHEAD_BYTES_MAX CIPHER_SEEDED_OVERHEAD_BYTES

enum cipher_kind { CIPHER_AESCBC, CIPHER_AESGCM, CIPHER_SECRETBOX, CIPHER_SEEDED };

struct cipher; /* opaque */

/* NULL when `secret` has a wrong length: 32 bytes, for AES also 16 or 24, for a seed also more. */
struct cipher *cipher_create(enum cipher_kind kind, struct slice secret);
void cipher_destroy(struct cipher **cipher);

/* `out` has room for the text and CIPHER_OVERHEAD_BYTES_MAX. Returns the length. */
size_t cipher_seal(struct cipher *cipher, struct slice store_key, struct slice text, uint8_t *out);
/* `out` has room for `sealed`. False for another key or a damaged value; aescbc notices that only
 * by its padding. */
bool cipher_open(struct cipher *cipher, struct slice store_key, struct slice sealed, uint8_t *out,
                 size_t *len);

#endif
