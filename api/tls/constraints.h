/* constraints.h - alternative names, and a CA's constraints on them, by Go's rules.
 *
 * What        OpenSSL's NAME_CONSTRAINTS_check differs in both directions. It also constrains the
 *             subject, lets a wildcard cover an excluded name, and does not apply a constraint on
 *             URIs or email addresses to subdomains.
 * Callers     form.c, path.c.
 * Thread      any.
 */
#ifndef API_TLS_CONSTRAINTS_H
#define API_TLS_CONSTRAINTS_H

#include <openssl/x509v3.h>

#include "base/slice.h"

/* Go knows DNS names, IP addresses, email addresses and URIs. */
enum tls_names_form {
    TLS_NAMES_UNDERSTOOD,
    TLS_NAMES_UNKNOWN, /* no alternative name is of a known type, or some constraint is not */
    TLS_NAMES_MALFORMED,
};

static inline struct slice tls_string_bytes(const ASN1_STRING *string)
{
    return slice_of(ASN1_STRING_get0_data(string), (size_t)ASN1_STRING_length(string));
}

enum tls_names_form tls_alt_names_form(X509_EXTENSION *extension);
enum tls_names_form tls_constraints_form(X509_EXTENSION *extension);

/* Whether each CA of `path`, which begins with the leaf, allows the names of all certificates
 * before it. All must have passed tls_form_flaw. Each comparison takes one from *budget, and the
 * result is false if that runs out. */
bool tls_constraints_allow(STACK_OF(X509) * path, int64_t *budget);

#endif
