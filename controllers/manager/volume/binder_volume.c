/* binder_volume.c - the phase of a volume, and what happens to it after its claim.
 *
 *   Available ──► Bound ──claim gone──► Released ──Retain: stays
 *                                                ──Delete: its provisioner removes it
 *                                                ──Recycle: a pod empties it ──► Available
 *
 * Released can cost the data, so the server must confirm that the claim is gone.
 */
#include "api/kube/object/json.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"
#include "api/kube/object/well_known.h"
#include "controllers/manager/volume/binder.h"

#define POLICY "spec.persistentVolumeReclaimPolicy"
#define RECYCLED_CLAIM_ANNOTATION "pv.kubernetes.io/recycled-claim"
#define RECYCLE_MIN_S 300
#define RECYCLE_S_PER_GIB 30

static const char recycler_json[] =
    "{\"metadata\":{\"namespace\":\"default\"},\"spec\":{\"restartPolicy\":\"Never\","
    "\"volumes\":[{\"name\":\"vol\"}],\"containers\":[{\"name\":\"pv-recycler\","
    "\"image\":\"registry.k8s.io/build-image/debian-base:bookworm-v1.0.6\","
    "\"command\":[\"find\",\"/scrub\",\"-mindepth\",\"1\",\"-delete\"],"
    "\"volumeMounts\":[{\"name\":\"vol\",\"mountPath\":\"/scrub\"}]}]}}";

static void fail(struct sync *s, const struct val *volume, const char *reason, const char *message)
{
    act_on_success(s, binder_set_phase(s, volume, "Failed", message), volume, reason, "%s", message)
        ->type = "Warning";
}

/* A reservation that a user made stays. */
static struct action *unbind(struct sync *s, const struct val *volume)
{
    struct val *next = val_clone(s->arena, volume);
    bool chosen = meta_annotation(volume, ANNOTATION_BOUND_BY_CONTROLLER) != NULL;
    val_unset(next, chosen ? "spec.claimRef" : "spec.claimRef.uid");
    meta_set_annotation(s->arena, next, ANNOTATION_BOUND_BY_CONTROLLER, NULL);
    return act_update(s, VOLUMES, "", volume, next);
}

static const char *recycler_name(struct sync *s)
{
    return str_printf(s->arena, BINDER_RECYCLER_PREFIX "%s", s->name);
}

static const struct val *recycler_of(struct sync *s)
{
    return cached_get(s->cache, KUBE_RESOURCE(pods), "default", recycler_name(s));
}

static void start_recycler(struct sync *s, const struct val *volume)
{
    struct arena *a = s->arena;
    const struct action *live = volume_live_answer(s, volume);
    if (live == NULL) {
        volume_mark_read(s, act_call(s, "GET", VOLUMES, "", s->name, "", NULL), volume);
        return;
    }
    if (meta_revision(live->reply) != meta_revision(volume)) {
        return; /* it may have a new claim by now */
    }
    struct val *pod = kube_json_parse_stored(a, slice_str(recycler_json), NULL);
    val_set_str(a, pod, "metadata.name", recycler_name(s));
    meta_set_annotation(a, pod, RECYCLED_CLAIM_ANNOTATION, val_str(volume, "spec.claimRef.uid"));
    int64_t size_gib = quantity_value(quantity_of(val_at(volume, "spec.capacity.storage"))) >> 30;
    val_set_int(a, pod, "spec.activeDeadlineSeconds", RECYCLE_MIN_S + size_gib * RECYCLE_S_PER_GIB);
    val_set(a, pod, "spec.affinity.nodeAffinity.requiredDuringSchedulingIgnoredDuringExecution",
            val_clone(a, val_at(volume, "spec.nodeAffinity.required")));
    val_carry(a, val_first(val_at(pod, "spec.volumes")), val_at(volume, "spec"),
              val_has(volume, "spec.nfs") ? "nfs" : "hostPath");
    act_on_failure(s, act_create(s, KUBE_RESOURCE(pods), pod), volume, "VolumeFailedRecycle",
                   "Recycle failed: ");
}

