/* cipher.c - AES from OpenSSL, whose contexts keep the key schedule, and secretbox from libsodium. */
#include "api/kube/storage/cipher.h"

#include <limits.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/rand.h>
#include <sodium.h>
#include <stdlib.h>

#include "base/mem.h"

#define TAG_BYTES 16 /* also the size of an AES block, of which aescbc has one at least */
#define SALT_BYTES 32u

/* The random bytes in front of a value. */
static const size_t nonce_bytes[] = {[CIPHER_AESCBC] = 16,
                                     [CIPHER_AESGCM] = 12,
                                     [CIPHER_SECRETBOX] = crypto_secretbox_NONCEBYTES,
                                     [CIPHER_SEEDED] = SALT_BYTES + 12};

struct cipher {
    enum cipher_kind kind;
    EVP_CIPHER_CTX *sealer, *opener; /* owned; AES only */
    uint8_t box_key[crypto_secretbox_KEYBYTES];
    crypto_auth_hmacsha256_state seed; /* HMAC with the seed as its key, before any input */
};

static EVP_CIPHER_CTX *aes_context(enum cipher_kind kind, struct slice secret, bool seals)
{
    bool gcm = kind != CIPHER_AESCBC;
    const EVP_CIPHER *aes = secret.len == 16   ? (gcm ? EVP_aes_128_gcm() : EVP_aes_128_cbc())
                            : secret.len == 24 ? (gcm ? EVP_aes_192_gcm() : EVP_aes_192_cbc())
                                               : (gcm ? EVP_aes_256_gcm() : EVP_aes_256_cbc());
    EVP_CIPHER_CTX *context = EVP_CIPHER_CTX_new();
    ASSERT(context != NULL);
    ASSERT(EVP_CipherInit_ex(context, aes, NULL, secret.data, NULL, seals) == 1);
    return context;
}

struct cipher *cipher_create(enum cipher_kind kind, struct slice secret)
{
    bool is_aes = kind == CIPHER_AESCBC || kind == CIPHER_AESGCM;
    if (secret.len != 32 && !(is_aes && (secret.len == 16 || secret.len == 24)) &&
        !(kind == CIPHER_SEEDED && secret.len > 32)) {
        return NULL;
    }
    struct cipher *cipher = xcalloc(1, sizeof(*cipher));
    cipher->kind = kind;
    ASSERT(is_aes || sodium_init() >= 0);
    if (kind == CIPHER_SEEDED) {
        crypto_auth_hmacsha256_init(&cipher->seed, secret.data, secret.len);
    }
    if (kind == CIPHER_SECRETBOX) {
        memcpy(cipher->box_key, secret.data, secret.len);
    } else {
        cipher->sealer = aes_context(kind, secret, true);
        cipher->opener = aes_context(kind, secret, false);
    }
    return cipher;
}

void cipher_destroy(struct cipher **cipher)
{
    if (*cipher != NULL) {
        EVP_CIPHER_CTX_free((*cipher)->sealer);
        EVP_CIPHER_CTX_free((*cipher)->opener);
        OPENSSL_cleanse(*cipher, sizeof(**cipher));
        free(*cipher);
        *cipher = NULL;
    }
}

static bool start_aes(const struct cipher *cipher, EVP_CIPHER_CTX *context, const uint8_t *nonce)
{
    if (cipher->kind != CIPHER_SEEDED) {
        return EVP_CipherInit_ex(context, NULL, NULL, NULL, nonce, -1) == 1;
    }
    uint8_t key[crypto_auth_hmacsha256_BYTES]; /* the first block of HKDF-Expand, RFC 5869 */
    crypto_auth_hmacsha256_state hmac = cipher->seed;
    crypto_auth_hmacsha256_update(&hmac, nonce, SALT_BYTES);
    crypto_auth_hmacsha256_update(&hmac, (const uint8_t[]){1}, 1);
    crypto_auth_hmacsha256_final(&hmac, key);
    bool started = EVP_CipherInit_ex(context, NULL, NULL, key, nonce + SALT_BYTES, -1) == 1;
    OPENSSL_cleanse(key, sizeof(key));
    return started;
}

/* Run all of `in` but what the final step holds back. */
static bool run_aes(EVP_CIPHER_CTX *context, const struct slice *bound, struct slice in,
                    uint8_t *out, int *len)
{
    return in.len < INT_MAX - TAG_BYTES &&
           (bound == NULL ||
            EVP_CipherUpdate(context, NULL, len, bound->data, (int)bound->len) == 1) &&
           EVP_CipherUpdate(context, out, len, in.data, (int)in.len) == 1;
}

size_t cipher_seal(struct cipher *cipher, struct slice store_key, struct slice text, uint8_t *out)
{
    size_t head = nonce_bytes[cipher->kind];
    ASSERT(RAND_bytes(out, (int)head) == 1);
    if (cipher->kind == CIPHER_SECRETBOX) {
        ASSERT(crypto_secretbox_easy(out + head, text.data, text.len, out, cipher->box_key) == 0);
        return head + crypto_secretbox_MACBYTES + text.len;
    }
    bool gcm = cipher->kind != CIPHER_AESCBC;
    int len = 0;
    int rest = 0;
    ASSERT(start_aes(cipher, cipher->sealer, out));
    ASSERT(run_aes(cipher->sealer, gcm ? &store_key : NULL, text, out + head, &len));
    ASSERT(EVP_CipherFinal_ex(cipher->sealer, out + head + len, &rest) == 1);
    size_t end = head + (size_t)len + (size_t)rest;
    if (gcm) {
        ASSERT(EVP_CIPHER_CTX_ctrl(cipher->sealer, EVP_CTRL_GCM_GET_TAG, TAG_BYTES, out + end) ==
               1);
    }
    return end + (gcm ? TAG_BYTES : 0);
}

bool cipher_open(struct cipher *cipher, struct slice store_key, struct slice sealed, uint8_t *out,
                 size_t *len)
{
    size_t head = nonce_bytes[cipher->kind];
    if (sealed.len < head + TAG_BYTES) {
        return false;
    }
    struct slice body = slice_of(sealed.data + head, sealed.len - head);
    if (cipher->kind == CIPHER_SECRETBOX) {
        *len = body.len - crypto_secretbox_MACBYTES;
        return crypto_secretbox_open_easy(out, body.data, body.len, sealed.data, cipher->box_key) ==
               0;
    }
    bool gcm = cipher->kind != CIPHER_AESCBC;
    uint8_t tag[TAG_BYTES];
    memcpy(tag, body.data + body.len - TAG_BYTES, TAG_BYTES);
    body.len -= gcm ? TAG_BYTES : 0;
    int n = 0;
    int rest = 0;
    bool opened =
        start_aes(cipher, cipher->opener, sealed.data) &&
        run_aes(cipher->opener, gcm ? &store_key : NULL, body, out, &n) &&
        (!gcm || EVP_CIPHER_CTX_ctrl(cipher->opener, EVP_CTRL_GCM_SET_TAG, TAG_BYTES, tag) == 1) &&
        EVP_CipherFinal_ex(cipher->opener, out + n, &rest) == 1;
    if (!opened) {
        ERR_clear_error(); /* TLS connections on this thread read the same queue */
    }
    *len = (size_t)n + (size_t)rest;
    return opened;
}
