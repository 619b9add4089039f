/* http_old.h - HTTP paths of etcd 3.4 and older.
 *
 * What        /config/local/log changes the log level. A request for the v2 API is logged, because
 *             its 404 does not tell the operator what is wrong.
 * Callers     api/etcd/http.c, for paths that it does not know.
 * Thread      any I/O loop.
 */
#ifndef API_ETCD_HTTP_OLD_H
#define API_ETCD_HTTP_OLD_H

#include "api/etcd/internal.h"

/* Returns true when it has answered the request. */
bool http_old_handle(struct etcd_server *s, struct http_exchange *x, const struct http_request *r);

#endif
