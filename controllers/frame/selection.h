/* selection.h - which pods each Service or disruption budget selects.
 *
 * What        Lookups in both directions that cost as much as their result. A `holder` is an
 *             object with a spec.selector. One selection has holders of one resource.
 * Callers     the controllers of endpoints and of disruption budgets, and the scheduler.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_SELECTION_H
#define CONTROLLERS_FRAME_SELECTION_H

#include "controllers/frame/controller.h"
#include "controllers/frame/object_index.h"

struct selection {
    const struct kube_resource *resource; /* the holders' resource; set by the first holder */
    struct object_index holders; /* indexed by one label that the selector requires; see anchor.h */
};

void selection_deinit(struct selection *selection);
/* Update the index after a change of a holder. Call it from the holders' `changed` function. */
void selection_file_holder(struct sync *s, struct selection *selection, const struct val *before,
                           const struct val *after);
/* The holders that select the pod. */
struct objects selection_holders(struct sync *s, const struct selection *selection,
                                 const struct val *pod);

/* For `changed` functions of a controller whose keys are holders. Both queue the holders that the change affects. */
void selection_note_holder(struct sync *s, struct selection *selection, const struct val *before,
                           const struct val *after);
void selection_note_pod(struct sync *s, struct selection *selection, const struct val *before,
                        const struct val *after);
/* The pods of the holder that is being synced, sorted by name. */
struct objects selection_pods(struct sync *s, const struct selection *selection);

#endif
