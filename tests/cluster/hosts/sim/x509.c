/* x509.c - keys and certificates without cryptography. A PEM block holds a number in a table.
 *
 * OpenSSL's types are opaque, so an EVP_PKEY points to a sim_key, an X509 and an X509_REQ to a
 * sim_certificate, an X509_NAME to the same, and an ASN1_TIME to seconds. */
#include <openssl/err.h>
#include <openssl/hmac.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <sys/random.h>

#include "api/kube/jws/jws.h"
#include "api/tls/issue.h"
#include "api/tls/pem.h"
#include "base/hash.h"
#include "base/string_list.h"
#include "tests/cluster/hosts/sim/sim.h"

#define KEY "PRIVATE KEY-----\n"
#define CERTIFICATE "CERTIFICATE-----\n"
#define REQUEST "CERTIFICATE REQUEST-----\n"
#define BEGIN "-----BEGIN "
#define ID_DIGITS 16u
#define DIGEST_BYTES 32u

struct sim_key {
    char id[ID_DIGITS + 1];
    const char *type;
};

struct signed_certificate {
    struct sim_certificate content;
    char id[ID_DIGITS + 1];
};

static struct dict items; /* both kinds, by id */

static void *enter(char id[ID_DIGITS + 1], uint64_t number, void *item)
{
    (void)snprintf(id, ID_DIGITS + 1, "%016" PRIx64, number);
    dict_put_new(&items, slice_str(id), item);
    return dict_get(&items, slice_str(id));
}

static void *next_item(struct slice *pem, const char *head)
{
    size_t len = strlen(head);
    for (size_t i = 0; i + len + ID_DIGITS <= pem->len; i++) {
        if (pem->data[i + 5] == 'B' && memcmp(pem->data + i, head, len) == 0) {
            *pem = slice_of(pem->data + i + len, pem->len - i - len);
            return dict_get(&items, slice_of(pem->data, ID_DIGITS));
        }
    }
    return NULL;
}

static struct slice pem_of(struct arena *a, const char *label, const char *id)
{
    return slice_str(str_printf(a, BEGIN "%s%s\n-----END %s", label, id, label));
}

static const struct sim_certificate *content_of(const void *pointer)
{
    return pointer;
}

static const struct sim_key *key_of(const void *pointer)
{
    return pointer;
}

static void *opaque(const void *pointer)
{
    return (void *)(uintptr_t)pointer;
}

const struct sim_certificate *certificate_of(struct slice pem)
{
    return next_item(&pem, BEGIN CERTIFICATE);
}

bool certificate_has_key(struct slice pem, struct slice key)
{
    const struct sim_certificate *c = certificate_of(pem);
    return c != NULL && c->key == next_item(&key, BEGIN KEY);
}

static bool is_valid(const struct sim_certificate *c, int64_t now_s)
{
    return c->from_s <= now_s && now_s < c->until_s;
}

bool certificate_is_trusted(struct slice chain, struct slice authorities, int64_t now_s)
{
    const struct sim_key *wanted = NULL;
    for (const struct sim_certificate *c; (c = next_item(&chain, BEGIN CERTIFICATE)) != NULL;
         wanted = c->signer) {
        if (!is_valid(c, now_s) || (wanted != NULL && c->key != wanted)) {
            return false;
        }
        struct slice rest = authorities;
        for (const struct sim_certificate *ca;
             (ca = next_item(&rest, BEGIN CERTIFICATE)) != NULL;) {
            if (ca->key == c->signer && is_valid(ca, now_s)) {
                return true;
            }
        }
    }
    return false;
}

/* --- random numbers and digests --- */

static void fill(struct rng *rng, uint8_t *out, size_t len)
{
    for (size_t i = 0; i < len; i++) {
        out[i] = (uint8_t)rng_next(rng);
    }
}

static uint8_t *digest(uint64_t hash, uint8_t *out, unsigned *len)
{
    fill(&(struct rng){hash}, out, DIGEST_BYTES);
    if (len != NULL) {
        *len = DIGEST_BYTES;
    }
    return out;
}

SIMULATE(getrandom, ssize_t, void *out, size_t len, unsigned flags)
{
    fill(&sim.rng, out, len);
    return (ssize_t)len;
}

