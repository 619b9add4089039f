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

/* Returns NULL when `secret` has a wrong length. Every kind takes 32 bytes. AES also takes 16 or
 * 24, and a seed may be longer than 32. */
struct cipher *cipher_create(enum cipher_kind kind, struct slice secret);
void cipher_destroy(struct cipher **cipher);

/* Encrypts `text` into `out`, which needs room for the text plus CIPHER_OVERHEAD_BYTES_MAX. Returns
 * the encrypted length. */
size_t cipher_seal(struct cipher *cipher, struct slice store_key, struct slice text, uint8_t *out);
/* Decrypts `sealed` into `out`, which needs as many bytes as `sealed` has. Returns false for a
 * wrong key or a damaged value. aescbc can notice those only by invalid padding. */
bool cipher_open(struct cipher *cipher, struct slice store_key, struct slice sealed, uint8_t *out,
                 size_t *len);

#endif
