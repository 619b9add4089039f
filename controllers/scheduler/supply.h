/* supply.h - indexes of storage and devices, so that a cycle reads only what its nodes can reach.
 *
 * What        Free volumes and CSIStorageCapacity objects by a node label that they require;
 *             ResourceSlices, allocated ResourceClaims and DeviceTaintRules by pool.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 * Invariants  The indexes hold cached objects. The caller applies sched_assumed.
 */
#ifndef CONTROLLERS_SCHEDULER_SUPPLY_H
#define CONTROLLERS_SCHEDULER_SUPPLY_H

#include "controllers/frame/controller.h"
#include "controllers/frame/object_index.h"

/* A *topic* is a storage class with one node label, or with none for objects that require none. */
struct reach_index {
    struct object_index objects; /* by topic */
    struct dict labels;          /* records: how often each label is part of an object's topic */
};

struct supply {
    struct reach_index free_volumes, capacities;
    struct object_index marked_volumes; /* by the "namespace/name" of their claimRef */
    struct object_index slices, claims; /* by supply_pool_id */
    struct object_index taint_rules;    /* see device_rules.h */
    struct object_index roaming_slices; /* slices without a nodeName, under the key "" */
};

void supply_deinit(struct supply *supply);
/* For a `changed` function. It ignores other resources. */
void supply_note(struct sync *s, struct supply *supply, const struct val *before,
                 const struct val *after);
/* Returns the index keys under which all objects of the storage class are found that the node may
 * reach. The list ends with NULL. */
const char **supply_topics(struct arena *a, const struct reach_index *index, const char *class,
                           const struct val *node);
/* Returns "driver/pool" for the spec of a ResourceSlice, with the `name_path` "pool.name", or for
 * an allocation's result, with "pool". */
const char *supply_pool_id(struct arena *a, const struct val *source, const char *name_path);

#endif
