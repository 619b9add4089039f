/* names.h - c-ares in place of libcurl's resolver, which blocks a thread for each lookup.
 *
 * What        A transfer that needs a lookup fails at once and sets `wanted`. Its owner resolves
 *             `host`, hands the addresses over and runs the transfer again. A transfer over a kept
 *             connection, or to a name in libcurl's cache, needs no lookup.
 * Callers     api/peer/net.c; tools/pintle, before there is a transport.
 * Thread      the transfer's.
 */
#ifndef API_PEER_NAMES_H
#define API_PEER_NAMES_H

#include <curl/curl.h>

#include "api/srv/resolve.h"

struct peer_name {
    char *host, *port;            /* owned; NULL: the URL has none */
    struct curl_slist *addresses; /* owned */
    bool wanted;
};

/* Take over the lookups of `easy`, a transfer to `url`. `name` must outlive the transfer. */
void peer_name_init(struct peer_name *name, CURL *easy, const char *url);
void peer_name_deinit(struct peer_name *name);
/* Give the transfer the addresses of a successful lookup. Once. */
void peer_name_answer(struct peer_name *name, CURL *easy, const struct resolved *result);

/* curl_easy_perform, which first waits up to `timeout_ms` for the lookup. Once for each `easy`. */
CURLcode peer_name_perform(CURL *easy, const char *url, uint64_t timeout_ms);

#endif
