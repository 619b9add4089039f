/* tls_clients.c - see tls_clients.h. */
#include "api/http/tls_clients.h"

#include <openssl/err.h>
#include <stdlib.h>
#include <sys/socket.h>

#include "api/tls/issue.h"
#include "api/tls/pem.h"
#include "base/mem.h"

void tls_clients_deinit(struct tls_clients *c)
{
    for (struct tls_connection *x = LIST_FIRST(&c->all), *next = NULL; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        free(x);
    }
    X509_free(c->ca);
}

void tls_clients_watch(struct tls_clients *c, const char *ca)
{
    *c = (struct tls_clients){.is_watched = true,
                              .ca = ca != NULL ? tls_pem_certificate(slice_str(ca)) : NULL,
                              .lock = PTHREAD_MUTEX_INITIALIZER};
}

struct tls_connection *tls_clients_take(struct tls_clients *c, struct arena *a, bool ends_others,
                                        struct tls_connection *rest)
{
    (void)pthread_mutex_lock(&c->lock);
    for (struct tls_connection *x = LIST_FIRST(&c->all), *next = NULL; x != NULL; x = next) {
        next = LIST_NEXT(x, link);
        struct tls_connection *copy = xarena_alloc(a, sizeof(*copy));
        *copy = *x;
        LIST_NEXT(copy, link) = rest;
        rest = copy;
        if (x->fd < 0) {
            LIST_REMOVE(x, link);
            free(x);
        } else if (ends_others && x->is_of_other_ca) {
            (void)shutdown(x->fd, SHUT_RDWR); /* its loop then sees the end, and closes it */
        }
    }
    c->n_closed = 0;
    (void)pthread_mutex_unlock(&c->lock);
    return rest;
}

struct tls_connection *tls_clients_add(struct tls_clients *c, X509 *certificate, const char *name,
                                       int fd)
{
    if (!c->is_watched || fd < 0) {
        return NULL;
    }
    struct tls_connection *x = xcalloc(1, sizeof(*x));
    (void)snprintf(x->name, sizeof(x->name), "%s", str_or(name, ""));
    x->end_s = tls_seconds_of(X509_get0_notAfter(certificate));
    /* The signature decides, because any CA can give an issuer the name of another. */
    x->is_of_other_ca = c->ca != NULL && X509_verify(certificate, X509_get0_pubkey(c->ca)) != 1;
    ERR_clear_error();
    x->fd = fd;
    (void)pthread_mutex_lock(&c->lock);
    LIST_INSERT_HEAD(&c->all, x, link);
    (void)pthread_mutex_unlock(&c->lock);
    return x;
}

void tls_clients_remove(struct tls_clients *c, struct tls_connection *connection)
{
    if (connection == NULL) {
        return;
    }
    (void)pthread_mutex_lock(&c->lock);
    connection->fd = -1;
    if (++c->n_closed > TLS_CLIENTS_CLOSED_MAX) {
        LIST_REMOVE(connection, link);
        free(connection);
    }
    (void)pthread_mutex_unlock(&c->lock);
}
