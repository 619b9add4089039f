/* node_ends.h - the Node shows how the processes of its host have ended.
 *
 * What        Two conditions, from which `status` learns of hosts that give no report.
 * Callers     the command `node`.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_NODE_ENDS_H
#define TOOLS_PINTLE_KUBE_NODE_ENDS_H

#include "node/kubelet/kubelet.h"
#include "tools/pintle-kube/program.h"

/* Its tasks end with the program's pool. */
void node_ends_start(struct program *p, struct kubelet *kubelet);

#endif
