/* plain_port.h - an HTTP port without TLS that can close while its loop goes on.
 *
 * What        Ports for health checks and metrics, which come and go with the configuration.
 * Callers     node/proxy, node/dns.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_CLIENT_PLAIN_PORT_H
#define CONTROLLERS_CLIENT_PLAIN_PORT_H

#include "api/http/server.h"
#include "api/task/task.h"
#include "base/metrics.h"

#define PLAIN_PORT_CONNECTIONS_MAX 256u /* further clients wait */
#define PLAIN_PORT_BODY_BYTES_MAX 4096u /* a longer body is dropped */

/* Each address is "host:port", "[host]:port" or ":port". The list ends with NULL. */
MUST_CHECK enum err plain_port_open(struct loop *loop, const char *const *addresses,
                                    struct http_handler handler, struct http_server **out,
                                    struct err_ctx *ec);
/* Returns when the addresses are free again. Accepts NULL. */
void plain_port_close(struct task *task, struct http_server **port);

/* Answer with plain text. */
void plain_port_text(struct http_exchange *x, int status, const char *text);
/* Answer with Prometheus' exposition. */
void plain_port_metrics(struct http_exchange *x, struct metrics *metrics);

#endif
