/* simulated.h - how to recognize a node that has no machine.
 *
 * What        A test gives the Node SIMULATED_LABEL. node/simulated then sets the Node's annotation
 *             for the local storage directory to SIMULATED_DIRECTORY.
 * Callers     the API server and the controllers.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_SIMULATED_H
#define API_KUBE_OBJECT_SIMULATED_H

#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"

#define SIMULATED_LABEL "pintle/simulated" /* its value is "true" */
#define SIMULATED_DIRECTORY "/simulated"

/* Whether the Node has both marks, so that the label alone cannot make a real node count as
 * simulated. Accepts NULL. */
static inline bool node_is_simulated(const struct val *node)
{
    return str_eq(str_or(meta_label(node, SIMULATED_LABEL), ""), "true") &&
           str_eq(str_or(meta_annotation(node, LOCAL_DIRECTORY_ANNOTATION), ""),
                  SIMULATED_DIRECTORY);
}

#endif
