/* auth_jwt.c - the store's keys and tokens, over the signatures of api/tls/jwa.h. */
#include "api/etcd/auth_jwt.h"

#include <stdlib.h>

#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>

#include "api/etcd/auth_jwt_cache.h"
#include "api/tls/jwa.h"
#include "api/tls/pem.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/base64.h"

struct jwt {
    const struct jwa *method;
    EVP_PKEY *key;       /* owned; NULL with HS */
    struct bytes secret; /* HS */
    bool verify_only;
    uint64_t ttl_s;
    struct jwt_cache *verified; /* owned */
};

/* --- keys
 * ------------------------------------------------------------------------------------------- */

static enum err take_keys(struct jwt *j, struct slice public_key, struct slice private_key,
                          struct err_ctx *ec)
{
    EVP_PKEY *private = tls_pem_private_key(private_key);
    EVP_PKEY *public = tls_pem_public_key(public_key);
    enum err err = OK;
    if (private_key.len > 0 && (private == NULL || !jwa_fits(j->method, private))) {
        err =
            err_set(ec, ERR_INVALID, "auth: the private key is no PEM key for %s", j->method->name);
    } else if (public_key.len > 0 && (public == NULL || !jwa_fits(j->method, public))) {
        err =
            err_set(ec, ERR_INVALID, "auth: the public key is no PEM key for %s", j->method->name);
    } else if (private == NULL && public == NULL) {
        err = err_set(ec, ERR_INVALID, "auth: missing key data");
    } else if (private != NULL && public != NULL && EVP_PKEY_eq(private, public) != 1) {
        err = err_set(ec, ERR_INVALID, "auth: public and private keys don't match");
    }
    if (err == OK) {
        j->verify_only = private == NULL;
        j->key = private != NULL ? private : public;
        private = private != NULL ? NULL : private;
        public = j->key == public ? NULL : public;
    }
    EVP_PKEY_free(private);
    EVP_PKEY_free(public);
    ERR_clear_error();
    return err;
}

enum err jwt_create(const char *method, struct slice public_key, struct slice private_key,
                    uint64_t ttl_s, struct jwt **out, struct err_ctx *ec)
{
    const struct jwa *m = jwa_named(method);
    if (m == NULL) {
        return err_set(ec, ERR_INVALID, "auth: invalid auth options");
    }
    struct jwt *j = xcalloc(1, sizeof(*j));
    enum err err = OK;
    j->method = m;
    j->ttl_s = ttl_s;
    j->verified = jwt_cache_create();
    if (m->family != JWA_HS) {
        err = take_keys(j, public_key, private_key, ec);
    } else if (private_key.len == 0) {
        err = err_set(ec, ERR_INVALID, "auth: missing key data");
    } else {
        bytes_add(&j->secret, private_key.data, private_key.len);
    }
    if (err != OK) {
        jwt_destroy(&j);
        return err;
    }
    *out = j;
    return OK;
}

void jwt_destroy(struct jwt **jp)
{
    struct jwt *j = *jp;
    if (j == NULL) {
        return;
    }
    jwt_cache_destroy(&j->verified);
    EVP_PKEY_free(j->key);
    if (j->secret.data != NULL) {
        OPENSSL_cleanse(j->secret.data, j->secret.len);
    }
    bytes_deinit(&j->secret);
    free(j);
    *jp = NULL;
}

/* --- signatures
 * ------------------------------------------------------------------------------------- */

static bool sign_hmac(const struct jwt *j, struct slice data, struct bytes *out)
{
    unsigned len = 0;
    uint8_t *to = bytes_reserve(out, EVP_MAX_MD_SIZE);
    const EVP_MD *md = EVP_get_digestbyname(j->method->digest);
    bool done = HMAC(md, j->secret.data, (int)j->secret.len, data.data, data.len, to, &len) != NULL;
    out->len += done ? len : 0;
    return done;
}

static bool verify_hmac(const struct jwt *j, struct slice data, struct slice signature)
{
    struct bytes ours = {0};
    bool same = sign_hmac(j, data, &ours) && ours.len == signature.len &&
                CRYPTO_memcmp(ours.data, signature.data, ours.len) == 0;
    bytes_deinit(&ours);
    return same;
}

/* --- tokens
 * ------------------------------------------------------------------------------------------ */

