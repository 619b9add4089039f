/* device.h - the selectors of dynamic resource allocation.
 *
 * What        Expressions over the variable `device`.
 * Callers     the validation of claims and classes; the scheduler.
 * Thread      any.
 */
#ifndef API_KUBE_CEL_DEVICE_H
#define API_KUBE_CEL_DEVICE_H

#include "api/kube/cel/cel.h"

/* Compiles a device selector. On failure, the program's `error` is the complete message that
 * upstream gives. `is_strict` is as in cel_environment. */
const struct cel_program *cel_device_compile(struct arena *a, struct slice expression,
                                             bool is_strict);
/* Does the selector match `device`, an element of a ResourceSlice's spec.devices?
 * Adds the work to *n_steps, in the unit of CEL_STEPS_MAX.
 * Returns NULL, or the error. Nothing but the error is put into `a`. */
MUST_CHECK const char *cel_device_matches(struct arena *a, const struct cel_program *selector,
                                          const char *driver, const struct val *device,
                                          bool *matches, uint64_t *n_steps);

#endif
