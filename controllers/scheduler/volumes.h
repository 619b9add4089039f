/* volumes.h - the scheduler's rules for storage.
 *
 * What        Where a pod's volumes can be reached, and volumes for claims that wait for a pod.
 * Callers     controllers/scheduler.
 * Thread      the manager's.
 */
#ifndef CONTROLLERS_SCHEDULER_VOLUMES_H
#define CONTROLLERS_SCHEDULER_VOLUMES_H

#include "controllers/scheduler/cycle.h"

struct pod_claim {
    const struct val *claim;
    struct quantity size;
    const struct val *volume; /* NULL if the claim is unbound; only then are the fields below set */
    const struct val *class;
    const struct val *marked; /* a volume that is set aside for the claim */
    bool takes_offers;        /* the claim may be bound to a free volume */
    /* `offers` caches the free volumes that suit the claim, as struct offers by the topics of
     * supply.h. It is filled as nodes need them. */
    struct dict offers;
    bool minds_capacity;
    /* The free volume that was chosen on the node filtered last. NULL means that one has to be
     * provisioned. */
    const struct val *choice;
    /* For a volume to be provisioned, the CSIStorageCapacity with room on that node, if the driver
     * reports any. */
    const struct val *room;
};

struct pod_volumes {
    struct dict exclusive;   /* names of ReadWriteOncePod claims */
    int64_t n_rivals;        /* how often placed pods use those claims */
    struct dict attachments; /* driver names by the identity of a volume */
    struct dict needed; /* the CSI drivers that a node must have, each with its refusal's text */
    size_t n;
    struct pod_claim claims[]; /* smallest first */
};

/* --- volume_binding.c --- */

/* Set c->volumes and enable the volume filters, if the pod has storage. Returns NULL, or why the
 * pod cannot be scheduled on any node. */
MUST_CHECK const char *volumes_prepare(struct cycle *c);
filter_fn filter_volume_binding;
/* Scores a node by how much the pod's unbound claims would use of the free volumes there, or of the
 * capacity for new ones. */
scorer_fn volumes_score;
/* Add the writes that bind the unbound claims to the pod's decision. */
void volumes_reserve(struct cycle *c, const struct sched_node *node);
/* Whether all claims of an assumed pod are bound. It sets *error when waiting cannot help. */
bool volumes_are_ready(struct sync *s, const struct sched_pod *pod, const char **error);
const char *volumes_class_name(const struct val *claim_or_volume);

/* --- volume_rules.c --- */

/* Whether an entry of spec.volumes names a disk without a claim. */
bool volumes_is_disk(const struct val *volume);
/* Set `exclusive`, `n_rivals`, `attachments` and `needed` in c->volumes. */
void volumes_prepare_rules(struct cycle *c);
/* Update the counts of each claim's users, after a pod has come to its node (sign 1) or before it
 * leaves (-1). */
void volumes_count_user(struct sync *s, const struct sched_pod *pod, int sign);
void volumes_count(struct cycle *c, const struct sched_pod *pod, int sign);
filter_fn filter_volume_conflicts, filter_volume_limits, filter_volume_zone;

#endif
