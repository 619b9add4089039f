/* credentials.h - this host's key, which never leaves it, and the certificates for that key.
 *
 * What        The request for certificates, the files of the answer, and the key's fingerprint.
 * Callers     joins, the node's renewals, and the server that certifies them.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_KEYS_ACT_CREDENTIALS_H
#define CLUSTER_KEYS_ACT_CREDENTIALS_H

#include "api/kube/object/val.h"
#include "cluster/host/act/host.h"

struct x509_st; /* OpenSSL's X509 */

#define HOST_ADDRESSES_MAX 8u /* in a serving certificate */
#define CREDENTIALS_DAYS 365

/* The body for ROUTE_JOIN. The key is made if it is lost. `addresses` has commas. */
MUST_CHECK const char *credentials_request(struct arena *a, const struct host *host,
                                           const char *name, const char *role,
                                           const char *addresses, struct val **out);
/* Keep the certificates of the answer. */
MUST_CHECK const char *credentials_keep(struct arena *a, const struct host *host,
                                        const struct val *request, const struct val *answer);
/* The fingerprint of the key that has signed a request; NULL for a malformed one. */
const char *credentials_fingerprint(struct arena *a, const struct val *request);
/* The same for the key in a certificate, which may be NULL. */
const char *credentials_fingerprint_of(struct arena *a, const struct x509_st *certificate);

#endif
