/* selection.h - which pods each Service or disruption budget selects.
 *
 * What        An index in both directions. A `holder` is an object with a spec.selector.
 *             Only a new selector costs a pass over the pods of its namespace.
 * Callers     the controllers of endpoints and of disruption budgets.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_FRAME_SELECTION_H
#define CONTROLLERS_FRAME_SELECTION_H

#include "controllers/frame/links.h"

struct selection {
    const struct kube_resource *resource; /* of the holders; set by the first one */
    struct dict holders;                  /* links from one label that the selector requires */
    struct dict pods;                     /* links from a holder's key */
};

void selection_deinit(struct selection *selection);
/* For `changed` functions. Both queue the holders that the change affects. */
void selection_note_holder(struct sync *s, struct selection *selection, const struct val *before,
                           const struct val *after);
void selection_note_pod(struct sync *s, struct selection *selection, const struct val *before,
                        const struct val *after);
/* The pods of the holder that is being synced, sorted by name. */
struct objects selection_pods(struct sync *s, const struct selection *selection);

#endif
