/* jws.c - signed tokens and their keys.
 *
 * OpenSSL's error queue is cleared after each use, because the thread's TLS connections read it.
 */
#include "api/kube/jws/jws.h"

#include <openssl/core_names.h>
#include <openssl/ec.h>
#include <openssl/err.h>
#include <openssl/param_build.h>
#include <openssl/rsa.h>
#include <openssl/sha.h>

#include "api/kube/object/json.h"
#include "api/tls/jwa.h"
#include "api/tls/pem.h"

#define RSA_BITS_MIN 1024 /* as Go */

static const char *encode(struct arena *a, struct slice data)
{
    return str_base64(a, data, BASE64_URL_UNPADDED);
}

/* Kubernetes accepts neither HS nor EdDSA. */
static bool is_accepted(const struct jwa *row)
{
    return row != NULL && (row->family == JWA_RS || row->family == JWA_PS || row->family == JWA_ES);
}

/* A key's own algorithm is the first that fits it. */
static const struct jwa *algorithm_of(const EVP_PKEY *key)
{
    for (const struct jwa *row = jwa_all; row->name != NULL; row++) {
        if (is_accepted(row) && jwa_fits(row, key)) {
            return row;
        }
    }
    return NULL;
}

bool jws_knows_algorithm(const char *name)
{
    return is_accepted(jwa_named(name));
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
        const struct jwa *algorithm = key != NULL ? algorithm_of(key) : NULL;
        n_found += algorithm != NULL;
        if (algorithm != NULL && keys->n < JWS_KEYS_MAX) {
            keys->keys[keys->n++] = (struct jws_key){key, algorithm, .id = key_id(a, key)};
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

enum err jws_keys_add_der(struct jws_keys *keys, struct slice der, const char *id)
{
    EVP_PKEY *key = d2i_PUBKEY(NULL, &der.data, (long)der.len);
    const struct jwa *algorithm = key != NULL ? algorithm_of(key) : NULL;
    ERR_clear_error();
    if (algorithm != NULL && keys->n < JWS_KEYS_MAX) {
        keys->keys[keys->n++] = (struct jws_key){key, algorithm, .id = id};
        return OK;
    }
    enum err e = key == NULL ? ERR_INVALID : algorithm == NULL ? ERR_UNSUPPORTED : ERR_LIMIT;
    EVP_PKEY_free(key);
    return e;
}

/* NULL for a malformed number. Some providers pad their base64. */
static BIGNUM *read_number(struct arena *a, const struct val *jwk, const char *name)
{
    const char *text = val_str(jwk, name);
    struct slice bytes;
    return str_unbase64(a, slice_of(text, strcspn(text, "=")), BASE64_URL_UNPADDED, &bytes) &&
                   bytes.len > 0 && bytes.len <= OPENSSL_RSA_MAX_MODULUS_BITS / 8
               ? BN_bin2bn(bytes.data, (int)bytes.len, NULL)
               : NULL;
}

static EVP_PKEY *key_of_parameters(const char *type, OSSL_PARAM_BLD *builder)
{
    OSSL_PARAM *parameters = OSSL_PARAM_BLD_to_param(builder);
    EVP_PKEY_CTX *context = EVP_PKEY_CTX_new_from_name(NULL, type, NULL);
    EVP_PKEY *key = NULL;
    if (parameters != NULL && context != NULL && EVP_PKEY_fromdata_init(context) == 1) {
        (void)EVP_PKEY_fromdata(context, &key, EVP_PKEY_PUBLIC_KEY, parameters); /* key tells */
    }
    EVP_PKEY_CTX_free(context);
    OSSL_PARAM_free(parameters);
    return key;
}

static EVP_PKEY *rsa_key(struct arena *a, const struct val *jwk, OSSL_PARAM_BLD *builder)
{
    BIGNUM *n = read_number(a, jwk, "n");
    BIGNUM *e = read_number(a, jwk, "e");
    /* With the exponent 1 every text would be its own signature. */
    bool valid = n != NULL && e != NULL && BN_num_bits(n) >= RSA_BITS_MIN && BN_is_odd(e) &&
                 !BN_is_one(e) && BN_num_bits(e) < 32 &&
                 OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_N, n) == 1 &&
                 OSSL_PARAM_BLD_push_BN(builder, OSSL_PKEY_PARAM_RSA_E, e) == 1;
    EVP_PKEY *key = valid ? key_of_parameters("RSA", builder) : NULL;
    BN_free(n);
    BN_free(e);
    return key;
}

/* OpenSSL refuses a point that is not on the curve. */
static EVP_PKEY *ec_key(struct arena *a, const struct val *jwk, OSSL_PARAM_BLD *builder)
{
    const struct jwa *row = jwa_all;
    while (row->curve == NULL || !val_str_is(jwk, "crv", row->curve)) {
        if ((++row)->name == NULL) {
            return NULL;
        }
    }
    int width = row->number_bytes;
    size_t length = 1 + 2 * (size_t)width;
    uint8_t *point = xarena_alloc(a, length);
    point[0] = POINT_CONVERSION_UNCOMPRESSED;
    BIGNUM *x = read_number(a, jwk, "x");
    BIGNUM *y = read_number(a, jwk, "y");
    bool valid =
        x != NULL && y != NULL && BN_bn2binpad(x, point + 1, width) == width &&
        BN_bn2binpad(y, point + 1 + width, width) == width &&
        OSSL_PARAM_BLD_push_utf8_string(builder, OSSL_PKEY_PARAM_GROUP_NAME, row->group, 0) == 1 &&
        OSSL_PARAM_BLD_push_octet_string(builder, OSSL_PKEY_PARAM_PUB_KEY, point, length) == 1;
    BN_free(x);
    BN_free(y);
    return valid ? key_of_parameters("EC", builder) : NULL;
}

static EVP_PKEY *key_of_jwk(struct arena *a, const struct val *jwk)
{
    OSSL_PARAM_BLD *builder = OSSL_PARAM_BLD_new();
    EVP_PKEY *key = builder == NULL || val_str_is(jwk, "use", "enc") ? NULL
                    : val_str_is(jwk, "kty", "RSA")                  ? rsa_key(a, jwk, builder)
                    : val_str_is(jwk, "kty", "EC")                   ? ec_key(a, jwk, builder)
                                                                     : NULL;
    OSSL_PARAM_BLD_free(builder);
    ERR_clear_error();
    return key;
}

enum err jws_keys_add_set(struct jws_keys *keys, struct arena *a, const struct val *set,
                          struct err_ctx *ec)
{
    if (!val_is(val_get(set, "keys"), VAL_LIST)) {
        return err_set(ec, ERR_INVALID, "the key set has no list of keys");
    }
    VAL_EACH (jwk, val_get(set, "keys")) {
        EVP_PKEY *key = key_of_jwk(a, jwk);
        if (key != NULL && keys->n == JWS_KEYS_MAX) {
            EVP_PKEY_free(key);
            return err_set(ec, ERR_LIMIT, "more than %u keys", JWS_KEYS_MAX);
        }
        if (key != NULL) {
            keys->keys[keys->n++] = (struct jws_key){
                key, algorithm_of(key), str_copy(a, val_str(jwk, "kid")), .from_set = true};
        }
    }
    return OK;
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
    struct slice parts[3];
    struct slice signed_part;
    if (token.len > JWS_BYTES_MAX || !jwa_split(token, parts, &signed_part)) {
        return false;
    }
    for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
        if (!str_unbase64(a, parts[i], BASE64_URL_UNPADDED, &parts[i])) {
            return false;
        }
    }
    *out = (struct jws){kube_json_parse(a, parts[0], NULL), kube_json_parse(a, parts[1], NULL),
                        signed_part, parts[2]};
    return val_is(out->header, VAL_MAP) && val_is(out->claims, VAL_MAP);
}

