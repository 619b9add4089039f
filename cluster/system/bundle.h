/* bundle.h - the programs that a release archive carries beside pintle-kube.
 *
 * What        PREFIX/bin/pintle-kube finds them below PREFIX/lib/pintle-kube:
 *
 *               bin/    containerd, its shim, ctr, runc, nft, and on amd64 crun
 *               cni/    the plugins of the pod network, and those that add-ons expect
 *
 *             A Debian package or a build from source has no bundle, and uses the host's programs.
 * Callers     this folder, and main().
 * Thread      any; bundle_enter only before a second thread runs.
 */
#ifndef CLUSTER_SYSTEM_BUNDLE_H
#define CLUSTER_SYSTEM_BUNDLE_H

#include "base/text.h"

#define BUNDLE_FOLDER "lib/pintle-kube"

/* PREFIX; NULL when this program has no bundle. */
const char *bundle_prefix(struct arena *a);
/* The path of `name` in the bundle, such as "cni"; NULL when it is not there. */
const char *bundle_path(struct arena *a, const char *name);
/* Put the bundle's programs first in PATH, for this process and its children. */
void bundle_enter(void);

#endif
