/* alpn.h - the ALPN name by which a member knows Pintle's own clients.
 *
 * What        Our clients offer it behind h2, and no server selects it. A member that is not ready
 *             completes only their handshakes for HTTP/2 (http_config.is_ready). It grants no
 *             rights, so any client may offer it.
 * Callers     api/client, api/http.   Thread  a constant.
 */
#ifndef API_TLS_ALPN_H
#define API_TLS_ALPN_H

#define TLS_OWN_PROTOCOL "pintle"

#endif
