/* folder.h - read a folder of manifests with its subfolders.
 *
 * What        It chooses files as k3s does, and follows links. It leaves out k3s's own add-ons.
 * Callers     the command `up`.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_MANIFESTS_FOLDER_H
#define CLUSTER_MANIFESTS_FOLDER_H

#include "cluster/manifests/objects.h"

/* Over either limit, the whole folder is refused. */
#define MANIFESTS_MIB_MAX 32
#define MANIFESTS_ENTRIES_MAX 10000 /* files and folders that are not hidden or skipped */

/* Fill and order `m`. `path` may also be one file. Returns NULL, or why nothing can be applied. */
MUST_CHECK const char *manifests_read(struct manifests *m, const char *path);

#endif