bool jws_verify(const struct jws *token, const struct jws_keys *keys)
{
    if (val_has(token->header, "crit")) {
        return false; /* it demands an extension, and none is implemented */
    }
    const char *id = val_str(token->header, "kid");
    const struct jwa *algorithm = jwa_named(val_str(token->header, "alg"));
    for (size_t i = 0; is_accepted(algorithm) && i < keys->n; i++) {
        const struct jws_key *key = &keys->keys[i];
        bool fits = key->from_set ? jwa_fits(algorithm, key->key) : algorithm == key->algorithm;
        if ((*id == '\0' || str_eq(id, key->id)) && fits &&
            jwa_verify(algorithm, key->key, token->signed_part, token->signature)) {
            return true;
        }
    }
    return false;
}

const char *jws_sign(struct arena *a, const struct jws_key *key, const struct val *claims)
{
    const struct jwa *algorithm = key->algorithm;
    const char *header = str_printf(a, "{\"alg\":\"%s\",\"kid\":\"%s\"}", algorithm->name, key->id);
    const char *text = str_printf(a, "%s.%s", encode(a, slice_str(header)),
                                  encode(a, kube_json_encode(a, claims, NULL)));
    struct bytes signature = {0};
    const char *token = NULL;
    if (jwa_sign(algorithm, key->key, slice_str(text), &signature)) {
        token = str_printf(a, "%s.%s", text, encode(a, bytes_slice(&signature)));
    }
    bytes_deinit(&signature);
    return token;
}

bool jws_signs_slowly(const struct jws_key *key)
{
    return !str_eq(key->algorithm->name, "ES256");
}
