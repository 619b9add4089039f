/* image_import.h - put the images of one archive into containerd.
 *
 * What        CRI cannot import, so `ctr` does. A thread feeds it, and CRI has to confirm the result.
 * Callers     image_folder.c.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOUSEKEEPING_IMAGE_IMPORT_H
#define NODE_KUBELET_HOUSEKEEPING_IMAGE_IMPORT_H

#include <stdatomic.h>

#include "node/kubelet/kubelet.h"

struct image_import {
    struct val *names; /* the list of the archive's image names */
    const char *error; /* NULL after a success */
    bool is_final;     /* the archive itself is faulty, so another attempt is of no use */
};

/* Suspends until the images can be used, or until *stopping is set. */
struct image_import image_import(struct kubelet *k, struct task *task, struct arena *a, int archive,
                                 const atomic_bool *stopping);
/* Those of `names` that the runtime lacks. NULL when it does not answer. */
struct val *image_import_missing(struct kubelet *k, struct task *task, struct arena *a,
                                 const struct val *names);

#endif
