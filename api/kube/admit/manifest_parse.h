/* manifest_parse.h - from the files of a staticManifestsDir to checked objects.
 *
 * What        A pure function. Each object is checked as the API would, strictly, and may depend on
 *             nothing in the cluster: no Service, no parameter, no policy from elsewhere.
 * Callers     manifests.c.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_ADMIT_MANIFEST_PARSE_H
#define API_KUBE_ADMIT_MANIFEST_PARSE_H

#include "api/kube/object/val.h"
#include "api/kube/schema/resource.h"

/* The kinds of object that one admission plugin's staticManifestsDir may hold. */
struct manifest_kinds {
    const struct kube_resource *main;     /* webhook configurations, or policies */
    const struct kube_resource *bindings; /* NULL for webhooks */
};

/* `files` maps file names to their contents. *out gets two maps, "main" and "bindings", each from
 * object names to defaulted objects, sorted by name. Returns NULL, or the first error. */
MUST_CHECK const char *manifest_parse(struct arena *a, struct manifest_kinds kinds,
                                      const struct val *files, struct val **out);

#endif
