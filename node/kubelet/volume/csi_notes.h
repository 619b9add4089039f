/* csi_notes.h - what the disk says about this node's CSI volumes.
 *
 * What        A note is upstream's vol_data.json in a volume's directory. It is written before the
 *             first call and removed after the last one, so a restart knows what to undo and what is
 *             in use. No driver mounts over it.
 * Callers     this folder.
 * Thread      the loop's. Nothing here suspends.
 */
#ifndef NODE_KUBELET_VOLUME_CSI_NOTES_H
#define NODE_KUBELET_VOLUME_CSI_NOTES_H

#include "node/kubelet/volume/internal.h"

#define CSI_NOTE "vol_data.json"
#define CSI_PLUGIN_DIR "/plugins/kubernetes.io/csi"
/* A volume that is still staged after its last pod has gone keeps its note in a stand-in for a
 * pod's directory, whose name has this prefix. */
#define VOLUME_NO_POD "unstage-"

/* What has to be known to undo a volume. */
struct csi_note {
    const char *name; /* the name of the PersistentVolume, or of the pod's volume */
    const char *driver, *handle;
    bool persistent;
    const char *block_pod; /* the UID of a raw device's pod; NULL for a file system */
    /* The SELinux label for the mount option "context". It is "" for none, and NULL if that was
     * never decided. */
    const char *label;
};

/* SHA-256, in hexadecimal. */
const char *csi_digest(struct arena *a, const char *text);
/* Returns the volume's name as it appears in the Node's volumesInUse and volumesAttached. */
const char *csi_unique_name(struct arena *a, const struct csi_note *note);
const char *csi_lifecycle_mode(const struct csi_note *note);
const char *csi_attachment_name(const struct kubelet *k, struct arena *a,
                                const struct csi_note *note);
/* Returns the directory name that is used in place of a pod's UID while the volume is staged and no
 * pod has it. */
const char *csi_orphan_uid(struct arena *a, const struct csi_note *note);
const char *csi_directory(const struct kubelet *k, struct arena *a, const char *uid,
                          const struct csi_note *note);

/* Read the note in a volume's directory. Returns NULL if it is absent or damaged. */
struct csi_note *csi_note_read(struct arena *a, const char *directory, const char **error);
MUST_CHECK const char *csi_note_write(const struct kubelet *k, struct arena *a,
                                      const char *directory, const struct csi_note *note);
/* Returns the persistent volumes that have a note, as a map from the unique name to the SELinux
 * label, which may be null. The directory `except` does not count, nor do those in `skipped`, which
 * may be NULL. If a path cannot be read, so that volumes may be missing, *unreadable is set to
 * it. */
struct val *csi_noted_volumes(const struct kubelet *k, struct arena *a, const char *except,
                              const struct dict *skipped, const char **unreadable);
/* csi.c: mark the volume as ready if it has a note and a mount. That does not need the volume's
 * lock. */
void csi_keep_if_mounted(struct volume_job job);
/* Set node_volumes.in_use from the disk. */
void csi_count_in_use(struct kubelet *k, struct arena *a);

#endif