/* `name_reused`: the pods that name the old claim now mean a new one. */
static void recycle(struct sync *s, const struct val *volume, bool name_reused)
{
    if (!val_has(volume, "spec.nfs") && !val_has(volume, "spec.hostPath")) {
        fail(s, volume, "VolumeFailedRecycle", "No recycler plugin found for the volume!");
        return;
    }
    sync_enqueue_at(s, s->key, s->now_us + BINDER_RETRY_US);
    const char *users = binder_user_names(s, volume_claim_key(s->arena, volume), false);
    const struct val *pod = recycler_of(s);
    const char *recycled = meta_annotation(pod, RECYCLED_CLAIM_ANNOTATION);
    if (users[0] != '\0' && !name_reused) {
        act_event(s, volume, "Normal", "VolumeFailedRecycle", "Volume is used by pods: %s", users);
    } else if (pod == NULL) {
        start_recycler(s, volume);
    } else if (meta_is_deleting(pod)) {
        return;
    } else if (recycled == NULL || !val_str_is(volume, "spec.claimRef.uid", recycled)) {
        act_delete(s, KUBE_RESOURCE(pods), pod);
    } else if (val_str_is(pod, "status.phase", "Succeeded")) {
        act_on_success(s, unbind(s, volume), volume, "VolumeRecycled", "Volume recycled");
    } else if (pod_has_ended(pod)) {
        fail(s, volume, "VolumeFailedRecycle",
             str_printf(s->arena, "Recycle failed: %s", val_str(pod, "status.message")));
        if (s->now_us >= meta_created_us(pod) + BINDER_RETRY_US) {
            act_delete(s, KUBE_RESOURCE(pods), pod);
        }
    }
}

static bool is_released(const struct val *volume)
{
    return str_in(val_str(volume, "status.phase"), STRINGS("Released", "Failed"));
}

static bool has_deleter(const struct val *volume)
{
    const char *provisioner = meta_annotation(volume, ANNOTATION_PROVISIONED_BY);
    return val_has(volume, "spec.csi") || in_tree_driver(provisioner) != NULL ||
           (provisioner != NULL && !str_starts(provisioner, "kubernetes.io/"));
}

static void release(struct sync *s, const struct val *volume)
{
    const struct val *reference = val_at(volume, "spec.claimRef");
    const struct action *live = volume_live_answer(s, volume);
    if (live == NULL) {
        volume_mark_read(s,
                         act_call(s, "GET", CLAIMS, val_str(reference, "namespace"),
                                  val_str(reference, "name"), "", NULL),
                         volume);
    } else if (!val_str_is(reference, "uid", meta_uid(live->reply))) {
        binder_set_phase(s, volume, "Released", "");
    } else {
        sync_enqueue_at(s, s->key, s->now_us + BINDER_RETRY_US); /* a new list may skip the claim */
    }
}

static void sync_claimed(struct sync *s, const struct val *volume, const struct val *claim)
{
    if (!val_has(claim, "spec.volumeName")) {
        if (!val_str_is(claim, "spec.volumeMode", val_str(volume, "spec.volumeMode"))) {
            act_event(s, volume, "Warning", "VolumeMismatch",
                      "Cannot bind PersistentVolume to requested PersistentVolumeClaim \"%s\" due "
                      "to incompatible volumeMode.",
                      meta_name(claim));
            act_event(s, claim, "Warning", "VolumeMismatch",
                      "Cannot bind PersistentVolume \"%s\" to requested PersistentVolumeClaim due "
                      "to incompatible volumeMode.",
                      s->name);
        }
    } else if (val_str_is(claim, "spec.volumeName", s->name)) {
        return; /* the claim's sync completes the binding */
    } else if (meta_annotation(volume, ANNOTATION_PROVISIONED_BY) == NULL ||
               !val_str_is(volume, POLICY, "Delete")) {
        unbind(s, volume);
    } else if (!is_released(volume)) { /* it was made for a claim that found another volume */
        binder_set_phase(s, volume, "Released", "");
    }
}

void binder_sync_volume(struct sync *s, const struct val *volume)
{
    const struct val *reference = val_at(volume, "spec.claimRef");
    const struct val *claim =
        cached_get(s->cache, CLAIMS, val_str(reference, "namespace"), val_str(reference, "name"));
    if (!val_has(reference, "uid")) {
        const struct val *pod = recycler_of(s);
        if (meta_annotation(pod, RECYCLED_CLAIM_ANNOTATION) != NULL && !meta_is_deleting(pod)) {
            act_delete(s, KUBE_RESOURCE(pods), pod);
        }
        binder_set_phase(s, volume, "Available", "");
    } else if (volume_is_for(volume, claim)) {
        sync_claimed(s, volume, claim);
    } else if (!is_released(volume)) {
        release(s, volume);
    } else if (val_str_is(volume, POLICY, "Recycle")) {
        recycle(s, volume, claim != NULL);
    } else if (val_str_is(volume, POLICY, "Delete") && !has_deleter(volume)) {
        fail(s, volume, "VolumeFailedDelete",
             str_printf(s->arena,
                        "error getting deleter volume plugin for volume \"%s\": no deletable "
                        "volume plugin matched",
                        s->name));
    }
}
