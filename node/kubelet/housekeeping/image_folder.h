/* image_folder.h - a folder of archives whose images the runtime always has.
 *
 * What        Imports an archive when it is new or has changed, and when the runtime has lost one
 *             of its images. ROOT/imported-images.json says what has been done. Archives that fail
 *             are a condition of the Node. See docs/kubernetes/images.md.
 * Callers     the command `node` starts it; pulls and the removal of images ask it.
 * Thread      the loop's.
 * Lifetime    It is a part of k->housekeeping. Without a start, the functions see an empty folder.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_IMAGE_FOLDER_H
#define NODE_KUBELET_HOUSEKEEPING_IMAGE_FOLDER_H

#include "node/kubelet/kubelet.h"

#define IMAGE_FOLDER "images" /* in the data directory */

/* Begin to import the archives in the folder `path`, which is borrowed and need not exist. Call it
 * after kubelet_start. */
void image_folder_start(struct kubelet *k, const char *path);
void image_folder_stop(struct kubelet *k);
void image_folder_destroy(struct kubelet *k);

/* Append the names of the imported images to a list. */
void image_folder_names(const struct kubelet *k, struct arena *a, struct val *list);
bool image_folder_has(const struct kubelet *k, struct arena *a, const char *image);
/* Whether an import is due or running that may bring this image, or a new version of it.
 * `is_absent` says that the runtime lacks it. These do not suspend. */
bool image_folder_expects(struct kubelet *k, const char *image, bool is_absent);

#endif
