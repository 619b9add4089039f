/* metrics_page.c - see metrics_page.h. */
#include "api/client/metrics_page.h"

#include "api/client/detour.h"
#include "api/tls/curl.h"
#include "base/assert.h"

static size_t take_page(char *data, size_t size, size_t n, void *arg)
{
    struct bytes *page = arg;
    if (page->len + size * n > METRICS_PAGE_BYTES_MAX) {
        return 0; /* ends the transfer */
    }
    bytes_add(page, data, size * n);
    return size * n;
}

static CURLcode on_context(CURL *curl, void *context, void *arg)
{
    const struct client_tls *tls = arg;
    const struct tls_context_config files = {.cert_file =
                                                 tls->key_file != NULL ? tls->cert_file : NULL,
                                             .key_file = tls->key_file,
                                             .trust = tls->ca_file != NULL,
                                             .ca_file = tls->ca_file};
    struct tls_curl_rules rules = {.trusts_files = files.trust,
                                   .insecure = tls->insecure_skip_verify};
    if (tls_context_create(&files, &rules.files, &(struct err_ctx){{0}}) != OK) {
        return CURLE_SSL_CERTPROBLEM;
    }
    CURLcode code = tls_curl_prepare(curl, context, &rules);
    SSL_CTX_free(rules.files);
    return code;
}

CURLcode metrics_page_get(CURL *curl, const struct client_tls *tls, const char *url,
                          uint32_t timeout_ms, struct bytes *page)
{
    const struct tls_curl_options options = {.insecure = tls->insecure_skip_verify,
                                             .on_context = on_context,
                                             .arg = (void *)(uintptr_t)tls};
    /* If libcurl uses another TLS library than OpenSSL, it would ignore the client's certificate
     * files, so only plain HTTP is allowed then. */
    bool has_tls = tls_curl_apply(curl, &options);
    if (tls->ca_file != NULL) {
        /* Only the given CA file counts. Keep libcurl from loading the system's CAs, which may be
         * missing. */
        (void)curl_easy_setopt(curl, CURLOPT_CAINFO, NULL);
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, NULL);
    }
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, has_tls ? "http,https" : "http");
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_page);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, page);
    struct curl_slist detour = {.data = (char *)(uintptr_t)tls->detour};
    if (detour_target(tls->detour, url) != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_CONNECT_TO, &detour);
        (void)curl_easy_setopt(curl, CURLOPT_PROXY, "");
    }
    CURLcode code = curl_easy_perform(curl);
    (void)curl_easy_setopt(curl, CURLOPT_CONNECT_TO, NULL);
    return code;
}

CURLcode metrics_page_get_once(const struct client_tls *tls, const char *url, const char *proxy,
                               uint32_t timeout_ms, struct bytes *page)
{
    CURL *curl = curl_easy_init();
    ASSERT(curl != NULL);
    (void)curl_easy_setopt(curl, CURLOPT_PROXY, proxy);
    CURLcode code = metrics_page_get(curl, tls, url, timeout_ms, page);
    curl_easy_cleanup(curl);
    return code;
}
