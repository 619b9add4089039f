/* ports.c - the DNS and HTTP ports. One that a reload keeps stays open, so no query is lost. */
#include <errno.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/broker.h"
#include "base/mem.h"
#include "controllers/client/plain_port.h"
#include "node/dns/internal.h"

#define UDP_QUEUE_BYTES (2 << 20) /* the kernel cuts it to its own limit */

static const char *const http_paths[DNS_HTTP_KINDS] = {"/health", "/ready", "/metrics"};

struct http_port {
    struct dns_server *server;
    struct http_server *http;
    char address[];
};

/* With a NULL path: whether anything is served at the address. */
static bool serves_http(const struct dns_config *config, const char *address, const char *path)
{
    for (const struct dns_block *b = config != NULL ? config->blocks : NULL; b != NULL;
         b = b->next) {
        for (size_t kind = 0; kind < DNS_HTTP_KINDS; kind++) {
            if (b->http[kind] != NULL && str_eq(b->http[kind], address) &&
                (path == NULL || str_eq(path, http_paths[kind]))) {
                return true;
            }
        }
    }
    return false;
}

static bool serves_dns(const struct dns_config *config, const char *listener)
{
    for (const struct dns_site *s = config != NULL ? config->sites : NULL; s != NULL; s = s->next) {
        if (str_eq(s->listener, listener)) {
            return true;
        }
    }
    return false;
}

static void handle_http(void *arg, struct http_exchange *x, const struct http_request *r)
{
    const struct http_port *port = arg;
    const struct dns_server *server = port->server;
    bool asks_ready = str_eq(r->path, http_paths[DNS_HTTP_READY]);
    if (!serves_http(server->config, port->address, r->path)) {
        plain_port_text(x, 404, "404 page not found\n");
    } else if (str_eq(r->path, http_paths[DNS_HTTP_METRICS])) {
        plain_port_metrics(x, server->options.metrics);
    } else if (asks_ready && (server->draining || !dns_config_is_ready(server->config))) {
        plain_port_text(x, 503, server->draining ? "Shutting down" : "kubernetes");
    } else {
        plain_port_text(x, 200, "OK");
    }
}

static enum err open_http(struct dns_server *server, const char *address, struct err_ctx *ec)
{
    if (address == NULL || dict_get(&server->http_ports, slice_str(address)) != NULL) {
        return OK;
    }
    struct http_port *port = xcalloc(1, sizeof(*port) + strlen(address) + 1);
    port->server = server;
    enum err e = plain_port_open(server->loop, STRINGS(address),
                                 (struct http_handler){handle_http, port}, &port->http, ec);
    if (e != OK) {
        free(port);
        return e;
    }
    dict_put(&server->http_ports, slice_str(memcpy(port->address, address, strlen(address) + 1)),
             port);
    return OK;
}

static void set_option(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof(value)); /* not each is for each family */
}

/* -1 with errno set. */
static int open_socket(struct dns_peer peer, int type)
{
    bool everywhere = peer.ip.len == 0;
    if (everywhere && access("/proc/net/if_inet6", F_OK) != 0) {
        peer.ip.len = 4;
    }
    union dns_socket_address address = dns_address_of_peer(&peer);
    int fd = socket(address.any.sa_family, type | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return -1;
    }
    set_option(fd, IPPROTO_IPV6, IPV6_V6ONLY, 0);
    set_option(fd, IPPROTO_IP, IP_FREEBIND, 1);  /* a bridge gets its address with the first pod */
    set_option(fd, SOL_SOCKET, SO_REUSEPORT, 1); /* a reload may move from all addresses to one */
    if (type == SOCK_STREAM) {
        set_option(fd, SOL_SOCKET, SO_REUSEADDR, 1);
        set_option(fd, IPPROTO_TCP, TCP_NODELAY, 1);
    } else {
        bool four = peer.ip.len == 4;
        set_option(fd, SOL_SOCKET, SO_RCVBUF, UDP_QUEUE_BYTES);
        set_option(fd, SOL_SOCKET, SO_SNDBUF, UDP_QUEUE_BYTES);
        set_option(fd, four ? IPPROTO_IP : IPPROTO_IPV6, four ? IP_PKTINFO : IPV6_RECVPKTINFO,
                   everywhere);
    }
    if (broker_bind(fd, &address.any, sizeof(address)) != 0 ||
        (type == SOCK_STREAM && listen(fd, SOMAXCONN) != 0)) {
        int reason = errno;
        (void)close(fd);
        errno = reason;
        return -1;
    }
    return fd;
}

