/* issue.h - make X.509 certificates and signing requests (RFC 5280).
 *
 * What        The one place that signs a certificate. Serial numbers are 128 random bits.
 * Callers     --auto-tls, the certificates of pintle-kube, the signer of the controller manager.
 * Thread      the arena's owner.
 * Invariants  A certificate is an authority only if it signs itself, or its terms say so.
 */
#ifndef API_TLS_ISSUE_H
#define API_TLS_ISSUE_H

#include <openssl/x509v3.h>

#include "api/tls/pem.h"

/* Whom a certificate is for. All members are owned. */
struct tls_subject {
    X509_NAME *name;
    GENERAL_NAMES *alt_names;
    EVP_PKEY *key;
};

/* Takes `key`. `hosts` are DNS names and IP addresses. Each argument may be NULL.
 * After a failure, signing fails. */
struct tls_subject tls_subject_of(EVP_PKEY *key, const char *organization, const char *common_name,
                                  const char *const *hosts);
/* What Go keeps of a request: the standard attributes with only the last common name and serial
 * number, and alternative names of the types DNS, email, IP and URI. */
struct tls_subject tls_subject_of_request(X509_REQ *request);
void tls_subject_add_organization(struct tls_subject *subject, const char *organization);
void tls_subject_deinit(struct tls_subject *subject);

/* A certificate with its key. Both are owned. */
struct tls_pair {
    X509 *certificate;
    EVP_PKEY *key;
    int64_t from_s, until_s; /* since 1970 */
};

/* From PEM. Returns NULL, or what is wrong. Call tls_pair_deinit in both cases. */
MUST_CHECK const char *tls_pair_init(struct tls_pair *pair, struct slice certificate,
                                     struct slice key);
void tls_pair_deinit(struct tls_pair *pair);

/* Whether the file is absent or holds no key. One that is encrypted or unreadable is not lost. */
bool tls_key_file_is_lost(struct arena *a, const char *path);
/* If it is lost, make a private file with an ECDSA P-256 key. Errors: those of replace_file. */
MUST_CHECK enum err tls_ensure_key_file(struct arena *a, const char *path, struct err_ctx *ec);

/* Since 1970; 0 for a malformed time. */
int64_t tls_seconds_of(const ASN1_TIME *moment);

struct tls_terms {
    int64_t from_s, until_s;
    /* In OpenSSL's words, with commas between them. NULL or "": no such extension. */
    const char *key_usage, *extended_usage;
    const EVP_MD *digest; /* NULL: the key's own, which is SHA-256, or none for Ed25519 */
    bool is_authority;
};

/* Both return PEM, which is empty on failure. With a NULL `issuer` the subject signs. */
struct slice tls_issue(struct arena *a, const struct tls_subject *subject,
                       const struct tls_terms *terms, const struct tls_pair *issuer);
struct slice tls_signing_request(struct arena *a, const struct tls_subject *subject);

#endif
