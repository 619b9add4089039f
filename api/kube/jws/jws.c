/* jws.c - signed tokens and their keys.
 *
 * An ECDSA signature is r and s at a fixed width in a token, and DER for OpenSSL. OpenSSL's error
 * queue is cleared after each use, because TLS connections on the same thread read it.
 */
#include "api/kube/jws/jws.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/sha.h>

#include "api/kube/object/json.h"
#include "api/tls/pem.h"
#include "base/assert.h"

struct jws_algorithm {
    const char *name;
    const EVP_MD *(*digest)(void);
    const char *group; /* OpenSSL's name of the curve; "" for RSA */
    const char *curve; /* its name in a JWK */
    int number_bytes;
};

static const struct jws_algorithm algorithms[] = {
    {"RS256", EVP_sha256, "", NULL, 0},
    {"ES256", EVP_sha256, "prime256v1", "P-256", 32},
    {"ES384", EVP_sha384, "secp384r1", "P-384", 48},
    {"ES512", EVP_sha512, "secp521r1", "P-521", 66},
};

static const char *encode(struct arena *a, struct slice data)
{
    return str_base64(a, data, BASE64_URL_UNPADDED);
}

static const struct jws_algorithm *algorithm_of(const EVP_PKEY *key)
{
    char group[64] = "";
    if (!EVP_PKEY_is_a(key, "RSA") &&
        EVP_PKEY_get_group_name(key, group, sizeof group, NULL) != 1) {
        return NULL;
    }
    for (size_t i = 0; i < ARRAY_LEN(algorithms); i++) {
        if (str_eq(group, algorithms[i].group)) {
            return &algorithms[i];
        }
    }
    return NULL;
}

static EVP_PKEY *decode_key(const char *label, const uint8_t *der, long length, bool private_only)
{
    if (str_ends(label, "PRIVATE KEY")) {
        return d2i_AutoPrivateKey(NULL, &der, length);
    }
    if (private_only) {
        return NULL;
    }
    if (str_eq(label, "CERTIFICATE")) {
        X509 *certificate = d2i_X509(NULL, &der, length);
        EVP_PKEY *key = certificate != NULL ? X509_get_pubkey(certificate) : NULL;
        X509_free(certificate);
        return key;
    }
    const uint8_t *start = der;
    EVP_PKEY *key = d2i_PUBKEY(NULL, &der, length);
    return key != NULL ? key : d2i_PublicKey(EVP_PKEY_RSA, NULL, &start, length);
}

static const char *key_id(struct arena *a, const EVP_PKEY *key)
{
    uint8_t *der = NULL;
    int length = i2d_PUBKEY(key, &der);
    uint8_t digest[SHA256_DIGEST_LENGTH] = {0};
    SHA256(der, length > 0 ? (size_t)length : 0, digest);
    OPENSSL_free(der);
    return encode(a, slice_of(digest, sizeof digest));
}

enum err jws_keys_add(struct jws_keys *keys, struct arena *a, struct slice pem, bool private_only,
                      struct err_ctx *ec)
{
    size_t n_before = keys->n;
    size_t n_found = 0;
    for (struct tls_pem_block block; tls_pem_next_block(a, &pem, &block);) {
        EVP_PKEY *key = decode_key(block.label, block.der.data, (long)block.der.len, private_only);
        const struct jws_algorithm *algorithm = key != NULL ? algorithm_of(key) : NULL;
        n_found += algorithm != NULL;
        if (algorithm != NULL && keys->n < JWS_KEYS_MAX) {
            keys->keys[keys->n++] = (struct jws_key){key, algorithm, key_id(a, key)};
        } else {
            EVP_PKEY_free(key);
        }
    }
    if (n_found == 0) {
        return err_set(ec, ERR_INVALID, "no unencrypted RSA or ECDSA %skey in PEM form",
                       private_only ? "private " : "");
    }
    return n_before + n_found > JWS_KEYS_MAX
               ? err_set(ec, ERR_LIMIT, "more than %u keys", JWS_KEYS_MAX)
               : OK;
}

void jws_keys_deinit(struct jws_keys *keys)
{
    while (keys->n > 0) {
        EVP_PKEY_free(keys->keys[--keys->n].key);
    }
}

static const char *key_number(struct arena *a, const struct jws_key *key, const char *parameter)
{
    BIGNUM *number = NULL;
    if (EVP_PKEY_get_bn_param(key->key, parameter, &number) != 1) {
        return "";
    }
    int width = key->algorithm->curve != NULL ? key->algorithm->number_bytes : BN_num_bytes(number);
    uint8_t *bytes = xarena_alloc(a, (size_t)width);
    BN_bn2binpad(number, bytes, width);
    BN_free(number);
    return encode(a, slice_of(bytes, (size_t)width));
}

struct val *jws_key_describe(struct arena *a, const struct jws_key *key)
{
    struct val *jwk = val_new_map(a);
    val_set_str(a, jwk, "use", "sig");
    val_set_str(a, jwk, "kty", key->algorithm->curve != NULL ? "EC" : "RSA");
    val_set_str(a, jwk, "kid", key->id);
    val_set_str(a, jwk, "alg", key->algorithm->name);
    if (key->algorithm->curve != NULL) {
        val_set_str(a, jwk, "crv", key->algorithm->curve);
        val_set_str(a, jwk, "x", key_number(a, key, OSSL_PKEY_PARAM_EC_PUB_X));
        val_set_str(a, jwk, "y", key_number(a, key, OSSL_PKEY_PARAM_EC_PUB_Y));
    } else {
        val_set_str(a, jwk, "n", key_number(a, key, OSSL_PKEY_PARAM_RSA_N));
        val_set_str(a, jwk, "e", key_number(a, key, OSSL_PKEY_PARAM_RSA_E));
    }
    return jwk;
}

