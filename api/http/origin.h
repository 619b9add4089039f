/* origin.h - which exchanges came over the same connection.
 *
 * What        An identity for the lines of api/http/workers.h.
 * Callers     api/gateway.
 * Thread      the connection's loop.
 */
#ifndef API_HTTP_ORIGIN_H
#define API_HTTP_ORIGIN_H

#include "api/http/exchange.h"

/* Only to be compared. NULL: it has no connection. */
const void *http_exchange_connection(const struct http_exchange *x);

#endif
