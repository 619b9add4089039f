/* simulated.h - how to recognize a node that has no machine.
 *
 * What        A test sets the label, and node/simulated then sets the directory.
 * Callers     the API server and the controllers.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_SIMULATED_H
#define API_KUBE_OBJECT_SIMULATED_H

#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"

#define SIMULATED_LABEL "pintle/simulated" /* "true" */
#define SIMULATED_DIRECTORY "/simulated"

/* The label alone changes nothing for a real node. Accepts NULL. */
static inline bool node_is_simulated(const struct val *node)
{
    return str_eq(str_or(meta_label(node, SIMULATED_LABEL), ""), "true") &&
           str_eq(str_or(meta_annotation(node, LOCAL_DIRECTORY_ANNOTATION), ""),
                  SIMULATED_DIRECTORY);
}

#endif
