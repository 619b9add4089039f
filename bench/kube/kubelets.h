/* kubelets.h - the part of every node's kubelet that controllers wait for.
 *
 * What        Reports each bound pod as running and ready, and removes each terminating pod.
 *             It runs no containers and sends no heartbeats.
 * Callers     main.c.
 * Thread      the caller's.
 */
#ifndef BENCH_KUBE_KUBELETS_H
#define BENCH_KUBE_KUBELETS_H

#include "base/err.h"

/* Serve the pods of the API server at `url`. It returns only when it cannot start. */
MUST_CHECK enum err kubelets_run(const char *url, const char *token, struct err_ctx *ec);

#endif
