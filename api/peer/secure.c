/* secure.c - see secure.h. */
#include "api/peer/secure.h"

#include <netinet/in.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdio.h>

#include "api/http/tls_internal.h"
#include "api/tls/chain.h"

/* The usual verification, then revocations and names: the same rules hold for whom this member calls as for who calls it, because raft's
 * messages arrive over the streams that it opens. */
static int verify(X509_STORE_CTX *x, void *arg)
{
    const struct peer_tls *t = arg;
    if (tls_chain_verify(x, NULL) != 1) {
        return 0;
    }
    if (t->files == NULL) {
        return 1;
    }
    char reason[TLS_REASON_BYTES];
    struct tls_material *m = tls_material_get(t->files); /* on_context has found one */
    int fault = tls_presents_revoked(m, x, reason)                     ? X509_V_ERR_CERT_REVOKED
                : !tls_is_allowed(m->cfg, X509_STORE_CTX_get0_cert(x)) ? X509_V_ERR_CERT_REJECTED
                                                                       : X509_V_OK;
    tls_material_unref(&m);
    X509_STORE_CTX_set_error(x, fault);
    return fault == X509_V_OK;
}

/* libcurl fills the context's own store, in some versions after this call. A store for verification takes precedence over that. */
static bool use_files(SSL_CTX *context, struct tls *files)
{
    struct tls_material *m = tls_material_get(files);
    bool used = m != NULL;
    if (used && m->cfg->cert_file != NULL) {
        STACK_OF(X509) *chain = NULL;
        (void)SSL_CTX_get0_chain_certs(m->ctx, &chain);
        used = SSL_CTX_use_cert_and_key(context, SSL_CTX_get0_certificate(m->ctx), SSL_CTX_get0_privatekey(m->ctx), chain, 1) == 1;
    }
    if (used && m->cfg->ca_file != NULL) {
        X509_STORE *authorities = SSL_CTX_get_cert_store(m->ctx);
        used = SSL_CTX_set1_verify_cert_store(context, authorities) == 1 && SSL_CTX_set1_chain_cert_store(context, authorities) == 1 &&
               X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN) == 1;
    }
    tls_material_unref(&m);
    return used;
}

static CURLcode on_context(CURL *easy, void *context, void *arg)
{
    (void)easy;
    const struct peer_tls *t = arg;
    if (t->files != NULL && !use_files(context, t->files)) {
        return CURLE_SSL_CERTPROBLEM;
    }
    if (t->insecure) {
        return CURLE_OK;
    }
    SSL_CTX_set_cert_verify_callback(context, verify, arg);
    if (t->server_name != NULL) {
        X509_VERIFY_PARAM *p = SSL_CTX_get0_param(context);
        X509_VERIFY_PARAM_set_hostflags(p, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT | X509_CHECK_FLAG_NO_PARTIAL_WILDCARDS);
        return X509_VERIFY_PARAM_set1_host(p, t->server_name, 0) == 1 ? CURLE_OK : CURLE_SSL_CERTPROBLEM;
    }
    return CURLE_OK;
}

void peer_tls_apply(CURL *easy, const struct peer_tls *tls)
{
    static const struct peer_tls none = {.min = TLS_1_2};
    const struct peer_tls *t = tls != NULL ? tls : &none;
    static const long lowest[] = {[TLS_ANY] = CURL_SSLVERSION_TLSv1_2, [TLS_1_2] = CURL_SSLVERSION_TLSv1_2, [TLS_1_3] = CURL_SSLVERSION_TLSv1_3};
    static const long highest[] = {
        [TLS_ANY] = CURL_SSLVERSION_MAX_DEFAULT, [TLS_1_2] = CURL_SSLVERSION_MAX_TLSv1_2, [TLS_1_3] = CURL_SSLVERSION_MAX_TLSv1_3};
    (void)curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    (void)curl_easy_setopt(easy, CURLOPT_SSLVERSION, lowest[t->min] | highest[t->max]);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_SESSIONID_CACHE, 0L); /* members resume nothing */
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, t->insecure ? 0L : 1L);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, t->insecure || t->server_name != NULL ? 0L : 2L);
    if (t->local_address != NULL) {
        char from[sizeof("host!") + INET6_ADDRSTRLEN];
        (void)snprintf(from, sizeof(from), "host!%s", t->local_address); /* an address, whatever an interface may be called */
        (void)curl_easy_setopt(easy, CURLOPT_INTERFACE, from);
    }
    if (t->files != NULL && tls_config_of(t->files)->ca_file != NULL) {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, NULL); /* the system's need not be read, or even be there */
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }
    (void)curl_easy_setopt(easy, CURLOPT_SSL_CTX_FUNCTION, on_context);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_CTX_DATA, (void *)(uintptr_t)t);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_CIPHER_LIST, t->ciphers != NULL ? t->ciphers : TLS_USUAL_CIPHERS);
}
