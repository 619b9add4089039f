/* pem.h - certificates and keys from PEM text in memory.
 *
 * What        Fills OpenSSL's stores and contexts. Blocks of other types are skipped, as in Go.
 * Callers     api/http, api/fetch.
 * Thread      any.
 */
#ifndef API_TLS_PEM_H
#define API_TLS_PEM_H

#include <openssl/ssl.h>

#include "base/err.h"
#include "base/slice.h"

/* Trust every certificate of `pem`. Errors: ERR_INVALID, there is none. */
MUST_CHECK enum err tls_pem_trust(X509_STORE *store, struct slice pem, struct err_ctx *ec);
/* Present this chain, leaf first. Errors: ERR_INVALID. */
MUST_CHECK enum err tls_pem_use_pair(SSL_CTX *ctx, struct slice chain, struct slice key,
                                     struct err_ctx *ec);

#endif
