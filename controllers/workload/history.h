/* history.h - the ControllerRevisions of a StatefulSet or a DaemonSet.
 *
 * What        Each template is kept as a numbered patch, which `kubectl rollout undo` applies.
 * Callers     the controllers of those two kinds.
 * Thread      the manager's.
 * Invariants  A revision is recognized by its template, so upstream's revisions stay in use.
 */
#ifndef CONTROLLERS_WORKLOAD_HISTORY_H
#define CONTROLLERS_WORKLOAD_HISTORY_H

#include "api/kube/object/dict.h"
#include "controllers/workload/common.h"

#define HISTORY_POD_LABEL "controller-revision-hash"

struct history {
    const struct kube_resource *resource;
    const struct val *owner;
    struct objects revisions; /* the lowest number first */
    const char *latest;       /* the pod label for the owner's template */
    struct dict up_to_date;   /* the pod labels of all revisions with that template */
};

/* Returns false when the owner's template must first become its highest revision.
 * The sync must then end, and the key comes again. */
bool history_load(struct sync *s, const struct kube_resource *resource, const struct val *owner,
                  struct history *out);
/* The value of HISTORY_POD_LABEL, or "". */
const char *history_label_of(const struct val *pod);
bool history_is_up_to_date(const struct history *history, const struct val *pod);
/* The template for a pod label, or NULL. */
const struct val *history_template(struct arena *a, const struct history *history,
                                   const char *label);
/* Delete old revisions beyond the owner's limit. Those of `pods` and of the status stay. */
void history_trim(struct sync *s, const struct history *history, struct objects pods);

#endif
