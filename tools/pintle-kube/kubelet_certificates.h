/* kubelet_certificates.h - certificates that the cluster signs for a kubelet.
 *
 * What        TLS bootstrap and rotation. A certificate and its key are one file in --cert-dir:
 *             kubelet-client-current.pem or kubelet-server-current.pem. A periodic task replaces the file
 *             after 70 to 90 percent of the certificate's life.
 * Callers     kubelet.c, in the main task; node.c, for the metrics.
 * Thread      main. These functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_KUBELET_CERTIFICATES_H
#define TOOLS_PINTLE_KUBE_KUBELET_CERTIFICATES_H

#include "tools/lib/host/pki.h"
#include "tools/pintle-kube/kubelet.h"

/* Connect by --kubeconfig. It does not wait for a first certificate, so static pods can start. */
void kubelet_connect(struct program *p, const struct node_config *settings,
                     struct kube_client *client);
/* The file of the serving certificate. Waits until it exists or the program is stopping. */
const char *kubelet_serving_certificate(struct program *p, const struct kubelet *k);
/* Publish the time left of `life`, which is borrowed for as long as `metrics` is rendered.
 * Returns the counter of failed renewals. */
struct counter *kubelet_certificate_metrics(struct metrics *metrics, bool serving,
                                            struct pki_validity *life);

#endif
