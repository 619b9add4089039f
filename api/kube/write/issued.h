/* issued.h - whether signers honour the durations that CertificateSigningRequests ask for.
 *
 * What        The counters apiserver_certificates_registry_csr_{requested,honored}_duration_total.
 * Callers     pipeline.c, as the step after a write to the store.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_WRITE_ISSUED_H
#define API_KUBE_WRITE_ISSUED_H

struct write;

/* Updates the counters if the write has issued the certificate of a request that names a duration.
 * It always returns NULL, because it is a write_step that cannot fail. */
struct kube_status *write_count_issued(struct write *w);

#endif
