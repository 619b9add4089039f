/* own_chain.h - the certificates that a program sends behind its own.
 *
 * What        Those of its certificate file, or else its issuers among the trusted CAs. OpenSSL adds
 *             the latter by itself too, but then fails the handshake if one of them is too weak.
 * Callers     context.c, pem.c and curl.c, which set up every context.
 * Thread      the context's maker.
 */
#ifndef API_TLS_OWN_CHAIN_H
#define API_TLS_OWN_CHAIN_H

#include <openssl/ssl.h>
#include <stdbool.h>

/* Add an issuer from the certificate file. A weak one that no receiver could need is left out.
 * After false, OpenSSL's error queue has the reason. */
bool tls_own_chain_add(SSL_CTX *ctx, X509 *issuer);
/* If the file gave none, let each handshake take the intermediates from `trusted`, up to the first
 * that is too weak. `trusted` must live as long as `ctx`; NULL stands for the context's own store. */
void tls_own_chain_complete(SSL_CTX *ctx, X509_STORE *trusted);

#endif
