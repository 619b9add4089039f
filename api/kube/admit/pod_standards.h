/* pod_standards.h - the Pod Security Standards.
 *
 * What        A pure check of a pod or a pod template against a level, as each release defined it.
 * Callers     pod_security.c.
 * Thread      the arena's owner.
 * Source      https://kubernetes.io/docs/concepts/security/pod-security-standards/
 */
#ifndef API_KUBE_ADMIT_POD_STANDARDS_H
#define API_KUBE_ADMIT_POD_STANDARDS_H

#include "api/kube/object/val.h"

#define POD_STANDARD_LATEST INT64_MAX

enum pod_level { POD_PRIVILEGED, POD_BASELINE, POD_RESTRICTED };

struct pod_standard {
    enum pod_level level;
    int64_t minor; /* the x of v1.x, or POD_STANDARD_LATEST */
};

/* Returns the pod's violations as "reason (detail), reason (detail)", or only the reasons without
 * `with_details`. Returns "" when the pod complies. */
const char *pod_standard_violations(struct arena *a, struct pod_standard standard,
                                    const struct val *pod, bool with_details);

#endif
