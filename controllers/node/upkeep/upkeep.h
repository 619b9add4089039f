/* upkeep.h - the duties that keep a node usable.
 *
 * What        Eviction, removal of unused images, rotation of logs, removal of what pods left.
 * Callers     kubelet.c starts them. The rest is for this folder.
 * Thread      the loop's.
 */
#ifndef CONTROLLERS_NODE_UPKEEP_UPKEEP_H
#define CONTROLLERS_NODE_UPKEEP_UPKEEP_H

#include "controllers/node/host/duty.h"
#include "controllers/node/kubelet.h"
#include "controllers/node/upkeep/thresholds.h"

#define UPKEEP_DUTIES 5u

struct node_upkeep {
    struct node_duty duties[UPKEEP_DUTIES];
    struct thresholds thresholds;
    struct val *image_times; /* owned: by image id, when it was "found" and last "used" */
    struct val *cpu_samples; /* owned: by group or container, for rates */
    char *image_directory;   /* owned; NULL until the runtime has named it */
};

void node_upkeep_start(struct kubelet *k);
void node_upkeep_destroy(struct kubelet *k);

/* The argument of a duty is the kubelet. */
duty_fn upkeep_pressure, upkeep_storage_limits; /* eviction.c */
duty_fn upkeep_images;                          /* images.c */
duty_fn upkeep_logs;                            /* log_rotation.c */

/* Remove unused images, the longest unused first, until `bytes` are free. Returns their size. */
int64_t upkeep_free_images(struct kubelet *k, struct task *task, struct arena *a, int64_t bytes);

#endif
