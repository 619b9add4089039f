/* csr.h - read certificate signing requests, check them and sign them.
 *
 * What        The rules of the four built-in signers (csr.c) and the terms of signing (csr_issue.c).
 *             Serial numbers and signatures use OpenSSL's random numbers, not the manager's seed.
 * Callers     the certificate controllers; tools/pintle-kube checks the authorities at start.
 * Thread      the arena's owner.
 * Invariants  A certificate takes from its request only the subject that was checked.
 *             It is never an authority, and never outlives its issuer.
 */
#ifndef CONTROLLERS_MANAGER_ACCESS_CSR_H
#define CONTROLLERS_MANAGER_ACCESS_CSR_H

#include "api/tls/issue.h"
#include "controllers/frame/settings.h"

struct csr {
    struct tls_subject subject;
    const char *common_name; /* the last one, which authentication uses */
    const struct val *organizations, *usages;
};

/* The built-in signer that a CertificateSigningRequest names, or N_SIGNERS. */
enum signer csr_signer(const struct val *object);

/* Read the object and check it for its built-in signer. Returns NULL, or why it must not be signed.
 * Call csr_deinit in both cases. */
MUST_CHECK const char *csr_init(struct csr *csr, struct arena *a, const struct val *object);
void csr_deinit(struct csr *csr);

/* NULL, or why these files cannot sign. */
MUST_CHECK const char *csr_check_authority(const struct signer_files *files);
/* Returns NULL and a PEM certificate, or why there is none. */
MUST_CHECK const char *csr_issue(struct arena *a, const struct csr *csr,
                                 const struct signer_files *files, int64_t now_s, int64_t life_s,
                                 struct slice *pem);

#endif
