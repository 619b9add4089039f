/* flaw.c - see flaw.h. */
#include "api/tls/flaw.h"

#include <stddef.h>

/* Each flaw has a code of its own, so that the code leads back to the text. */
static const struct {
    int code;
    const char *text; /* NULL: OpenSSL's text for the code describes the flaw */
} flaws[] = {
    [TLS_NO_FLAW] = {X509_V_OK, NULL},
    [TLS_FLAW_NO_ISSUER] = {X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY, NULL},
    [TLS_FLAW_TOO_MANY] = {X509_V_ERR_CERT_CHAIN_TOO_LONG, "there are too many possible issuers"},
    [TLS_FLAW_DISTRUSTED] = {X509_V_ERR_CERT_REJECTED, NULL},
    [TLS_FLAW_MALFORMED] =
        {X509_V_ERR_INVALID_EXTENSION,
         "a name, date or extension is malformed, or a serial number is negative"},
    [TLS_FLAW_CRITICAL] = {X509_V_ERR_UNHANDLED_CRITICAL_EXTENSION,
                           "a critical extension is not supported"},
    [TLS_FLAW_KEY] = {X509_V_ERR_EE_KEY_TOO_SMALL, "a key's type or size is not supported"},
    [TLS_FLAW_ALGORITHM] = {X509_V_ERR_CA_MD_TOO_WEAK, "a signature algorithm is not supported"},
    [TLS_FLAW_NOT_YET_VALID] = {X509_V_ERR_CERT_NOT_YET_VALID, NULL},
    [TLS_FLAW_EXPIRED] = {X509_V_ERR_CERT_HAS_EXPIRED, NULL},
    [TLS_FLAW_NOT_A_CA] = {X509_V_ERR_INVALID_CA, "an issuer lacks CA:TRUE or keyCertSign"},
    [TLS_FLAW_PATH_LENGTH] = {X509_V_ERR_PATH_LENGTH_EXCEEDED, "a CA's path length is exceeded"},
    [TLS_FLAW_USAGE] = {X509_V_ERR_INVALID_PURPOSE, "an extended key usage forbids this use"},
    [TLS_FLAW_NAME_CONSTRAINT] = {X509_V_ERR_PERMITTED_VIOLATION,
                                  "a CA's name constraints forbid an alternative name"},
    [TLS_FLAW_POLICY] = {X509_V_ERR_NO_EXPLICIT_POLICY, "a required policy is missing"},
};

int tls_flaw_code(enum tls_flaw flaw)
{
    return flaws[flaw].code;
}

const char *tls_refusal_text(long code)
{
    for (size_t i = 0; i < sizeof(flaws) / sizeof(flaws[0]); i++) {
        if (flaws[i].code == code && flaws[i].text != NULL) {
            return flaws[i].text;
        }
    }
    return X509_verify_cert_error_string(code);
}
