/* form.h - what Go requires of a single certificate, beyond what OpenSSL does to parse it.
 *
 * What        Without these checks, the search for a path would accept chains that neither
 *             Go nor OpenSSL accepts.
 * Callers     path.c, policy.c.
 * Thread      any.
 */
#ifndef API_TLS_FORM_H
#define API_TLS_FORM_H

#include <stdbool.h>

#include "api/tls/flaw.h"

/* Why x509.ParseCertificate would fail. */
enum tls_flaw tls_form_flaw(X509 *cert);
/* Whether Go handles each of its critical extensions. */
bool tls_form_is_understood(const X509 *cert);
/* Whether Go verifies signatures with its key, and the key has that many bits of security. */
bool tls_form_has_usable_key(const X509 *cert, int security_bits);
/* The same for the algorithm of its signature. */
bool tls_form_has_usable_signature(X509 *cert, int security_bits);

/* Byte for byte. X509_NAME_cmp would ignore case, spaces and the types of strings. */
bool tls_form_is_same_name(const X509_NAME *x, const X509_NAME *y);

#endif
