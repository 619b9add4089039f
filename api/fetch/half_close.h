/* half_close.h - a tunnel whose two directions end by themselves.
 *
 * What        Without these calls, the server's last byte ends a call.
 * Callers     api/kube/connect, the kubelet, and fetch_wind_up.
 * Thread      the client's loop. Defined in call.c and remote.c.
 */
#ifndef API_FETCH_HALF_CLOSE_H
#define API_FETCH_HALF_CLOSE_H

#include "api/fetch/fetch.h"

/* Right after fetch_start or fetch_follow. If the call becomes a tunnel, `ended` follows the last `data`, and
 * fetch_send goes on working. `done` comes once fetch_shut has taken effect, or a write has failed. */
void fetch_on_server_end(struct fetch_call *call, void (*ended)(void *arg));
/* The server of a tunnel reads the end of the stream after what was sent. Send nothing more. */
void fetch_shut(struct fetch_call *call);
/* Whether a tunnel's server on this host has ended its output, of which some has yet to arrive. */
bool fetch_server_is_closing(const struct fetch_call *call);

#endif
