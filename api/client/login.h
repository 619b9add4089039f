/* login.h - log a connection in with a user's password.
 *
 * What        One call of Auth/Authenticate. Its token goes with all later calls of the connection.
 * Callers     discovery, `pintle up`, and the benchmarks.
 * Thread      the client's.
 */
#ifndef API_CLIENT_LOGIN_H
#define API_CLIENT_LOGIN_H

#include "api/client/client.h"

/* A cluster without authentication needs no token, so that is OK too.
 * Errors: ERR_AUTH_FAILED, with the server's text; ERR_IO. */
MUST_CHECK enum err client_log_in(struct client *c, const char *user, const char *password,
                                  uint32_t timeout_ms, struct err_ctx *ec);
/* Whether a call was refused for its user. It has had no effect, and may be repeated after a login. */
bool client_needs_login(const struct client_status *status);

#endif
