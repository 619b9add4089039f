/* name.h - is a certificate for this host?
 *
 * What        The rules of Go's x509.Certificate.VerifyHostname. The chain is not looked at.
 * Callers     every TLS client through expect.h; listeners, for allowed host names and for SNI.
 * Thread      any.
 * Manual      docs/reference/etcd-differences.md
 */
#ifndef API_TLS_NAME_H
#define API_TLS_NAME_H

#include <openssl/x509.h>
#include <stdbool.h>

#include "base/slice.h"

/* An IP address, which may be in brackets, must equal an IP SAN. Any other host is compared with the
 * DNS SANs, ignoring ASCII case. If both names are well formed, a first label "*" stands for one
 * label, and the host may end with a dot. The common name never counts. */
bool tls_name_matches(X509 *leaf, const char *host);
/* Whether a DNS SAN spells out `name`. A wildcard does not count. */
bool tls_name_is_listed(X509 *leaf, const char *name);
/* The subject's last common name, for the caller to free. NULL if there is none, or if it is empty
 * or contains a NUL. */
char *tls_common_name(X509 *cert);

struct slice tls_name_without_final_dot(struct slice name);

#endif