bool jws_parse(struct arena *a, struct slice token, struct jws *out)
{
    if (token.len == 0 || token.len > JWS_BYTES_MAX) {
        return false;
    }
    struct slice parts[3];
    size_t start = 0;
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        const uint8_t *end =
            i == 2 ? token.data + token.len : memchr(token.data + start, '.', token.len - start);
        if (end == NULL ||
            !str_unbase64(a, slice_of(token.data + start, (size_t)(end - token.data) - start),
                          BASE64_URL_UNPADDED, &parts[i])) {
            return false;
        }
        start = i == 2 ? start : (size_t)(end - token.data) + 1;
    }
    *out = (struct jws){kube_json_parse(a, parts[0], NULL), kube_json_parse(a, parts[1], NULL),
                        slice_of(token.data, start - 1), parts[2]};
    return val_is(out->header, VAL_MAP) && val_is(out->claims, VAL_MAP);
}

/* Returns the length of *der, which the caller frees; 0 for a malformed signature. */
static size_t signature_to_der(struct slice signature, int width, uint8_t **der)
{
    ECDSA_SIG *pair = signature.len == 2 * (size_t)width ? ECDSA_SIG_new() : NULL;
    int length = 0;
    if (pair != NULL && ECDSA_SIG_set0(pair, BN_bin2bn(signature.data, width, NULL),
                                       BN_bin2bn(signature.data + width, width, NULL)) == 1) {
        length = i2d_ECDSA_SIG(pair, der);
    }
    ECDSA_SIG_free(pair);
    return length > 0 ? (size_t)length : 0;
}

static struct slice signature_from_der(struct arena *a, struct slice der, int width)
{
    uint8_t *bytes = xarena_alloc(a, 2 * (size_t)width);
    ECDSA_SIG *pair = d2i_ECDSA_SIG(NULL, &der.data, (long)der.len);
    ASSERT(pair != NULL);
    BN_bn2binpad(ECDSA_SIG_get0_r(pair), bytes, width);
    BN_bn2binpad(ECDSA_SIG_get0_s(pair), bytes + width, width);
    ECDSA_SIG_free(pair);
    return slice_of(bytes, 2 * (size_t)width);
}

static bool signed_by(const struct jws *token, const struct jws_key *key)
{
    struct slice signature = token->signature;
    uint8_t *der = NULL;
    if (key->algorithm->curve != NULL) {
        signature.len = signature_to_der(signature, key->algorithm->number_bytes, &der);
        signature.data = der;
    }
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool valid =
        context != NULL && signature.len > 0 &&
        EVP_DigestVerifyInit(context, NULL, key->algorithm->digest(), NULL, key->key) == 1 &&
        EVP_DigestVerify(context, signature.data, signature.len, token->signed_part.data,
                         token->signed_part.len) == 1;
    EVP_MD_CTX_free(context);
    OPENSSL_free(der);
    ERR_clear_error();
    return valid;
}

bool jws_verify(const struct jws *token, const struct jws_keys *keys)
{
    if (val_has(token->header, "crit")) {
        return false; /* it demands an extension, and none is implemented */
    }
    const char *id = val_str(token->header, "kid");
    for (const struct jws_key *key = keys->keys; key < keys->keys + keys->n; key++) {
        if ((*id == '\0' || str_eq(id, key->id)) &&
            val_str_is(token->header, "alg", key->algorithm->name) && signed_by(token, key)) {
            return true;
        }
    }
    return false;
}

const char *jws_sign(struct arena *a, const struct jws_key *key, const struct val *claims)
{
    const struct jws_algorithm *algorithm = key->algorithm;
    const char *header = str_printf(a, "{\"alg\":\"%s\",\"kid\":\"%s\"}", algorithm->name, key->id);
    const char *text = str_printf(a, "%s.%s", encode(a, slice_str(header)),
                                  encode(a, kube_json_encode(a, claims, NULL)));
    size_t length = (size_t)EVP_PKEY_get_size(key->key);
    uint8_t *bytes = xarena_alloc(a, length);
    EVP_MD_CTX *context = EVP_MD_CTX_new();
    bool done = context != NULL &&
                EVP_DigestSignInit(context, NULL, algorithm->digest(), NULL, key->key) == 1 &&
                EVP_DigestSign(context, bytes, &length, (const uint8_t *)text, strlen(text)) == 1;
    EVP_MD_CTX_free(context);
    ERR_clear_error();
    if (!done) {
        return NULL;
    }
    struct slice signature = slice_of(bytes, length);
    if (algorithm->curve != NULL) {
        signature = signature_from_der(a, signature, algorithm->number_bytes);
    }
    return str_printf(a, "%s.%s", text, encode(a, signature));
}

bool jws_signs_slowly(const struct jws_key *key)
{
    return !str_eq(key->algorithm->name, "ES256");
}
