/* listeners.c - whether the member could listen on all its URLs at once; see checks.h.
 *
 * Conflicts between two URLs are found by comparing them, and not by opening both sockets. Sockets
 * conflict only once they listen, and the check must not listen, because it could take the port
 * from an etcd that is starting. If etcd is running, the check could not get its ports anyway.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "api/http/unix_path.h"
#include "base/ip.h"
#include "base/url.h"
#include "base/url_socket.h"
#include "tools/pintle/heal/own_address.h"
#include "tools/pintle/preflight/checks.h"

struct listen_url {
    const struct flag_key *flag;
    const char *url;
    const char *path;        /* of a unix socket, or NULL */
    const char *host, *port; /* if `path` is NULL */
    const struct listen_url *earlier;
};

static const char *take_text(struct arena *a, char *text)
{
    const char *copy = str_copy(a, text);
    free(text);
    return copy;
}

static void locate(struct arena *a, struct listen_url *u, bool is_for_clients)
{
    if (url_is_socket(u->url)) {
        u->path = is_for_clients ? url_address(u->url) : take_text(a, url_socket_file(u->url));
    } else {
        u->host = take_text(a, url_host_copy(u->url, &u->port));
    }
}

static bool parse_host(const char *host, struct ip *ip)
{
    return ip_parse(slice_str(str_eq(host, "localhost") ? "127.0.0.1" : host), ip);
}

static bool collide(const struct listen_url *x, const struct listen_url *y)
{
    /* Within one flag, URLs that spell the same address share a socket. */
    if (x->flag == y->flag && str_eq(url_address(x->url), url_address(y->url))) {
        return false;
    }
    if (x->path != NULL || y->path != NULL) {
        return x->path != NULL && y->path != NULL && str_eq(x->path, y->path);
    }
    unsigned long port = strtoul(x->port, NULL, 10);
    if (port == 0 || port != strtoul(y->port, NULL, 10)) {
        return false;
    }
    struct ip x_ip, y_ip;
    if (!parse_host(x->host, &x_ip) || !parse_host(y->host, &y_ip)) {
        return str_eq(x->host, y->host);
    }
    /* Addresses of different families never collide. A wildcard listener does use the port in the
     * other family too, but only if it is free there. */
    return x_ip.len == y_ip.len &&
           (ip_cmp(&x_ip, &y_ip) == 0 || ip_is_unspecified(&x_ip) || ip_is_unspecified(&y_ip));
}

/* The errno that the listener would get if it were the only one, or 0. */
static int bind_error(const struct listen_url *u)
{
    if (u->path == NULL) {
        return own_address_kernel_error(u->host, u->port);
    }
    char *parent = path_parent(u->path);
    int error = eaccess(parent, W_OK | X_OK) == 0 ? 0 : errno;
    free(parent);
    return error;
}

static void try_listener(struct preflight *p, const struct listen_url *u)
{
    struct preflight_findings *f = &p->findings;
    struct err_ctx ec = {{0}};
    enum err e = u->path != NULL ? unix_path_check(u->path, &ec) : OK;
    int error = bind_error(u);
    if (error != 0 && !(error == EADDRINUSE && p->member_may_run)) {
        e = err_set(&ec, ERR_IO, "--%s %s: bind: %s", u->flag->name, u->url, strerror(error));
    }
    preflight_absorb(f, e, ec.text);
    for (const struct listen_url *other = u->earlier; other != NULL; other = other->earlier) {
        if (collide(other, u)) {
            preflight_add(f, SEVERITY_OBSTACLE, "give each listener a port or a path of its own",
                          "--%s %s and --%s %s need the same address", other->flag->name,
                          other->url, u->flag->name, u->url);
        }
    }
}

void preflight_listeners(struct preflight *p)
{
    const struct {
        const struct flag_key *key;
        bool is_for_clients;
    } flags[] = {{OPT_LISTEN_PEER_URLS, false},
                 {OPT_LISTEN_CLIENT_URLS, true},
                 {OPT_LISTEN_CLIENT_HTTP_URLS, true},
                 {OPT_LISTEN_METRICS_URLS, false}};
    const struct listen_url *last = NULL;
    for (size_t i = 0; i < ARRAY_LEN(flags); i++) {
        STRINGS_EACH (url, flag(&p->server.config.flags, flags[i].key)->list) {
            struct listen_url *u = xarena_alloc(p->findings.arena, sizeof(*u));
            *u = (struct listen_url){.flag = flags[i].key, .url = *url, .earlier = last};
            locate(p->findings.arena, u, flags[i].is_for_clients);
            try_listener(p, u);
            last = u;
        }
    }
}