static enum err open_listener(struct dns_server *server, const struct dns_site *site,
                              struct err_ctx *ec)
{
    struct slice name = slice_str(site->listener);
    if (dict_get(&server->listeners, name) != NULL) {
        return OK;
    }
    int udp = open_socket(site->address, SOCK_DGRAM);
    int tcp = udp >= 0 ? open_socket(site->address, SOCK_STREAM) : -1;
    if (tcp < 0) {
        enum err e =
            err_set(ec, err_from_errno(errno), "listen %s: %s", site->listener, strerror(errno));
        (void)close(udp);
        return e;
    }
    struct dns_listener *l = xalloc(sizeof(*l) + name.len + 1);
    *l = (struct dns_listener){.server = server, .udp = udp, .tcp = tcp, .n_refs = 2};
    ASSERT(uv_poll_init(loop_uv(server->loop), &l->udp_poll, udp) == 0);
    ASSERT(uv_poll_init(loop_uv(server->loop), &l->tcp_poll, tcp) == 0);
    l->udp_poll.data = l->tcp_poll.data = l;
    dict_put(&server->listeners, slice_str(memcpy(l->name, name.data, name.len + 1)), l);
    log_info(server->options.log, "serving DNS", F_STR("address", l->name));
    return OK;
}

static void on_poll_closed(uv_handle_t *handle)
{
    dns_listener_unref(handle->data);
}

static void close_listener(struct dns_listener *l)
{
    dict_remove(&l->server->listeners, slice_str(l->name));
    loop_timer_clear(l->server->loop, &l->accept_pause);
    uv_close((uv_handle_t *)&l->udp_poll, on_poll_closed);
    uv_close((uv_handle_t *)&l->tcp_poll, on_poll_closed);
    (void)close(l->udp);
    (void)close(l->tcp);
    l->udp = l->tcp = -1;
}

enum err dns_ports_open(struct dns_server *server, const struct dns_config *config,
                        struct err_ctx *ec)
{
    enum err e = OK;
    for (const struct dns_site *site = config->sites; site != NULL && e == OK; site = site->next) {
        e = open_listener(server, site, ec);
        for (size_t kind = 0; kind < DNS_HTTP_KINDS && e == OK; kind++) {
            e = open_http(server, site->block->http[kind], ec);
        }
    }
    return e;
}

void dns_ports_prune(struct task *task, struct dns_server *server)
{
    for (size_t i = server->listeners.n; i-- > 0;) {
        struct dns_listener *listener = server->listeners.entries[i].value;
        if (!serves_dns(server->config, listener->name)) {
            close_listener(listener);
        }
    }
    for (size_t i = server->http_ports.n; i-- > 0;) {
        struct http_port *port = server->http_ports.entries[i].value;
        if (!serves_http(server->config, port->address, NULL)) {
            plain_port_close(task, &port->http);
            free(dict_remove(&server->http_ports, slice_str(port->address)));
        }
    }
}

void dns_ports_serve(struct dns_server *server)
{
    DICT_EACH_VALUE (struct dns_listener, listener, &server->listeners) {
        ASSERT(uv_poll_start(&listener->udp_poll, UV_READABLE, dns_udp_readable) == 0);
        ASSERT(uv_poll_start(&listener->tcp_poll, UV_READABLE, dns_tcp_acceptable) == 0);
    }
}

void dns_listener_unref(struct dns_listener *listener)
{
    if (--listener->n_refs == 0) {
        free(listener);
    }
}
