/* metrics_page.c - see metrics_page.h. */
#include "tools/pintlectl/metrics_page.h"

#include "base/input_file.h"

#define PEM_BYTES_MAX (16U * 1024U * 1024U)

static size_t take_page(char *data, size_t size, size_t n, void *arg)
{
    struct bytes *page = arg;
    if (page->len + size * n > METRICS_PAGE_BYTES_MAX) {
        return 0; /* ends the transfer */
    }
    bytes_add(page, data, size * n);
    return size * n;
}

/* The file may be a pipe that has been read already, so libcurl gets the content, not the name. */
static bool set_pem(CURL *curl, CURLoption option, const char *path)
{
    if (path == NULL) {
        return true;
    }
    struct bytes pem = {0};
    struct err_ctx ec = {{0}};
    bool is_set = input_file_read(path, PEM_BYTES_MAX, &pem, &ec) == OK;
    struct curl_blob blob = {.data = pem.data, .len = pem.len, .flags = CURL_BLOB_COPY};
    is_set = is_set && curl_easy_setopt(curl, option, &blob) == CURLE_OK;
    bytes_deinit(&pem);
    return is_set;
}

CURLcode metrics_page_get(CURL *curl, const struct client_tls *tls, const char *url,
                          uint32_t timeout_ms, struct bytes *page)
{
    if (!set_pem(curl, CURLOPT_SSLCERT_BLOB, tls->cert_file) ||
        !set_pem(curl, CURLOPT_SSLKEY_BLOB, tls->key_file) ||
        !set_pem(curl, CURLOPT_CAINFO_BLOB, tls->ca_file)) {
        return CURLE_SSL_CERTPROBLEM;
    }
    if (tls->ca_file != NULL) {
        (void)curl_easy_setopt(curl, CURLOPT_CAPATH, NULL); /* trust only that file */
    }
    if (tls->insecure_skip_verify) {
        (void)curl_easy_setopt(curl, CURLOPT_SSL_VERIFYPEER, 0L);
        (void)curl_easy_setopt(curl, CURLOPT_SSL_VERIFYHOST, 0L);
    }
    (void)curl_easy_setopt(curl, CURLOPT_URL, url);
    (void)curl_easy_setopt(curl, CURLOPT_PROTOCOLS_STR, "http,https");
    (void)curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    (void)curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, take_page);
    (void)curl_easy_setopt(curl, CURLOPT_WRITEDATA, page);
    return curl_easy_perform(curl);
}
