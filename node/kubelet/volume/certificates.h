/* certificates.h - the content of the projections clusterTrustBundle and podCertificate.
 *
 * What        PEM text for projection.c, which writes the files.
 * Callers     node/kubelet/volume, and the page of metrics.
 * Thread      the loop's, in a task. A function that returns an error returns NULL on success.
 * Invariants  A private key is kept only in memory and in its volume, which is a tmpfs.
 *             A node whose pods use neither projection makes no request about them.
 */
#ifndef NODE_KUBELET_VOLUME_CERTIFICATES_H
#define NODE_KUBELET_VOLUME_CERTIFICATES_H

#include "node/kubelet/volume/internal.h"

/* It is an error if the bundles that one source selects are larger than this in all. */
#define TRUST_BUNDLES_BYTES_MAX ((size_t)16 << 20)
#define POD_KEYS_AT_ONCE 2u /* the most RSA keys generated at once; further pods wait */

/* trust_bundle.c: the distinct certificates of the bundles that `source` selects. */
MUST_CHECK const char *volume_trust_bundle(struct volume_job *job, const struct val *source,
                                           struct slice *out);

struct pod_credentials {
    const char *key, *chain; /* in the job's arena */
    bool is_awaited;         /* the error is only that the signer has not answered yet */
};

/* pod_certificate.c: the key and certificate of `source`. It also begins their renewal when due. */
MUST_CHECK const char *volume_pod_certificate(struct volume_job *job, const struct val *source,
                                              struct pod_credentials *out);
void volume_certificates_free(struct volume_certificate *certificates);
/* A map from each signer to a map from renewal_state to the number of sources in that state. */
struct val *volume_certificate_states(const struct kubelet *k, struct arena *a);

/* pod_key.c: a new key in PEM, and a request in DER that only proves its possession. */
MUST_CHECK const char *volume_make_key(struct volume_job *job, const char *type, struct slice *key,
                                       struct slice *stub);

/* trust_bundle.c: returns the error text of a failed request. If the API server seems not to know
 * the resource, the text adds which version is needed. */
const char *volume_certificate_error(struct arena *a, struct api_reply reply);

#endif
