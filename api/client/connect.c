/* connect.c - from a target's text to a connected socket. */
#include "api/client/client_internal.h"

#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include "api/client/detour.h"
#include "api/fetch/proxy.h"
#include "api/srv/resolve.h"
#include "base/clock.h"
#include "base/connect.h"

#define NEXT_ADDRESS_MS 250u /* the head start of one address over the next (RFC 8305) */

/* Returns the attempt's socket, or -1 with the reason in `ec`. */
static int socket_of(struct connect_attempt attempt, struct err_ctx *ec)
{
    if (attempt.fd < 0) {
        (void)err_set(ec, ERR_IO, "%s: %s", attempt.call, strerror(attempt.error));
    }
    return attempt.fd;
}

/* Take the attempts that have ended out of the list. Returns a connected socket, or -1. */
static int take_connected(struct pollfd *attempts, size_t *n, struct err_ctx *ec)
{
    for (size_t i = *n; i-- > 0;) {
        if (attempts[i].revents == 0) {
            continue;
        }
        int fd = attempts[i].fd;
        attempts[i] = attempts[--*n];
        int error = connect_error(fd);
        if (error == 0) {
            (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){1}, sizeof(int)); /* only latency */
            return fd;
        }
        (void)err_set(ec, ERR_IO, "connect: %s", strerror(error));
        (void)close(fd);
    }
    return -1;
}

/* The next address is tried when one has failed or had its head start. The first to connect wins. */
static enum err race(const struct resolved *found, uint64_t deadline_ms, int *fd,
                     struct err_ctx *ec)
{
    struct pollfd attempts[RESOLVE_ADDRESSES_MAX];
    size_t n = 0;
    enum err e = ERR_IO;
    *fd = -1;
    for (size_t next = 0; *fd < 0 && (n > 0 || next < found->n);) {
        uint64_t now = clock_now_ms(clock_real());
        if (now >= deadline_ms) {
            e = err_set(ec, ERR_DEADLINE, "no connection in time");
            break;
        }
        if (next < found->n) {
            const struct host_address *a = &found->addresses[next++];
            attempts[n] = (struct pollfd){.fd = socket_of(connect_begin(&a->any, a->len), ec), .events = POLLOUT};
            if (attempts[n].fd < 0) {
                continue;
            }
            n++;
        }
        uint64_t share_ms = (deadline_ms - now) / (found->n - next + 1);
        if (poll(attempts, n, (int)(share_ms < NEXT_ADDRESS_MS ? share_ms : NEXT_ADDRESS_MS)) > 0) {
            *fd = take_connected(attempts, &n, ec);
        }
    }
    for (size_t i = 0; i < n; i++) {
        (void)close(attempts[i].fd);
    }
    return *fd >= 0 ? OK : e;
}

/* A unix socket connects or fails at once. */
static enum err dial_unix(const char *path, int *fd, struct err_ctx *ec)
{
    size_t n = strlen(path);
    if (n == 0 || n >= sizeof((struct sockaddr_un){0}.sun_path)) {
        return err_set(ec, ERR_INVALID, "socket path of %zu bytes", n);
    }
    *fd = socket_of(connect_to_path(path), ec);
    return *fd >= 0 ? OK : ERR_IO;
}

static enum err dial_tcp(const char *host_port, uint64_t deadline_ms, int *fd, struct err_ctx *ec)
{
    const char *colon = strrchr(host_port, ':');
    if (colon == NULL || colon[1] == '\0') {
        return err_set(ec, ERR_INVALID, "no port in \"%s\"", host_port);
    }
    const char *start = host_port;
    size_t n = (size_t)(colon - host_port);
    if (n >= 2 && start[0] == '[' && start[n - 1] == ']') {
        start++;
        n -= 2;
    }
    char host[NAME_MAX_BYTES];
    if (n == 0 || n >= sizeof(host)) {
        return err_set(ec, ERR_INVALID, "host name of %zu bytes", n);
    }
    memcpy(host, start, n);
    host[n] = '\0';

    char *end = NULL;
    unsigned long port = strtoul(colon + 1, &end, 10);
    if (*end != '\0' || port > UINT16_MAX) {
        return err_set(ec, ERR_INVALID, "invalid port in \"%s\"", host_port);
    }
    struct resolved found = {.n = 1};
    uint64_t now = clock_now_ms(clock_real());
    if (!resolve_literal(host, (uint16_t)port, found.addresses) &&
        resolve_wait(host, (uint16_t)port, now < deadline_ms ? deadline_ms - now : 1, &found) != OK) {
        return err_set(ec, found.err == ERR_NOT_FOUND ? ERR_INVALID : found.err, "%s",
                       found.ec.text);
    }
    return race(&found, deadline_ms, fd, ec);
}

