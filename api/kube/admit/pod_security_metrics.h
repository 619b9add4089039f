/* pod_security_metrics.h - the counters pod_security_*_total.
 *
 * What        Their labels come from short fixed lists, whatever a namespace's labels say.
 * Callers     pod_security.c.
 * Thread      the server's loop.
 */
#ifndef API_KUBE_ADMIT_POD_SECURITY_METRICS_H
#define API_KUBE_ADMIT_POD_SECURITY_METRICS_H

#include "api/kube/admit/admit.h"
#include "api/kube/admit/pod_standards.h"

/* Creates the common series with the value 0, so that they appear before the first pod is
 * checked. */
void pod_security_metrics_start(const struct kube_server *server);
/* `mode` is "enforce", "audit" or "warn". */
void pod_security_count_evaluation(const struct kube_admission *ad, const char *mode,
                                   const char *level, struct pod_standard standard, bool allowed);
void pod_security_count_exemption(const struct kube_admission *ad);
/* Counts an error of Pod Security. `fatal` means that the error kept the pod from being
 * evaluated. */
void pod_security_count_error(const struct kube_admission *ad, bool fatal);

#endif
