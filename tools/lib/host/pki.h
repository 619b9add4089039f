/* pki.h - keys and certificates that a program makes for itself.
 *
 * What        ECDSA P-256 keys and their certificates as STEM.key and STEM.crt. Files that exist
 *             are kept, so an operator can supply any of them.
 * Callers     listener.c, and `pintle-kube server` on its first start.
 * Thread      main.
 * Invariants  A file appears whole or not at all. Keys are readable only by their owner.
 */
#ifndef TOOLS_LIB_HOST_PKI_H
#define TOOLS_LIB_HOST_PKI_H

#include "base/text.h"

#define PKI_VALID_DAYS 3650
#define PKI_DAY_S INT64_C(86400)

struct tls_subject; /* api/tls/issue.h */

struct pki_certificate {
    const char *stem;
    const char *issuer_stem; /* NULL: it signs itself and is an authority */
    const char *common_name;
    const char *organization; /* may be NULL */
    const char *const *hosts; /* DNS names and IP addresses; may be NULL */
    const char *usage;        /* "serverAuth", "clientAuth", both with a comma, or NULL */
    int days;                 /* 0: PKI_VALID_DAYS */
};

/* Both create missing directories. Errors: ERR_INVALID, and those of base/vfs.h. */
MUST_CHECK enum err pki_ensure_key(struct arena *a, const char *stem, struct err_ctx *ec);
MUST_CHECK enum err pki_ensure_certificate(struct arena *a, const struct pki_certificate *wanted,
                                           struct err_ctx *ec);
/* The same, but a certificate that exists is replaced. Its key stays. */
MUST_CHECK enum err pki_issue_certificate(struct arena *a, const struct pki_certificate *wanted,
                                          struct err_ctx *ec);
/* A certificate for `subject`, with the issuer, usage and days of `wanted`. */
MUST_CHECK enum err pki_sign(struct arena *a, const struct pki_certificate *wanted,
                             const struct tls_subject *subject, struct slice *pem,
                             struct err_ctx *ec);

/* The PEM text of a signing request for STEM.key; empty on failure. */
struct slice pki_signing_request(struct arena *a, const struct pki_certificate *wanted);
struct pki_validity {
    int64_t from_s, until_s; /* since 1970 */
};
/* Of the first certificate in `pem`. Both are 0 unless its key is there too. */
struct pki_validity pki_validity_of(struct slice pem);
struct pki_validity pki_validity_of_files(struct arena *a, const char *stem);
/* Whether less than a third of its life is left. An unknown life is not due. */
bool pki_is_due(struct pki_validity life);
/* The same for a CA, unless it is not the one that `wanted` makes. */
bool pki_authority_is_due(struct arena *a, const struct pki_certificate *wanted);
int64_t pki_now_s(void);

/* The SHA-256 of the first certificate's public key, which outlasts a renewal; NULL without one. */
const char *pki_fingerprint(struct arena *a, struct slice pem);

#endif