SIMULATE(RAND_bytes, int, uint8_t *out, int len)
{
    fill(&sim.rng, out, (size_t)len);
    return 1;
}

SIMULATE(RAND_priv_bytes, int, uint8_t *out, int len)
{
    return RAND_bytes(out, len);
}

SIMULATE(HMAC, uint8_t *, const EVP_MD *type, const void *key, int key_len, const uint8_t *data,
         size_t n, uint8_t *out, unsigned *len)
{
    return digest(hash64(key, (size_t)key_len) + hash64(data, n), out, len);
}

SIMULATE(ERR_clear_error, void, void)
{
}

/* --- keys --- */

static EVP_PKEY *make_key(uint64_t number, const char *type)
{
    struct sim_key *key = xarena_alloc(sim.arena, sizeof(*key));
    key->type = type;
    return enter(key->id, number, key);
}

SIMULATE(EVP_PKEY_Q_keygen, EVP_PKEY *, OSSL_LIB_CTX *library, const char *query, const char *type,
         ...)
{
    return make_key(rng_next(&sim.rng), type);
}

SIMULATE(EVP_PKEY_new_raw_private_key, EVP_PKEY *, int type, ENGINE *engine, const uint8_t *seed,
         size_t len)
{
    return make_key(hash64(seed, len), "ED25519");
}

SIMULATE(EVP_PKEY_is_a, int, const EVP_PKEY *key, const char *type)
{
    return str_eq(key_of(key)->type, type);
}

SIMULATE(EVP_PKEY_free, void, EVP_PKEY *key)
{
}

SIMULATE(i2d_PUBKEY, int, const EVP_PKEY *key, uint8_t **out)
{
    *out = OPENSSL_memdup(key_of(key)->id, ID_DIGITS);
    return ID_DIGITS;
}

SIMULATE(tls_pem_private_key, EVP_PKEY *, struct slice pem)
{
    return next_item(&pem, BEGIN KEY);
}

SIMULATE(tls_pem_of_key, struct slice, struct arena *a, const EVP_PKEY *key)
{
    return pem_of(a, KEY, key_of(key)->id);
}

SIMULATE(PEM_write_bio_PrivateKey_traditional, int, BIO *bio, const EVP_PKEY *key,
         const EVP_CIPHER *cipher, const uint8_t *password, int len, pem_password_cb *ask,
         void *arg)
{
    return 0;
}

SIMULATE(jws_keys_add, enum err, struct jws_keys *keys, struct arena *a, struct slice pem,
         bool private_only, struct err_ctx *ec)
{
    for (EVP_PKEY *key; (key = next_item(&pem, BEGIN KEY)) != NULL;) {
        keys->keys[keys->n++] = (struct jws_key){.key = key};
    }
    return keys->n > 0 ? OK : err_set(ec, ERR_INVALID, "no key");
}

/* --- issuing --- */

SIMULATE(tls_subject_of, struct tls_subject, EVP_PKEY *key, const char *organization,
         const char *name, const char *const *hosts)
{
    const struct sim_certificate c = {.key = key_of(key),
                                      .name = str_copy(sim.arena, name),
                                      .groups =
                                          str_split(sim.arena, str_or(organization, ""), ',')};
    return (struct tls_subject){.name = arena_dup(sim.arena, &c, sizeof(c)), .key = key};
}

SIMULATE(tls_subject_add_organization, void, struct tls_subject *subject, const char *organization)
{
    struct sim_certificate *c = opaque(subject->name);
    c->groups = string_list_with(sim.arena, c->groups, str_copy(sim.arena, organization));
}

SIMULATE(tls_subject_deinit, void, struct tls_subject *subject)
{
}

static struct slice sign(struct arena *a, const char *label, struct sim_certificate content)
{
    struct signed_certificate *c = xarena_alloc(sim.arena, sizeof(*c));
    c->content = content;
    enter(c->id, items.n, c);
    return content.key != NULL ? pem_of(a, label, c->id) : slice_str("");
}

