/* image.h - image references, and the credentials that apply to them.
 *
 * What        The grammar of the OCI distribution specification, and Docker's configuration files.
 * Callers     controllers/kubelet/run.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_KUBELET_POD_IMAGE_H
#define CONTROLLERS_KUBELET_POD_IMAGE_H

#include "api/kube/object/val.h"

/* Set *reference to the image, with ":latest" if it has no version. Returns NULL, or the fault. */
MUST_CHECK const char *pod_image_reference(struct arena *a, const char *image,
                                           const char **reference);
/* The image without its version, and with its registry. */
const char *pod_image_repository(struct arena *a, const char *image);
/* Whether a key of credentials, such as "*.example.com/team", applies to the image. */
bool pod_image_matches(struct arena *a, const char *key, const char *image);
/* Append to `list` CRI's AuthConfig for each entry of a config.json or .dockercfg that applies to
 * the image, the most specific one first. Returns false for a text that is no JSON object. */
bool pod_image_credentials(struct arena *a, const char *image, struct slice text, struct val *list);

#endif
