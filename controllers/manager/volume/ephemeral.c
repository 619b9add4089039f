/* ephemeral.c - create the claims of a pod's ephemeral volumes.
 *
 * A key is a pod. The state links each claim to its pods. The garbage collector removes the claims.
 */
#include "controllers/manager/all.h"
#include "controllers/manager/volume/volumes.h"

static void ensure_claim(struct sync *s, const struct val *pod, const struct val *entry)
{
    struct arena *a = s->arena;
    const char *name = volume_claim_name(a, pod, entry);
    const struct val *existing = cached_get(s->cache, CLAIMS, s->namespace, name);
    if (existing == NULL) {
        struct val *claim = val_clone(a, val_at(entry, "ephemeral.volumeClaimTemplate"));
        val_set_str(a, claim, "metadata.name", name);
        val_set_str(a, claim, "metadata.namespace", s->namespace);
        val_append(a, claim, "metadata.ownerReferences", meta_controller_reference(a, pod));
        act_on_failure(s, action_set_apart(act_create(s, CLAIMS, claim)), pod, "FailedBinding",
                       "ephemeral volume %s: create PVC %s: ", val_str(entry, "name"), name);
    } else if (!meta_is_controlled_by(existing, pod)) {
        act_event(s, pod, "Warning", "FailedBinding",
                  "ephemeral volume %s: PVC %s/%s was not created for pod %s (pod is not owner)",
                  val_str(entry, "name"), s->namespace, name, s->key);
    }
}

static void sync_pod(struct sync *s)
{
    const struct val *pod = sync_object(s, KUBE_RESOURCE(pods));
    VAL_EACH (entry, val_at(pod, "spec.volumes")) {
        if (val_has(entry, "ephemeral.volumeClaimTemplate") && !meta_is_deleting(pod)) {
            ensure_claim(s, pod, entry);
        }
    }
}

static void on_pod(struct sync *s, const struct val *before, const struct val *after)
{
    volume_note_pod(s, s->state, before, after);
    VAL_EACH (entry, before == NULL ? val_at(after, "spec.volumes") : NULL) {
        if (val_has(entry, "ephemeral")) {
            sync_enqueue_object(s, before, after);
        }
    }
}

static void on_claim(struct sync *s, const struct val *before, const struct val *after)
{
    if (after == NULL) {
        links_enqueue(s, s->state, meta_key(s->arena, before));
    }
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(pods), on_pod},
    {CLAIMS, on_claim},
    {0},
};

const struct controller ephemeral_volume_controller = {
    .name = "ephemeral-volume-controller",
    .alias = "ephemeral-volume",
    .account = "ephemeral-volume-controller",
    .component = "ephemeral_volume",
    .watches = watches,
    .sync = sync_pod,
    .state_bytes = sizeof(struct dict),
    .deinit = links_clear,
};