SIMULATE(tls_issue, struct slice, struct arena *a, const struct tls_subject *subject,
         const struct tls_terms *terms, const struct tls_pair *issuer)
{
    struct sim_certificate c = *content_of(subject->name);
    c.signer = issuer != NULL ? key_of(issuer->key) : c.key;
    c.from_s = terms->from_s;
    c.until_s = terms->until_s;
    return sign(a, CERTIFICATE, c);
}

SIMULATE(tls_signing_request, struct slice, struct arena *a, const struct tls_subject *subject)
{
    return sign(a, REQUEST, *content_of(subject->name));
}

SIMULATE(tls_pair_init, const char *, struct tls_pair *pair, struct slice pem, struct slice key)
{
    const struct sim_certificate *c = certificate_of(pem);
    if (!certificate_has_key(pem, key)) {
        *pair = (struct tls_pair){0};
        return "the key does not match the certificate";
    }
    *pair = (struct tls_pair){opaque(c), opaque(c->key), c->from_s, c->until_s};
    return NULL;
}

/* --- reading --- */

SIMULATE(tls_pem_certificate, X509 *, struct slice pem)
{
    return next_item(&pem, BEGIN CERTIFICATE);
}

SIMULATE(tls_pem_next_certificate, X509 *, struct slice *pem)
{
    return next_item(pem, BEGIN CERTIFICATE);
}

SIMULATE(tls_pem_request, X509_REQ *, struct slice pem)
{
    return next_item(&pem, BEGIN REQUEST);
}

SIMULATE(tls_pem_of_certificate, struct slice, struct arena *a, const X509 *x)
{
    return pem_of(a, CERTIFICATE, ((const struct signed_certificate *)x)->id);
}

SIMULATE(tls_seconds_of, int64_t, const ASN1_TIME *moment)
{
    return *(const int64_t *)opaque(moment);
}

SIMULATE(X509_get0_notBefore, const ASN1_TIME *, const X509 *x)
{
    return opaque(&content_of(x)->from_s);
}

SIMULATE(X509_get0_notAfter, const ASN1_TIME *, const X509 *x)
{
    return opaque(&content_of(x)->until_s);
}

SIMULATE(X509_get0_pubkey, EVP_PKEY *, const X509 *x)
{
    return opaque(content_of(x)->key);
}

SIMULATE(X509_verify, int, X509 *x, EVP_PKEY *key)
{
    return content_of(x)->signer == key_of(key);
}

SIMULATE(X509_pubkey_digest, int, const X509 *x, const EVP_MD *type, uint8_t *out, unsigned *len)
{
    return digest(hash64(content_of(x)->key->id, ID_DIGITS), out, len) != NULL;
}

SIMULATE(X509_get_subject_name, X509_NAME *, const X509 *x)
{
    return opaque(x);
}

SIMULATE(X509_get_issuer_name, X509_NAME *, const X509 *x)
{
    return content_of(x)->signer == content_of(x)->key ? opaque(x) : NULL;
}

SIMULATE(X509_NAME_cmp, int, const X509_NAME *x, const X509_NAME *y)
{
    return x != y;
}

SIMULATE(X509_NAME_entry_count, int, const X509_NAME *name)
{
    return 1 + (int)string_list_count(content_of(name)->groups);
}

SIMULATE(X509_NAME_get_text_by_NID, int, const X509_NAME *name, int nid, char *out, int len)
{
    const struct sim_certificate *c = content_of(name);
    return snprintf(out, (size_t)len, "%s",
                    nid == NID_commonName ? c->name : str_or(c->groups[0], ""));
}

SIMULATE(X509_free, void, X509 *x)
{
}

SIMULATE(X509_REQ_get_pubkey, EVP_PKEY *, X509_REQ *request)
{
    return opaque(content_of(request)->key);
}

#if OPENSSL_VERSION_PREREQ(3, 2)
#define READ_ONLY const
#else
#define READ_ONLY
#endif
SIMULATE(X509_REQ_get0_pubkey, EVP_PKEY *, READ_ONLY X509_REQ *request)
{
    return opaque(content_of(request)->key);
}

SIMULATE(X509_REQ_verify, int, X509_REQ *request, EVP_PKEY *key)
{
    return 1;
}

SIMULATE(X509_REQ_free, void, X509_REQ *request)
{
}
