/* curl.c - see curl.h.
 *
 * libcurl creates an SSL_CTX for each connection, and a second one for an https proxy, but does not
 * tell the callback which of them it is given. So we mark the proxy's context by asking for TLS 1.1
 * as its minimum version, which a server's context never has, and raise that to 1.2 in the
 * callback. This fails safely: if the mark were lost, the proxy would be refused for lacking the
 * server's name. */
#include "api/tls/curl.h"

#include <pthread.h>
#include <stdlib.h>

#include "api/tls/expect.h"
#include "api/tls/own_chain.h"
#include "base/mem.h"
#include "base/text.h"

/* What to check in a server's certificate. The SSL_CTX owns this struct, because a connection can
 * outlive the handle that opened it. */
struct server_check {
    char *host; /* owned */
    int (*check)(X509_STORE_CTX *x, void *arg);
    void *arg;
};

/* This is global because OpenSSL allocates the indexes of ex_data for the whole process. */
static struct {
    pthread_once_t once;
    int index; /* of the server_check in a context */
    bool is_possible;
} curl_hook = {.once = PTHREAD_ONCE_INIT};

static void free_check(void *context, void *value, CRYPTO_EX_DATA *data, int index, long number,
                       void *pointer)
{
    (void)context, (void)data, (void)index, (void)number, (void)pointer;
    struct server_check *server = value;
    if (server != NULL) {
        free(server->host);
        free(server);
    }
}

/* Whether libcurl uses the same major version of OpenSSL as we do. Otherwise the context that it
 * passes to the callback would be a different struct from our SSL_CTX. */
static bool has_our_openssl(void)
{
    const char *library = curl_version_info(CURLVERSION_NOW)->ssl_version;
    const char *ours = strstr(str_or(library, ""), "OpenSSL/" OPENSSL_MSTR(OPENSSL_VERSION_MAJOR));
    /* A libcurl with several TLS libraries lists the unused ones in parentheses. */
    return ours != NULL && (ours == library || ours[-1] != '(');
}

static void set_up(void)
{
    curl_hook.is_possible = has_our_openssl();
    curl_hook.index = SSL_CTX_get_ex_new_index(0, NULL, NULL, NULL, free_check);
    ASSERT(curl_hook.index >= 0);
}

static int verify_server(X509_STORE_CTX *x, void *arg)
{
    const struct server_check *server = arg;
    if (tls_expect_check(x, server->host, NULL) != 1) {
        return 0;
    }
    int error = server->check != NULL ? server->check(x, server->arg) : X509_V_OK;
    X509_STORE_CTX_set_error(x, error);
    return error == X509_V_OK;
}

/* Returns the URL's host as libcurl parses it, without brackets, for the caller to free. Returns
 * NULL on failure, and then no certificate matches. */
static char *host_of(CURL *easy)
{
    const char *url = NULL;
    char *host = NULL;
    CURLU *parts = curl_url();
    if (curl_easy_getinfo(easy, CURLINFO_EFFECTIVE_URL, &url) == CURLE_OK &&
        curl_url_set(parts, CURLUPART_URL, url, 0) == CURLUE_OK) {
#ifdef CURLU_PUNYCODE
        (void)curl_url_get(parts, CURLUPART_HOST, &host, CURLU_PUNYCODE);
#else
        (void)curl_url_get(parts, CURLUPART_HOST, &host, 0);
#endif
    }
    char *copy = NULL;
    if (host != NULL) {
        copy = host[0] == '[' ? xstrndup(host + 1, strcspn(host + 1, "]")) : xstrdup(host);
    }
    curl_free(host);
    curl_url_cleanup(parts);
    return copy;
}

/* Installs our key pair and CAs. libcurl fills the context's default certificate store itself, in
 * some versions after this call. So our CAs go into the separate store for verification, which
 * takes precedence. */
static bool use_files(SSL_CTX *context, const struct tls_curl_rules *rules)
{
    X509 *leaf = SSL_CTX_get0_certificate(rules->files);
    EVP_PKEY *key = SSL_CTX_get0_privatekey(rules->files);
    X509_STORE *trusted = rules->trusts_files ? SSL_CTX_get_cert_store(rules->files) : NULL;
    STACK_OF(X509) *chain = NULL;
    (void)SSL_CTX_get0_chain_certs(rules->files, &chain);
    tls_own_chain_complete(context, trusted);
    return (leaf == NULL || SSL_CTX_use_cert_and_key(context, leaf, key, chain, 1) == 1) &&
           SSL_CTX_set1_verify_cert_store(context, trusted) == 1 &&
           X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(context), X509_V_FLAG_PARTIAL_CHAIN) == 1;
}

bool tls_curl_apply(CURL *easy, const struct tls_curl_options *options)
{
    static const long highest[] = {[TLS_ANY] = CURL_SSLVERSION_MAX_DEFAULT,
                                   [TLS_1_2] = CURL_SSLVERSION_MAX_TLSv1_2,
                                   [TLS_1_3] = CURL_SSLVERSION_MAX_TLSv1_3};
    long lowest = options->min == TLS_1_3 ? CURL_SSLVERSION_TLSv1_3 : CURL_SSLVERSION_TLSv1_2;
    ASSERT(pthread_once(&curl_hook.once, set_up) == 0);
    bool is_ours =
        curl_easy_setopt(easy, CURLOPT_SSLVERSION, lowest | highest[options->max]) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_SSL_SESSIONID_CACHE, 0L) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_FOLLOWLOCATION, 0L) == CURLE_OK && curl_hook.is_possible &&
        curl_easy_setopt(easy, CURLOPT_SSL_CTX_DATA, options->arg) == CURLE_OK &&
        curl_easy_setopt(easy, CURLOPT_SSL_CTX_FUNCTION, options->on_context) == CURLE_OK;
    if (is_ours) {
        (void)curl_easy_setopt(easy, CURLOPT_PROXY_SSLVERSION, (long)CURL_SSLVERSION_TLSv1_1);
    }
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYPEER, options->insecure ? 0L : 1L);
    (void)curl_easy_setopt(easy, CURLOPT_SSL_VERIFYHOST, options->insecure || is_ours ? 0L : 2L);
    return is_ours;
}

CURLcode tls_curl_prepare(CURL *easy, SSL_CTX *context, const struct tls_curl_rules *rules)
{
    (void)SSL_CTX_set_options(context, SSL_OP_NO_RENEGOTIATION);
    if (SSL_CTX_get_min_proto_version(context) == TLS1_1_VERSION) {
        /* This is the context of an https proxy: see the top of the file. Only libcurl knows which
         * proxy it has chosen, so libcurl verifies the proxy itself. */
        ASSERT(SSL_CTX_set_min_proto_version(context, TLS1_2_VERSION) == 1);
        return CURLE_OK;
    }
    if (rules->files != NULL && !use_files(context, rules)) {
        return CURLE_SSL_CERTPROBLEM;
    }
    if (rules->insecure) {
        return CURLE_OK;
    }
    /* Abort the handshake if the server is refused. Without this, newer versions of libcurl would
     * complete the handshake first, and fail only afterwards. */
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, NULL);
    struct server_check *server = xcalloc(1, sizeof(*server));
    bool is_named = rules->server_name != NULL;
    server->host = is_named ? xstrdup(rules->server_name) : host_of(easy);
    server->check = rules->check;
    server->arg = rules->arg;
    ASSERT(SSL_CTX_set_ex_data(context, curl_hook.index, server) == 1);
    SSL_CTX_set_cert_verify_callback(context, verify_server, server);
    return CURLE_OK;
}
