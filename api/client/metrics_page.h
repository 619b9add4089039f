/* metrics_page.h - fetch /metrics with the TLS settings of a client.
 *
 * What        One blocking GET through libcurl.
 * Callers     pintlectl, and `pintle up`.
 * Thread      the owner of the handle.
 */
#ifndef API_CLIENT_METRICS_PAGE_H
#define API_CLIENT_METRICS_PAGE_H

#include <curl/curl.h>

#include "api/client/client.h"

#define METRICS_PAGE_BYTES_MAX (16U * 1024U * 1024U) /* over: CURLE_WRITE_ERROR */

/* Append the body at `url` to `page`. The handle keeps its connection for the next call. */
CURLcode metrics_page_get(CURL *curl, const struct client_tls *tls, const char *url,
                          uint32_t timeout_ms, struct bytes *page);
/* The same with a handle of its own. `proxy` is "" for none, or NULL for the environment's. */
CURLcode metrics_page_get_once(const struct client_tls *tls, const char *url, const char *proxy,
                               uint32_t timeout_ms, struct bytes *page);

#endif
