/* revisions.h - the ControllerRevisions of a StatefulSet or a DaemonSet.
 *
 * What        Each template is kept as a numbered patch, which `kubectl rollout undo` applies.
 * Callers     the controllers of those two kinds.
 * Thread      the manager's.
 * Invariants  A revision is recognized by its template, so upstream's revisions stay in use.
 */
#ifndef CONTROLLERS_MANAGER_WORKLOAD_REVISIONS_H
#define CONTROLLERS_MANAGER_WORKLOAD_REVISIONS_H

#include "base/dict.h"
#include "controllers/manager/workload/common.h"

#define REVISIONS_POD_LABEL "controller-revision-hash"

struct revisions {
    const struct kube_resource *resource;
    const struct val *owner;
    struct objects all;     /* the lowest number first */
    const char *latest;     /* the REVISIONS_POD_LABEL for the owner's present template */
    struct dict up_to_date; /* the pod labels of all revisions with that template */
};

/* Returns false when the owner's template must first become its highest revision.
 * The sync must then end, and the key comes again. */
bool revisions_load(struct sync *s, const struct kube_resource *resource, const struct val *owner,
                    struct revisions *out);
/* The value of REVISIONS_POD_LABEL, or "". */
const char *revisions_label_of(const struct val *pod);
bool revisions_is_up_to_date(const struct revisions *history, const struct val *pod);
/* The template for a pod label, or NULL. */
const struct val *revisions_template(struct arena *a, const struct revisions *history,
                                     const char *label);
/* Delete old revisions beyond the owner's limit. Those of `pods` and of the status stay. */
void revisions_trim(struct sync *s, const struct revisions *history, struct objects pods);

#endif
