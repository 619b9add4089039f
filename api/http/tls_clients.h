/* tls_clients.h - the verified certificates with which clients have connected to a listener.
 *
 * What        It lists every connection, whatever its protocol, and can end those whose certificate
 *             is not from a given CA. It records nothing before tls_clients_watch.
 * Callers     tls_session.c adds and removes; tools/pintle/state does the rest.
 * Thread      any, except that tls_clients_watch comes before the first connection.
 */
#ifndef API_HTTP_TLS_CLIENTS_H
#define API_HTTP_TLS_CLIENTS_H

#include <openssl/types.h>
#include <pthread.h>
#include <sys/queue.h>

#include "base/text.h"

#define TLS_CLIENTS_CLOSED_MAX 1024u /* kept for the next tls_clients_take; further ones are lost */

struct tls_connection {
    char name[65]; /* the certificate's common name; a longer one is cut */
    int64_t end_s; /* when the certificate expires */
    bool is_of_other_ca;
    int fd; /* -1: the connection has closed */
    LIST_ENTRY(tls_connection) link;
};

struct tls_clients {
    bool is_watched;
    X509 *ca;                        /* owned; may be NULL */
    pthread_mutex_t lock;            /* guards what follows */
    LIST_HEAD(, tls_connection) all; /* owned */
    size_t n_closed;
};

struct tls;
struct tls_clients *tls_clients_of(struct tls *t);
void tls_clients_deinit(struct tls_clients *c);

/* Begin to record. Unless `ca` is NULL, each certificate is checked against that PEM text. */
void tls_clients_watch(struct tls_clients *c, const char *ca);
/* Returns copies of the open connections, and of those that have closed since the last call, linked
 * in front of `rest`. With `ends_others`, it shuts down those that are of another CA. */
struct tls_connection *tls_clients_take(struct tls_clients *c, struct arena *a, bool ends_others,
                                        struct tls_connection *rest);

/* Returns NULL if nothing is recorded. `fd` must stay open until tls_clients_remove. */
struct tls_connection *tls_clients_add(struct tls_clients *c, X509 *certificate, const char *name,
                                       int fd);
void tls_clients_remove(struct tls_clients *c, struct tls_connection *connection);

#endif
