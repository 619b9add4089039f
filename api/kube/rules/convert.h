/* convert.h - the built-in kinds that are served in two versions.
 *
 * What        HorizontalPodAutoscaler between autoscaling/v1 and v2, and Event between v1 and
 *             events.k8s.io/v1. What autoscaling/v1 cannot express travels in annotations.
 * Callers     storage, read, write, admit.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_RULES_CONVERT_H
#define API_KUBE_RULES_CONVERT_H

#include "api/kube/object/val.h"

/* Convert the normalized `object` in place and set its apiVersion. `from` and `to` are API
 * versions such as "autoscaling/v2". Between any other two versions only apiVersion changes. */
void kube_convert(struct arena *a, struct val *object, const char *from, const char *to);
/* Converts an autoscaler from autoscaling/v2beta1 to v2. The fields of v2beta1's metrics have the
 * form that autoscaling/v1 uses in its annotations. */
void kube_convert_v2beta1_autoscaler(struct arena *a, struct val *object);

/* Remove the annotations that only the autoscaling/v1 form of an autoscaler may have. */
void kube_drop_conversion_annotations(struct val *autoscaler);

#endif
