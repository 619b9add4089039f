/* bare.h - a TLS server that only sends zeros: the floor of large replies and events.
 *
 * What        "GET /N" is answered with N bytes. "GET /N?held" gets the head of that answer, and its
 *             body when the next request without "?held" comes. A connection carries one request.
 * Callers     main.c.
 * Thread      the caller's. All system calls block.
 */
#ifndef BENCH_KUBE_BARE_H
#define BENCH_KUBE_BARE_H

#include "base/err.h"

/* Serves the listening socket until a connection fails. Connections stay open, so that the cost of
 * closing them is not measured. */
MUST_CHECK enum err bare_run(int listener, const char *cert_file, const char *key_file,
                             struct err_ctx *ec);

#endif
