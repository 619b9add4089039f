/* secure.h - TLS of this member's own requests to others, and the address they come from.
 *
 * What        Files and rules for libcurl. The files are a struct tls, so they are read and renewed as a listener's are.
 * Callers     api/peer/net.c; tools/pintle, which makes it of flags and uses it before there is a transport.   Thread  immutable.
 * Source      etcd-server.md 7.2: the address's own host has to stand in the other's certificate.
 */
#ifndef API_PEER_SECURE_H
#define API_PEER_SECURE_H

#include <curl/curl.h>

#include "api/http/tls.h"

/* Texts may be NULL for none. */
struct peer_tls {
    struct tls *files; /* made with `calls`, borrowed: our certificate, and whom we trust. NULL: none, and whom the system trusts */
    const char *server_name; /* that the other's certificate has to be for; none: the host of its address */
    const char *ciphers; /* of TLS 1.2, from tls_ciphers; none: the usual */
    enum tls_version min, max;
    bool insecure; /* the other's certificate is not looked at */
    const char *local_address; /* an IP of this host that connections are made from; none: as the system chooses */
};

/* `tls` may be NULL: no certificate of one's own, and the system's authorities. Texts are copied; *tls has to outlive `easy`. */
void peer_tls_apply(CURL *easy, const struct peer_tls *tls);
/* X509_V_OK, or why the revocation list or the allowed names of `files`, a struct tls that has been read, refuse a member. */
int peer_tls_check(X509_STORE_CTX *x, void *files);

#endif
