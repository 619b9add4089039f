/* internal.h - the state of the name server's shell.
 *
 * What        server.c loads and reloads, ports.c opens sockets, udp.c and tcp.c serve them,
 *             socket.c waits and forwards, and outside.c reads files and watches clusters.
 * Callers     those files.
 * Thread      the loop's.
 */
#ifndef NODE_DNS_INTERNAL_H
#define NODE_DNS_INTERNAL_H

#include <netinet/in.h>
#include <uv.h>

#include "node/dns/dns.h"
#include "node/dns/plugin.h"

/* The most UDP questions that wait for an upstream server. Further ones get REFUSED. */
#define DNS_WAITING_MAX 2048u
#define DNS_CONNECTIONS_MAX 1024u /* further TCP connections are closed at once */
/* A longer UDP question is cut off, and so counts as malformed. */
#define DNS_QUESTION_BYTES_MAX 2048u
#define DNS_SCRATCH_BYTES 4096u

union dns_socket_address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

/* A UDP and a TCP socket at one address. */
struct dns_listener {
    struct dns_server *server;
    int udp, tcp; /* -1 once closed */
    uv_poll_t udp_poll, tcp_poll;
    struct loop_timer accept_pause;
    size_t n_refs; /* references held by the two polls and by tasks */
    char name[];   /* "host:port" or ":port" */
};

struct dns_server {
    struct dns_server_config options;
    struct loop *loop;
    struct dns_host host;
    struct dns_config *config;
    struct dict listeners, http_ports; /* by address */
    struct dict clusters, files;       /* the clusters and files that outside.c watches */
    struct dict sleepers;              /* tasks that wait for a socket */
    struct arena *scratch;             /* memory for one batch of UDP questions */
    /* Running tasks: for UDP questions, for TCP connections, and for background work. */
    size_t n_waiting, n_connections, n_background;
    struct task *keeper;
    bool draining; /* it is serving out its lameduck time, and reports itself as not ready */
    bool stopping, keeper_called;
};

/* --- ports.c --- */

/* Open what the configuration needs and is not open yet. */
MUST_CHECK enum err dns_ports_open(struct dns_server *server, const struct dns_config *config,
                                   struct err_ctx *ec);
/* Close the sockets that the server's configuration does not need, or all of them if it has no
 * configuration. */
void dns_ports_prune(struct task *task, struct dns_server *server);
/* Start reading from all listeners. */
void dns_ports_serve(struct dns_server *server);
void dns_listener_unref(struct dns_listener *listener);

/* --- udp.c and tcp.c --- */

void dns_udp_readable(uv_poll_t *poll, int status, int events);
void dns_tcp_acceptable(uv_poll_t *poll, int status, int events);

/* --- socket.c; a failure sets errno --- */

/* A socket that a task waits for. */
struct dns_socket {
    struct dns_server *server;
    struct task *task;
    int fd;
    uint64_t deadline_ms;
    SSL *ssl; /* NULL without TLS */
};

union dns_socket_address dns_address_of_peer(const struct dns_peer *peer);
struct dns_peer dns_peer_of_address(const union dns_socket_address *address);
/* Read or write one DNS message over TCP, with its two-byte length prefix. */
bool dns_stream_read(const struct dns_socket *s, struct arena *a, struct slice *out);
bool dns_stream_write(const struct dns_socket *s, struct arena *a, struct slice message);
/* Make every wait fail. The server is stopping. */
void dns_sockets_interrupt(struct dns_server *server);
/* The real implementation of dns_host.exchange. */
struct dns_message *dns_exchange(struct dns_host *host, const struct dns_query *query,
                                 const struct dns_peer *peer, bool tcp, uint64_t timeout_ms);

/* --- outside.c --- */

/* Fill the server's `host`. */
void dns_outside_open(struct dns_server *server);
/* Stop watching the clusters that no configuration uses. */
void dns_outside_prune(struct dns_server *server);
void dns_outside_close(struct dns_server *server);
/* Whether a watched file has changed since it was read or this was last asked. */
bool dns_outside_changed(struct dns_server *server);

#endif
