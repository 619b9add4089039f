/* flaw.h - why Go's crypto/x509 refuses a chain of certificates.
 *
 * What        Lists the reasons ("flaws"), and words them for an error message.
 * Callers     the verifier, and the clients and listeners that report its verdict.
 * Thread      any.
 */
#ifndef API_TLS_FLAW_H
#define API_TLS_FLAW_H

#include <openssl/x509.h>
#include <stdbool.h>

enum tls_flaw {
    TLS_NO_FLAW,
    TLS_FLAW_NO_ISSUER,
    TLS_FLAW_TOO_MANY,
    TLS_FLAW_DISTRUSTED,
    TLS_FLAW_MALFORMED,
    TLS_FLAW_CRITICAL,
    TLS_FLAW_KEY,
    TLS_FLAW_ALGORITHM,
    TLS_FLAW_NOT_YET_VALID,
    TLS_FLAW_EXPIRED,
    TLS_FLAW_NOT_A_CA,
    TLS_FLAW_PATH_LENGTH,
    TLS_FLAW_USAGE,
    TLS_FLAW_NAME_CONSTRAINT,
    TLS_FLAW_POLICY,
};

static inline bool tls_flaw_is_of_date(enum tls_flaw flaw)
{
    return flaw == TLS_FLAW_NOT_YET_VALID || flaw == TLS_FLAW_EXPIRED;
}

/* The closest of OpenSSL's X509_V_ERR codes. */
int tls_flaw_code(enum tls_flaw flaw);
/* Why the verifier has refused a certificate with this X509_V_ERR code. The text is static. */
const char *tls_refusal_text(long code);

#endif
