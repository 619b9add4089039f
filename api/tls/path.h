/* path.h - search for a certification path, as Go's x509.Verify does.
 *
 * What        Tries every certificate with the issuer's name, trusted ones first, until a path is
 *             valid. Key identifiers only order the candidates. Any trusted certificate ends a
 *             path, regardless of its issuer. See api/README.md, "Certificates".
 * Callers     chain.c.
 * Thread      the owner of the context.
 * Invariants  OpenSSL's error queue is left as it was.
 */
#ifndef API_TLS_PATH_H
#define API_TLS_PATH_H

#include <stdbool.h>

#include "api/tls/flaw.h"

#define TLS_CANDIDATES_MAX 100 /* issuers tried in one search, as in Go; over: TLS_FLAW_TOO_MANY */

/* Searches for a path from the certificate of `x` to a trusted one. On success the path becomes the
 * verified chain of `x`, which is otherwise unchanged. Of the verification parameters of `x`, only
 * the time and the security level apply. The host name is checked in expect.h. */
enum tls_flaw tls_path_find(X509_STORE_CTX *x, bool of_client);

#endif
