/* chain.h - is a certificate signed by somebody who is trusted?
 *
 * What        The one verifier. It accepts a chain that Go would accept (path.h), unless a certificate is revoked.
 * Callers     every client and listener. The context must refer to an SSL, which says whether the certificate is a client's.
 * Thread      the handshake's.
 */
#ifndef API_TLS_CHAIN_H
#define API_TLS_CHAIN_H

#include <openssl/x509_vfy.h>

/* In the place of X509_verify_cert: 1 if it holds, else the context has the error. The shape is
 * SSL_CTX_set_cert_verify_callback's. `revoked` is NULL, or a struct tls_file whose serial numbers are refused. */
int tls_chain_verify(X509_STORE_CTX *x, void *revoked);

#endif
