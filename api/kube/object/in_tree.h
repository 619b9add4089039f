/* in_tree.h - volumes of the former built-in plugins, as the CSI drivers know them.
 *
 * What        Translates in-tree volume sources to CSI. Upstream's programs and external attachers
 *             do so too. All have to arrive at the same volume handle, because attachments and
 *             staging paths are named after it.
 * Callers     admission, the volume controllers, the scheduler and the kubelet.
 * Thread      any.
 */
#ifndef API_KUBE_OBJECT_IN_TREE_H
#define API_KUBE_OBJECT_IN_TREE_H

#include "api/kube/object/val.h"

/* On a CSINode: the plugins whose volumes its kubelet hands to CSI drivers. */
#define IN_TREE_ANNOTATION "storage.alpha.kubernetes.io/migrated-plugins"

struct translation {
    const struct val *volume; /* a PersistentVolume; NULL after an error */
    const char *error;        /* NULL on success */
};

/* The CSI driver that replaces a plugin such as "kubernetes.io/cinder", or NULL. Accepts NULL. */
const char *in_tree_driver(const char *plugin);
/* The CSI driver that serves a PersistentVolume's spec or an element of a pod's spec.volumes,
 * directly or in place of a plugin; "" when there is none. */
const char *volume_csi_driver(const struct val *sources);
/* The value of IN_TREE_ANNOTATION. */
const char *in_tree_plugins(struct arena *a);
/* A clone of the PersistentVolume with a CSI source in place of a migrated one. Any other volume,
 * and NULL, comes back as it is. */
struct translation in_tree_translate(struct arena *a, const struct val *volume);
/* A PersistentVolume without a claimRef that stands for an element of a pod's spec.volumes. Its
 * name may contain slashes. All NULL when the source is not a migrated one. */
struct translation in_tree_translate_inline(struct arena *a, const char *namespace,
                                            const struct val *entry);

#endif
