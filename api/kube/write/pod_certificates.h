/* pod_certificates.h - the right that the status of a PodCertificateRequest needs.
 *
 * What        Only a user who may `sign` for the request's signer can issue, deny or fail it.
 *             This is no admission plugin, so no flag turns it off.
 * Callers     pipeline.c, for a valid object of any kind.
 * Thread      the server's loop. It may suspend the request's task.
 */
#ifndef API_KUBE_WRITE_POD_CERTIFICATES_H
#define API_KUBE_WRITE_POD_CERTIFICATES_H

#include "api/kube/write/write_internal.h"

/* Fails with 422 if the write changes a PodCertificateRequest's status, and the user may not `sign`
 * for its signer. Other writes pass. */
struct kube_status *write_check_signer(struct write *w, struct kube_change *change);

#endif