/* The proxy resolves the server's name. */
static enum err dial_by_proxy(const char *host_port, uint64_t deadline_ms, int *fd, struct err_ctx *ec)
{
    struct fetch_url server = {.secure = true};
    struct fetch_proxy proxy;
    if (!fetch_address_parse(slice_str(host_port), 0, &server.address) || server.address.port == 0) {
        return err_set(ec, ERR_INVALID, "no host and port in \"%s\"", host_port);
    }
    const char *fault = fetch_proxy_from_environment(&server, &proxy);
    if (fault != NULL) {
        return err_set(ec, ERR_INVALID, "HTTPS_PROXY: %s", fault);
    }
    if (!fetch_proxy_is_set(&proxy)) {
        return dial_tcp(host_port, deadline_ms, fd, ec);
    }
    char address[FETCH_HOST_BYTES + sizeof("[]:65535")];
    (void)snprintf(address, sizeof(address), strchr(proxy.address.host, ':') != NULL ? "[%s]:%u" : "%s:%u", proxy.address.host, proxy.address.port);
    enum err e = dial_tcp(address, deadline_ms, fd, ec);
    if (e == OK) {
        e = client_tunnel(*fd, host_port, proxy.lines, deadline_ms, ec);
    }
    return err_wrap(ec, e, "through the proxy %s", address);
}

static bool is_set(const char *variable)
{
    const char *value = getenv(variable);
    return value != NULL && value[0] != '\0';
}

struct scheme {
    const char *prefix;
    bool is_unix, secure, plain;
};

/* Longer prefixes before what they begin with. */
static const struct scheme schemes[] = {
    {"unixs://", true, true, false}, {"unixs:", true, true, false},   {"unix://", true, false, false},
    {"unix:", true, false, false},   {"https://", false, true, false}, {"http://", false, false, true},
    {"", false, false, false},
};

static const struct scheme *scheme_of(const char *target)
{
    const struct scheme *s = schemes;
    while (strncmp(target, s->prefix, strlen(s->prefix)) != 0) {
        s++;
    }
    return s;
}

/* The host of "host:port", without brackets; of a path its last part up to a colon. */
static void host_of(const char *text, bool is_unix, char host[NAME_MAX_BYTES])
{
    const char *slash = is_unix ? strrchr(text, '/') : NULL;
    const char *start = slash != NULL ? slash + 1 : text;
    const char *end = strrchr(start, ':');
    if (end == NULL) {
        end = start + strlen(start);
    }
    if (end - start >= 2 && start[0] == '[' && end[-1] == ']') {
        start++;
        end--;
    }
    (void)snprintf(host, NAME_MAX_BYTES, "%.*s", (int)(end - start), start);
}

enum err client_dial(struct client *c, const char *target, const struct client_options *o,
                     uint32_t timeout_ms, struct err_ctx *ec)
{
    uint64_t deadline_ms = clock_now_ms(clock_real()) + timeout_ms;
    const struct scheme *s = scheme_of(target);
    const char *rest = target + strlen(s->prefix);
    size_t n = strlen(rest);
    enum err e = OK;
    if (!s->is_unix && n >= NAME_MAX_BYTES) {
        return err_set(ec, ERR_INVALID, "target of %zu bytes", n);
    }
    (void)snprintf(c->authority, sizeof(c->authority), "%s", s->is_unix ? "localhost" : rest);
    const char *detour = detour_target(o->tls.detour, rest);
    e = s->is_unix                       ? dial_unix(rest, &c->fd, ec)
        : detour != NULL                ? dial_tcp(detour, deadline_ms, &c->fd, ec)
        : o->proxy == CLIENT_PROXY_USED ? dial_by_proxy(rest, deadline_ms, &c->fd, ec)
                                        : dial_tcp(rest, deadline_ms, &c->fd, ec);
    if (e != OK && !s->is_unix && o->proxy == CLIENT_PROXY_OFFERED && (is_set("HTTPS_PROXY") || is_set("https_proxy"))) {
        return err_wrap(ec, e, "connect to %s directly (HTTPS_PROXY is ignored without --use-https-proxy)", target);
    }
    if (e == OK && !s->plain && (s->secure || o->secure)) {
        char host[NAME_MAX_BYTES];
        host_of(rest, s->is_unix, host);
        e = client_wire_secure(c, &o->tls, host, deadline_ms, ec);
    }
    return err_wrap(ec, e, "connect to %s", target);
}
