/* expect.h - a client's check of the server: its chain, and then its name.
 *
 * What        Wraps tls_chain_verify. If no host is expected, every server is refused.
 * Callers     every TLS client. tls_context_create installs the check in a client's context.
 * Thread      the handshake's.
 */
#ifndef API_TLS_EXPECT_H
#define API_TLS_EXPECT_H

#include <openssl/ssl.h>

/* Returns 1 if the chain is trusted and the certificate is valid for the host. Otherwise the error
 * is set in `x`. `revoked` is as in tls_chain_verify. */
int tls_expect_check(X509_STORE_CTX *x, const char *host, void *revoked);

/* Sets the host that the server's certificate must be valid for, and sends it as SNI unless it is
 * an IP address. `host` is borrowed until the handshake ends. It is stored as the application data
 * of `ssl`, which the caller therefore cannot use. */
void tls_expect_host(SSL *ssl, const char *host);
/* Runs tls_expect_check for the host given to tls_expect_host. It has the signature that
 * SSL_CTX_set_cert_verify_callback needs. */
int tls_expect_verify(X509_STORE_CTX *x, void *revoked);

#endif