enum err jwt_sign(const struct jwt *j, const char *user, uint64_t revision, uint64_t now_s,
                  struct bytes *out)
{
    if (j->verify_only) {
        return ERR_AUTH_VERIFY_ONLY;
    }
    size_t start = out->len;
    struct bytes part = {0};
    struct bytes signature = {0};
    bytes_printf(&part, "{\"alg\":\"%s\",\"typ\":\"JWT\"}", j->method->name);
    base64url_encode(bytes_slice(&part), out);
    bytes_add_str(out, ".");
    bytes_reset(&part);
    jwt_write_claims(&part, user, revision, now_s + j->ttl_s);
    base64url_encode(bytes_slice(&part), out);
    struct slice data = slice_of(out->data + start, out->len - start);
    bool done = j->method->family == JWA_HS ? sign_hmac(j, data, &signature)
                                            : jwa_sign(j->method, j->key, data, &signature);
    bytes_add_str(out, ".");
    base64url_encode(bytes_slice(&signature), out);
    bytes_deinit(&part);
    bytes_deinit(&signature);
    out->len = done ? out->len : start;
    return done ? OK : ERR_INVALID;
}

struct parts {
    struct bytes header, claims, signature;
    struct slice data; /* what is signed: the first two as they came */
};

static bool split(struct slice token, struct parts *p)
{
    struct slice parts[3];
    return jwa_split(token, parts, &p->data) && base64url_decode(parts[0], &p->header) == OK &&
           base64url_decode(parts[1], &p->claims) == OK &&
           base64url_decode(parts[2], &p->signature) == OK;
}

/* The signature comes before the claims: nothing that nobody signed is read further than the
 * header. */
static enum err verify_parts(const struct jwt *j, const struct parts *p, struct err_ctx *ec)
{
    char alg[JWT_ALG_BYTES];
    if (jwt_read_header(bytes_slice(&p->header), alg) != OK) {
        return err_set(ec, ERR_AUTH_TOKEN, "the header does not read");
    }
    if (strcmp(alg, j->method->name) != 0) {
        return err_set(ec, ERR_AUTH_TOKEN, "signed with another method than %s", j->method->name);
    }
    struct slice signature = bytes_slice(&p->signature);
    bool sound = j->method->family == JWA_HS ? verify_hmac(j, p->data, signature)
                                             : jwa_verify(j->method, j->key, p->data, signature);
    return sound ? OK : err_set(ec, ERR_AUTH_TOKEN, "the signature is wrong");
}

static enum err check_claims(const struct jwt_claims *c, uint64_t now_s, struct err_ctx *ec)
{
    if (c->has_exp && (double)now_s >= c->exp) {
        return err_set(ec, ERR_AUTH_TOKEN, "expired %.0f seconds ago", (double)now_s - c->exp);
    }
    if (c->has_nbf && (double)now_s < c->nbf) {
        return err_set(ec, ERR_AUTH_TOKEN, "not valid for another %.0f seconds",
                       c->nbf - (double)now_s);
    }
    return OK;
}

static enum err read_signed_claims(const struct jwt *j, struct slice token, struct jwt_claims *c,
                                   struct err_ctx *ec)
{
    struct parts p = {0};
    enum err err = OK;
    if (token.len > JWT_BYTES_MAX || !split(token, &p)) {
        err = err_set(ec, ERR_AUTH_TOKEN, "not three parts of base64url");
    } else {
        err = verify_parts(j, &p, ec);
    }
    if (err == OK && jwt_read_claims(bytes_slice(&p.claims), c) != OK) {
        err = err_set(ec, ERR_AUTH_TOKEN, "the claims do not read");
    }
    if (err == OK) {
        jwt_cache_put(j->verified, token, c);
    }
    bytes_deinit(&p.header);
    bytes_deinit(&p.claims);
    bytes_deinit(&p.signature);
    return err;
}

enum err jwt_verify(const struct jwt *j, struct slice token, uint64_t now_s, struct bytes *user,
                    uint64_t *revision, struct err_ctx *ec)
{
    struct jwt_claims c = {0};
    enum err err = jwt_cache_get(j->verified, token, &c) ? OK : read_signed_claims(j, token, &c, ec);
    if (err == OK) {
        err = check_claims(&c, now_s, ec);
    }
    if (err == OK) {
        bytes_add(user, c.user.data, c.user.len);
        *revision = c.revision;
    }
    bytes_deinit(&c.user);
    return err;
}
