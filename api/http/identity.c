/* identity.c - verification of a client's chain after the handshake.
 *
 * A connection caches each result under the digest of the CA bundle's text, so a changed bundle
 * causes a new verification. A refusal is cached only for the current second, because the
 * certificate may be about to become valid. */
#include "api/http/identity.h"

#include <openssl/err.h>
#include <openssl/sha.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#include "api/http/carrier.h"
#include "api/http/conn.h"
#include "api/http/tls_internal.h"
#include "api/tls/chain.h"
#include "api/tls/flaw.h"
#include "api/tls/pem.h"
#include "base/assert.h"
#include "base/mem.h"

#define VERDICT_LIFE_S 600
#define VERDICTS_MAX 4u /* of one connection; over: the oldest is forgotten */

struct http_authorities {
    X509_STORE *store; /* owned */
    uint8_t digest[SHA256_DIGEST_LENGTH];
};

struct verdict {
    uint8_t bundle[SHA256_DIGEST_LENGTH];
    int64_t from_s, until_s; /* the result is valid while from_s <= now < until_s */
    int64_t expires_s;       /* of the chain */
    int error;               /* X509_V_OK or the reason */
};

struct tls_client {
    struct http_identity identity;
    char *common_name;    /* owned; may be NULL */
    char **organizations; /* owned */
    struct verdict verdicts[VERDICTS_MAX];
    unsigned n_verdicts; /* made so far; modulo VERDICTS_MAX, the next slot to reuse */
};

enum err http_authorities_create(struct slice pem, struct http_authorities **out,
                                 struct err_ctx *ec)
{
    struct http_authorities *authorities = xcalloc(1, sizeof(*authorities));
    authorities->store = X509_STORE_new();
    ASSERT(authorities->store != NULL);
    enum err e = tls_pem_trust(authorities->store, pem, ec);
    if (e != OK) {
        http_authorities_destroy(&authorities);
        return e;
    }
    ASSERT(SHA256(pem.data, pem.len, authorities->digest) != NULL);
    *out = authorities;
    return OK;
}

void http_authorities_destroy(struct http_authorities **authorities)
{
    if (*authorities != NULL) {
        X509_STORE_free((*authorities)->store);
        free(*authorities);
        *authorities = NULL;
    }
}

/* The subject's organizations, which Kubernetes takes as the user's groups. A name that contains a
 * NUL is left out, because as a C string it would be cut short, and could then equal another
 * group's name. */
static char **read_organizations(X509 *cert)
{
    X509_NAME *subject = X509_get_subject_name(cert);
    char **names = xcalloc((size_t)X509_NAME_entry_count(subject) + 1, sizeof(*names));
    size_t n = 0;
    for (int at = -1; (at = X509_NAME_get_index_by_NID(subject, NID_organizationName, at)) >= 0;) {
        unsigned char *text = NULL;
        const X509_NAME_ENTRY *entry = X509_NAME_get_entry(subject, at);
        int len = ASN1_STRING_to_UTF8(&text, X509_NAME_ENTRY_get_data(entry));
        if (len > 0 && memchr(text, '\0', (size_t)len) == NULL) {
            names[n++] = xstrndup((const char *)text, (size_t)len);
        }
        OPENSSL_free(text);
    }
    return names;
}

static struct tls_client *read_client(X509 *cert)
{
    struct tls_client *client = xcalloc(1, sizeof(*client));
    client->common_name = tls_common_name(cert);
    client->organizations = read_organizations(cert);
    client->identity = (struct http_identity){
        .common_name = client->common_name != NULL ? client->common_name : "",
        .organizations = (const char *const *)client->organizations,
        .certificate = cert,
    };
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (X509_digest(cert, EVP_sha256(), digest, NULL) == 1) {
        for (size_t i = 0; i < sizeof(digest); i++) {
            (void)snprintf(client->identity.fingerprint + 2 * i, 3, "%02x", digest[i]);
        }
    }
    return client;
}

void tls_client_destroy(struct tls_client **client)
{
    if (*client == NULL) {
        return;
    }
    for (char **name = (*client)->organizations; *name != NULL; name++) {
        free(*name);
    }
    free((*client)->organizations);
    free((*client)->common_name);
    free(*client);
    *client = NULL;
}

