/* old_name.h - names that Go refuses, but that release 0.5 accepted.
 *
 * What        The laxer rules of OpenSSL and libcurl. Each caller names the rule that it had, so
 *             none of them spreads to another place.
 * Callers     expect.c and api/http/tls_check.c, after tls_name_matches has refused.
 * Thread      any.
 * Manual      docs/internals/etcd-differences.md
 */
#ifndef API_TLS_OLD_NAME_H
#define API_TLS_OLD_NAME_H

#include <openssl/x509.h>
#include <stdbool.h>

enum tls_old_rule {
    TLS_OLD_CLIENT,  /* the host ".example.com" stands for any name below it */
    TLS_OLD_ALLOWED, /* the same, and a wildcard may be part of a label */
    TLS_OLD_LIBCURL, /* a SAN may end with a dot, and the common name counts if there are no SANs */
};

bool tls_old_name_matches(X509 *leaf, const char *host, enum tls_old_rule rule);

#endif
