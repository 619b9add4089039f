/* pki.h - keys and certificates that a program makes for itself.
 *
 * What        Creates ECDSA P-256 keys and their certificates, as the files STEM.key and STEM.crt.
 *             Existing files are kept, so an operator can supply any of them. Damaged files are
 *             replaced for a leaf certificate, but never for a CA.
 * Callers     `pintle-kube`, and the hosts of `pintle up`.
 * Thread      any, but one at a time for a file.
 * Invariants  A file is written atomically. Keys are readable only by their owner. Certificates are
 *             valid from 1970, so a host whose clock is behind still accepts them. A reissued
 *             certificate expires no sooner than its predecessor, so an issuer whose clock is
 *             behind cannot shorten its life.
 */
#ifndef API_TLS_PKI_H
#define API_TLS_PKI_H

#include "base/text.h"

#define PKI_VALID_DAYS 3650
#define PKI_DAY_S INT64_C(86400)
#define PKI_START_S INT64_C(1) /* the start of validity; not 0, which some programs take as unset */

struct tls_pair;
struct tls_subject; /* api/tls/issue.h */

/* A CA that is not read from files. Both are PEM. */
struct pki_issuer {
    const char *certificate, *key;
};

struct pki_certificate {
    const char *stem;
    /* The issuer: set at most one of these two. With neither, the certificate is a self-signed
     * CA. */
    const char *issuer_stem;
    const struct pki_issuer *issuer;
    const char *common_name;
    const char *organization; /* may be NULL */
    const char *const *hosts; /* DNS names and IP addresses; may be NULL */
    const char *usage;        /* "serverAuth", "clientAuth", both with a comma, or NULL */
    int days;                 /* 0: PKI_VALID_DAYS */
    const char *chain;        /* PEM text to append to the certificate's file; may be NULL */
};

/* Both create missing directories. Errors: ERR_INVALID, and those of base/vfs.h. */
MUST_CHECK enum err pki_ensure_key(struct arena *a, const char *stem, struct err_ctx *ec);
MUST_CHECK enum err pki_ensure_certificate(struct arena *a, const struct pki_certificate *wanted,
                                           struct err_ctx *ec);
/* As pki_ensure_certificate, but an existing certificate is replaced. Its key is kept. */
MUST_CHECK enum err pki_issue_certificate(struct arena *a, const struct pki_certificate *wanted,
                                          struct err_ctx *ec);
/* A certificate for `subject`, with the issuer, usage and days of `wanted`. */
MUST_CHECK enum err pki_sign(struct arena *a, const struct pki_certificate *wanted,
                             const struct tls_subject *subject, struct slice *pem,
                             struct err_ctx *ec);

/* Returns a CA certificate for the PEM `key`, which is self-signed if `issuer` is NULL. The result
 * is empty on failure. */
struct slice pki_sign_authority(struct arena *a, struct slice key, const char *common_name,
                                const struct tls_pair *issuer);

/* The PEM text of a signing request for STEM.key; empty on failure. */
struct slice pki_signing_request(struct arena *a, const struct pki_certificate *wanted,
                                 const char **error);
struct pki_validity {
    int64_t from_s, until_s; /* since 1970 */
};
/* The period of validity of the first certificate in STEM.crt, or in `pem`. Both times are 0 unless
 * the matching key is there too. */
struct pki_validity pki_validity_of_files(struct arena *a, const char *stem, const char **error);
struct pki_validity pki_validity_of(struct slice pem, struct slice key);
/* As pki_validity_of, but needs no key. */
struct pki_validity pki_dates_of(struct slice pem);
/* Whether the text has at least one PEM block, and its last block is complete. The text must be
 * followed by a NUL. */
bool pki_is_whole(struct slice pem);
bool pki_is_valid(struct pki_validity life, int64_t now_s);
/* The time at which a certificate is due for renewal: when a third of its lifetime is left. The
 * lifetime counts as at most `days`, because the validity usually starts in 1970. */
int64_t pki_due_s(struct pki_validity life, int days);
/* Whether a certificate needs renewal now, because it is due or not valid. A period that could not
 * be read counts as not valid. */
bool pki_is_due(struct pki_validity life, int days);
/* Whether the first certificate of `issuer` has signed the first of `pem`. */
bool pki_is_signed_by(struct slice pem, struct slice issuer);
int64_t pki_now_s(void);

/* Returns the certificates of `pem` as a NULL-terminated list of PEM texts. Keys and other text are
 * left out. */
const char *const *pki_split(struct arena *a, struct slice pem);
/* The SHA-256 of the first certificate's public key, which a renewal does not change. NULL if there
 * is no certificate. */
const char *pki_fingerprint(struct arena *a, struct slice pem);
const char *pki_digest(struct arena *a, struct slice content); /* its SHA-256, in hex */

struct slice pki_make_key(struct arena *a); /* P-256, as PEM */

#endif
