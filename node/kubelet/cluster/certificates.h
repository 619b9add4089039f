/* certificates.h - certificates that the cluster signs for a kubelet.
 *
 * What        TLS bootstrap and rotation. A certificate and its key are one file in --cert-dir:
 *             kubelet-client-current.pem or kubelet-server-current.pem. A periodic task replaces the
 *             file after 70 to 90 percent of the certificate's life.
 * Callers     tools/pintle-kube.
 * Thread      the loop's. A MUST_CHECK function returns NULL, or the error.
 */
#ifndef NODE_KUBELET_CLUSTER_CERTIFICATES_H
#define NODE_KUBELET_CLUSTER_CERTIFICATES_H

#include "node/kubelet/kubelet.h"

/* What it points to lives as long as the task pool. */
struct kubelet_certificates {
    struct arena *arena;
    struct task_pool *tasks;
    struct metrics *metrics;
    const struct node_config *settings;
    const char *directory; /* --cert-dir */
};

/* Connect `client` by the kubeconfig at `path`. `bootstrap` is the path of the kubeconfig for TLS
 * bootstrap, or NULL. It does not wait for a first certificate, so static pods can start. */
MUST_CHECK const char *kubelet_connect(const struct kubelet_certificates *c, const char *path,
                                       const char *bootstrap, struct kube_client *client);
/* Begin to request and rotate the serving certificate, and set *file to its path. It waits until
 * that file exists or *stopping is set. */
MUST_CHECK const char *kubelet_serving_certificate(const struct kubelet_certificates *c,
                                                   const struct kubelet *k, struct task *task,
                                                   const bool *stopping, const char **file);
/* Publish the time left until *until_s, which is borrowed for as long as `metrics` is rendered.
 * Returns the counter of failed renewals. */
struct counter *kubelet_certificate_metrics(struct metrics *metrics, bool serving,
                                            int64_t *until_s);

#endif
