/* secure.c - see secure.h. */
#include "api/peer/secure.h"

#include <netinet/in.h>
#include <stdio.h>

#include "api/http/tls_internal.h"
#include "api/tls/curl.h"

/* The same rules hold for whom this member calls as for who calls it, because raft's messages arrive over the streams that it opens. */
int peer_tls_check(X509_STORE_CTX *x, void *files)
{
    char reason[TLS_REASON_BYTES];
    struct tls_material *m = tls_material_get(files); /* on_context has found one */
    int fault = tls_presents_revoked(m, x, reason) ? X509_V_ERR_CERT_REVOKED : !tls_is_allowed(m->cfg, x) ? X509_V_ERR_CERT_REJECTED : X509_V_OK;
    tls_material_unref(&m);
    return fault;
}

static CURLcode on_context(CURL *easy, void *context, void *arg)
{
    const struct peer_tls *t = arg;
    struct tls_curl_rules rules = {.server_name = t->server_name, .insecure = t->insecure};
    if (t->files == NULL) {
        return tls_curl_prepare(easy, context, &rules);
    }
    struct tls_material *m = tls_material_get(t->files);
    if (m == NULL) {
        return CURLE_SSL_CERTPROBLEM;
    }
    rules.files = m->ctx;
    rules.trusts_files = m->cfg->ca_file != NULL;
    rules.check = peer_tls_check;
    rules.arg = t->files;
    CURLcode code = tls_curl_prepare(easy, context, &rules);
    tls_material_unref(&m);
    return code;
}

void peer_tls_apply(CURL *easy, const struct peer_tls *tls)
{
    static const struct peer_tls none = {.min = TLS_1_2};
    const struct peer_tls *t = tls != NULL ? tls : &none;
    const struct tls_curl_options options = {
        .min = t->min, .max = t->max, .insecure = t->insecure, .on_context = on_context, .arg = (void *)(uintptr_t)t};
    /* With another TLS library, libcurl would ignore the CA file, the revocations and the allowed names. */
    bool has_tls = tls_curl_apply(easy, &options) || t->insecure;
    (void)curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, has_tls ? "http,https" : "http");
    if (t->local_address != NULL) {
        char from[sizeof("host!") + INET6_ADDRSTRLEN];
        (void)snprintf(from, sizeof(from), "host!%s", t->local_address); /* an address, whatever an interface may be called */
        (void)curl_easy_setopt(easy, CURLOPT_INTERFACE, from);
    }
    if (t->files != NULL && tls_config_of(t->files)->ca_file != NULL) {
        (void)curl_easy_setopt(easy, CURLOPT_CAINFO, NULL); /* the system's need not be read, or even be there */
        (void)curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    }
    (void)curl_easy_setopt(easy, CURLOPT_SSL_CIPHER_LIST, t->ciphers != NULL ? t->ciphers : TLS_USUAL_CIPHERS);
}
