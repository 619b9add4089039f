/* url.h - the parts of a URL that a client needs.
 *
 * What        Splits http and https URLs. User information is refused.
 * Callers     api/fetch and its users.
 * Thread      any.
 */
#ifndef API_FETCH_URL_H
#define API_FETCH_URL_H

#include "base/slice.h"

#define FETCH_HOST_BYTES 256u /* with the NUL; a longer name is malformed */

struct fetch_address {
    char host[FETCH_HOST_BYTES]; /* without brackets */
    uint16_t port;
};

struct fetch_url {
    bool secure;
    struct fetch_address address;
    struct slice authority; /* as written; borrowed from the URL */
    struct slice target;    /* path and query, may be empty; borrowed from the URL */
};

/* Both return false for malformed text. */
bool fetch_url_parse(const char *url, struct fetch_url *out);
/* "host", "host:port" or "[::1]:port". */
bool fetch_address_parse(struct slice text, uint16_t default_port, struct fetch_address *out);

#endif