static int64_t first_expiry_s(STACK_OF(X509) * chain)
{
    int64_t first_s = INT64_MAX;
    for (int i = 0; i < sk_X509_num(chain); i++) {
        struct tm tm;
        bool read = ASN1_TIME_to_tm(X509_get0_notAfter(sk_X509_value(chain, i)), &tm) == 1;
        int64_t expiry_s = read ? timegm(&tm) : 0;
        first_s = expiry_s < first_s ? expiry_s : first_s;
    }
    return first_s;
}

static void verify(SSL *ssl, const struct http_authorities *authorities, int64_t now_s,
                   struct verdict *out)
{
    *out = (struct verdict){.from_s = now_s, .until_s = now_s + 1, .error = X509_V_ERR_UNSPECIFIED};
    memcpy(out->bundle, authorities->digest, sizeof(out->bundle));
    X509_STORE_CTX *check = X509_STORE_CTX_new();
    ASSERT(check != NULL);
    ASSERT(X509_STORE_CTX_init(check, authorities->store, SSL_get0_peer_certificate(ssl),
                               SSL_get_peer_cert_chain(ssl)) == 1);
    ASSERT(X509_STORE_CTX_set_ex_data(check, SSL_get_ex_data_X509_STORE_CTX_idx(), ssl) == 1);
    ASSERT(X509_STORE_CTX_set_default(check, "ssl_client") == 1);
    X509_STORE_CTX_set_flags(check, X509_V_FLAG_PARTIAL_CHAIN);
    X509_STORE_CTX_set_time(check, 0, now_s);
    X509_VERIFY_PARAM_set_auth_level(X509_STORE_CTX_get0_param(check), SSL_get_security_level(ssl));
    if (tls_chain_verify(check, NULL) == 1) {
        out->error = X509_V_OK;
        out->expires_s = first_expiry_s(X509_STORE_CTX_get0_chain(check));
        out->until_s =
            out->expires_s < now_s + VERDICT_LIFE_S ? out->expires_s : now_s + VERDICT_LIFE_S;
    } else if (X509_STORE_CTX_get_error(check) != X509_V_OK) {
        out->error = X509_STORE_CTX_get_error(check);
    }
    X509_STORE_CTX_free(check);
    ERR_clear_error();
}

static struct verdict *verdict_for(struct tls_client *client,
                                   const struct http_authorities *authorities)
{
    for (size_t i = 0; i < VERDICTS_MAX; i++) {
        if (memcmp(client->verdicts[i].bundle, authorities->digest, SHA256_DIGEST_LENGTH) == 0) {
            return &client->verdicts[i];
        }
    }
    struct verdict *oldest = &client->verdicts[client->n_verdicts++ % VERDICTS_MAX];
    *oldest = (struct verdict){.error = X509_V_ERR_UNSPECIFIED};
    return oldest;
}

enum err http_exchange_identity(const struct http_exchange *x,
                                const struct http_authorities *authorities, int64_t now_s,
                                const struct http_identity **out, struct err_ctx *ec)
{
    struct tls_session *session = x->conn != NULL ? x->conn->tls : NULL;
    if (session == NULL || tls_session_peer(session) == NULL) {
        return err_set(ec, ERR_NOT_FOUND, "no client certificate");
    }
    struct tls_client **client = tls_session_client(session);
    if (*client == NULL) {
        *client = read_client(tls_session_peer(session));
    }
    struct verdict *verdict = verdict_for(*client, authorities);
    if (now_s < verdict->from_s || now_s >= verdict->until_s) {
        verify(tls_session_ssl(session), authorities, now_s, verdict);
    }
    if (verdict->error != X509_V_OK) {
        return err_set(ec, ERR_PERM, "x509: %s", tls_refusal_text(verdict->error));
    }
    (*client)->identity.expires_s = verdict->expires_s;
    *out = &(*client)->identity;
    return OK;
}

X509 *http_exchange_certificate(const struct http_exchange *x)
{
    return x != NULL && x->conn != NULL && x->conn->tls != NULL ? tls_session_peer(x->conn->tls)
                                                                : NULL;
}
