/* own_address.c - see own_address.h. */
#include "tools/pintle/heal/own_address.h"

#include <errno.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "base/local_address.h"
#include "base/url.h"
#include "base/url_socket.h"

/* *out is the socket, also if it could not be bound, or -1. */
static int bind_socket(const char *host, const char *port, int *out)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV,
                                   .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    if (getaddrinfo(strcmp(host, "localhost") == 0 ? "127.0.0.1" : host, port, &hints, &found) !=
        0) {
        return EINVAL;
    }
    const int on = 1, off = 0;
    int fd = *out = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd >= 0 && found->ai_family == AF_INET6) {
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof(off));
    }
    bool bound = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
                 bind(fd, found->ai_addr, found->ai_addrlen) == 0;
    int error = bound ? 0 : errno;
    freeaddrinfo(found);
    return error;
}

int own_address_kernel_error(const char *host, const char *port)
{
    int fd = -1;
    int error = bind_socket(host, port, &fd);
    if (fd >= 0) {
        (void)close(fd);
    }
    return error;
}

int own_address_bind_error(const char *host, const char *port)
{
    return local_address_is_missing(host) ? EADDRNOTAVAIL : own_address_kernel_error(host, port);
}

static int listen_at(const char *host, const char *port)
{
    int fd = -1;
    if ((bind_socket(host, port, &fd) != 0 || listen(fd, SOMAXCONN) != 0) && fd >= 0) {
        (void)close(fd);
        fd = -1;
    }
    return fd;
}

int own_address_listen(const char *url)
{
    const char *port = NULL;
    char *host = url_host_copy(url, &port);
    int fd = strcmp(host, "0.0.0.0") == 0 ? listen_at("::", port) : -1;
    fd = fd >= 0 ? fd : listen_at(host, port);
    free(host);
    return fd;
}

void own_address_end_claim(void)
{
    const char *fd = getenv(OWN_ADDRESS_CLAIM);
    if (fd != NULL) {
        (void)close((int)strtol(fd, NULL, 10));
        (void)unsetenv(OWN_ADDRESS_CLAIM); /* a restart in place must not close another file */
    }
}

static bool is_wildcard(const char *address, const char *colon_port)
{
    const char *colon = strrchr(address, ':');
    return colon != NULL && strcmp(colon, colon_port) == 0 &&
           (strstr(address, "0.0.0.0:") == address || strstr(address, "[::]:") == address);
}

static bool same_socket(const char *x, const char *y)
{
    char *files[] = {url_socket_file(x), url_socket_file(y)};
    bool same = strcmp(files[0], files[1]) == 0;
    free(files[0]);
    free(files[1]);
    return same;
}

static bool leads_to(const char *url, const char *listen_url, bool listening)
{
    if (url_is_socket(url) || url_is_socket(listen_url)) {
        return url_is_socket(url) && url_is_socket(listen_url) && same_socket(url, listen_url);
    }
    const char *address = url_address(url);
    const char *listener = url_address(listen_url);
    const char *colon = strrchr(address, ':');
    if (colon == NULL || (strcmp(address, listener) != 0 && !is_wildcard(listener, colon))) {
        return false;
    }
    char *host = url_host_copy(url, NULL);
    bool local = own_address_bind_error(host, listening ? "0" : colon + 1) == 0;
    free(host);
    return local;
}

bool own_address_among(char *const *urls, char *const *listen, bool listening)
{
    for (; *urls != NULL; urls++) {
        for (char *const *listener = listen; *listener != NULL; listener++) {
            if (leads_to(*urls, *listener, listening)) {
                return true;
            }
        }
    }
    return false;
}
