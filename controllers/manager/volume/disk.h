/* disk.h - the piece of storage behind a PersistentVolume, as its CSI driver knows it.
 *
 * What        Several volumes can name one disk. A volume with a source from before CSI is
 *             translated as kubelets and external attachers translate it.
 * Callers     attachment.c.
 * Thread      any.
 */
#ifndef CONTROLLERS_MANAGER_VOLUME_DISK_H
#define CONTROLLERS_MANAGER_VOLUME_DISK_H

#include "api/kube/object/val.h"

#define DISK_PREFIX "kubernetes.io/csi/"

struct disk {
    const char *driver, *handle; /* both "" for a volume that no CSI driver attaches */
};

/* Accepts NULL. */
struct disk disk_of(struct arena *a, const struct val *volume);
/* Its name in the status of a Node: DISK_PREFIX, the driver, "^" and the handle. */
const char *disk_name(struct arena *a, const struct val *volume);
/* Returns the name of an in-tree volume source, in a volume's spec or a pod's volume, that a
 * kubelet expects to be attached and that no CSI driver serves; NULL when there is none. */
const char *disk_old_source(const struct val *source);

#endif
