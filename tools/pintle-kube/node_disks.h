/* node_disks.h - what a node does when a disk nears an eviction threshold.
 *
 * What        It warns on its Node, where `status` finds that, and collects images at once.
 * Callers     the command `node`, with the built-in `small-hosts`.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_KUBE_NODE_DISKS_H
#define TOOLS_PINTLE_KUBE_NODE_DISKS_H

#include "node/kubelet/kubelet.h"
#include "tools/pintle-kube/program.h"

/* It runs until the program's tasks stop. */
void node_disks_start(struct program *p, struct kubelet *kubelet);

#endif
