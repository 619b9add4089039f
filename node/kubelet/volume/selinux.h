/* selinux.h - which volumes get their SELinux label from a mount option.
 *
 * What        Such a volume has one label for all its files, so the runtime need not write to each.
 *             All pods that share it on a node must agree on that label.
 * Callers     csi.c.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_VOLUME_SELINUX_H
#define NODE_KUBELET_VOLUME_SELINUX_H

#include "api/kube/object/val.h"

/* A persistent file system whose driver has seLinuxMount. */
struct selinux_use {
    const struct val *pod, *pv;
    const char *volume;     /* its name in the pod */
    const char *file_label; /* from selinux_file_label */
    /* The gate SELinuxMount is on. Without it, only ReadWriteOncePod volumes get the mount
     * option. */
    bool any_access_mode;
};

/* The label that the host's policy gives the files of containers; "" if it names none. It reads
 * the policy's files. */
const char *selinux_file_label(struct arena *a, const char **error);
/* Set *label for the option "context", or to "" if the runtime has to relabel. No I/O.
 * Returns NULL, or why the pod cannot have the volume. */
MUST_CHECK const char *selinux_mount_label(struct arena *a, const struct selinux_use *use,
                                           const char **label);

#endif
