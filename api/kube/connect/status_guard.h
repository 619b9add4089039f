/* status_guard.h - makes the SPDY client of an exec or attach notice a session that breaks off.
 *
 * What        Clients take an empty error stream for success. So the guard inserts a space into
 *             that stream as soon as it is open. A JSON Status may follow a space. But if the
 *             session breaks off, the space alone is invalid JSON, and the client reports a
 *             failure.
 * Callers     forward.c.
 * Thread      its owner's.
 */
#ifndef API_KUBE_CONNECT_STATUS_GUARD_H
#define API_KUBE_CONNECT_STATUS_GUARD_H

#include "api/kube/connect/spdy.h"

/* Zero-initialise, and set `is_waiting` if the protocol's error stream carries JSON. */
struct status_guard {
    bool is_waiting;      /* the server has yet to accept the client's first stream */
    uint8_t opening[128]; /* the client's first bytes */
    size_t n_opening;
    struct spdy_reader reader;
};

void status_guard_from_client(struct status_guard *guard, struct slice piece);
/* Append what the client gets for these bytes of the server. */
void status_guard_from_server(struct status_guard *guard, struct slice piece, struct bytes *out);

#endif
