/* expansion.c - hand a claim that asks for more space to its external resizer. A key is a claim. */
#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"
#include "controllers/manager/all.h"
#include "controllers/manager/volume/volumes.h"

#define REQUESTED "spec.resources.requests.storage"
#define GRANTED "status.capacity.storage"

static void sync_claim(struct sync *s)
{
    const struct val *claim = sync_object(s, CLAIMS);
    const struct val *volume = volume_of_claim(s, claim);
    if (!val_str_is(claim, "status.phase", "Bound") || !volume_is_for(volume, claim) ||
        quantity_cmp(quantity_of(val_at(claim, REQUESTED)), quantity_of(val_at(claim, GRANTED))) <=
            0) {
        return;
    }
    const char *plugin = meta_annotation(volume, ANNOTATION_PROVISIONED_BY);
    const char *driver = in_tree_driver(plugin);
    if (driver == NULL) {
        act_event(s, claim, "Normal", "ExternalExpanding",
                  "waiting for an external controller to expand this PVC");
        return;
    }
    act_event(s, claim, "Normal", "ExternalExpanding",
              "CSI migration enabled for %s; waiting for external resizer to expand the pvc",
              plugin);
    struct val *next = val_clone(s->arena, claim);
    meta_set_annotation(s->arena, next, "volume.kubernetes.io/storage-resizer", driver);
    act_update(s, CLAIMS, "status", claim, next);
}

static void on_claim(struct sync *s, const struct val *before, const struct val *after)
{
    if (!val_equal(val_at(before, REQUESTED), val_at(after, REQUESTED)) ||
        !val_equal(val_at(before, GRANTED), val_at(after, GRANTED))) {
        sync_enqueue_object(s, before, after);
    }
}

static const struct controller_watch watches[] = {{CLAIMS, on_claim}, {VOLUMES, NULL}, {0}};

const struct controller volume_expansion_controller = {
    .name = "persistentvolume-expander-controller",
    .alias = "persistentvolume-expander",
    .account = "expand-controller",
    .component = "volume_expand",
    .watches = watches,
    .sync = sync_claim,
};
