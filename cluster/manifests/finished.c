/* finished.c - see finished.h. */
#include "cluster/manifests/finished.h"

#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/pod.h"
#include "api/kube/object/words.h"

#define OWNERS_DEPTH_MAX 8 /* owners may form a loop; those above this depth are ignored */
#define SNAPSHOT_DELETED "snapshot.storage.kubernetes.io/volumesnapshot-being-deleted"

struct folder {
    struct arena *arena;
    struct dict objects; /* by manifest_identity */
    struct dict claims;  /* by the name of their volume; one that is not being deleted wins */
};

static struct val *find(const struct folder *f, const char *version, const char *kind,
                        const char *namespace, const char *name)
{
    return dict_get(&f->objects, manifest_key(f->arena, version, kind, namespace, name));
}

/* The name counts and not the UID, because the owner's file may be the user's own. An owner without
 * a namespace needs its UID, to tell it from a namesake in the namespace `default`. */
static const struct val *find_owner(const struct folder *f, const struct val *object,
                                    const struct val *reference)
{
    const char *version = val_str(reference, "apiVersion"), *kind = val_str(reference, "kind");
    const struct val *owner = find(f, version, kind, "", val_str(reference, "name"));
    return meta_uid(owner)[0] != '\0' && val_str_is(reference, "uid", meta_uid(owner))
               ? owner
               : find(f, version, kind, meta_namespace(object), val_str(reference, "name"));
}

/* Whether the object was being deleted, or was about to go with its namespace or its only owner.
 * Claims and Secrets never go with their owner, because their content cannot be made again. */
static bool was_deleted(const struct folder *f, const struct val *object)
{
    if (meta_is_deleting(object) ||
        meta_is_deleting(find(f, "v1", "Namespace", "", meta_namespace(object)))) {
        return true;
    }
    for (int depth = 0; depth < OWNERS_DEPTH_MAX; depth++) {
        const struct val *owners = val_at(object, "metadata.ownerReferences");
        if (val_count(owners, "") != 1 ||
            str_in(val_str(object, "kind"), STRINGS("PersistentVolumeClaim", "Secret"))) {
            break;
        }
        object = find_owner(f, object, val_first(owners));
        if (meta_is_deleting(object)) {
            return !meta_has_finalizer(object, "orphan");
        }
    }
    return false;
}

/* Whether `object` has taken the name of the one that `reference` meant. */
static bool is_successor(const struct val *object, const struct val *reference)
{
    return val_has(reference, "uid") && meta_uid(object)[0] != '\0' &&
           !val_str_is(reference, "uid", meta_uid(object));
}

static struct slice claim_key(const struct folder *f, const struct val *volume)
{
    return manifest_key(f->arena, "v1", "PersistentVolumeClaim",
                        val_str(volume, "spec.claimRef.namespace"),
                        val_str(volume, "spec.claimRef.name"));
}

/* A volume that is being deleted serves its claim for as long as that exists, so it is kept. */
static const char *volume_reason(const struct folder *f, const struct val *volume)
{
    const char *phase = val_str(volume, "status.phase");
    const struct val *reference = val_at(volume, "spec.claimRef");
    const struct val *user = dict_get(&f->claims, slice_str(meta_name(volume)));
    const struct val *claim = val_has(reference, "uid") && user == NULL
                                  ? dict_get(&f->objects, claim_key(f, volume))
                                  : user;
    if (str_in(phase, STRINGS("Released", "Failed"))) {
        return str_printf(f->arena, "it was %s; its data is not touched", phase);
    }
    if (claim != NULL && was_deleted(f, claim)) {
        return "its claim was being deleted; its data is not touched";
    }
    if (claim != user && (manifest_volume_name(claim) != NULL || is_successor(claim, reference))) {
        return "its claim has been replaced; its data is not touched";
    }
    return user == NULL && !str_eq(phase, "Bound") && was_deleted(f, volume)
               ? "it was being deleted"
               : NULL;
}

static bool has_lost_snapshot(const struct folder *f, const struct val *content)
{
    const struct val *reference = val_at(content, "spec.volumeSnapshotRef");
    const struct val *snapshot = find(f, val_str(content, "apiVersion"), "VolumeSnapshot",
                                      val_str(reference, "namespace"), val_str(reference, "name"));
    return meta_annotation(content, SNAPSHOT_DELETED) != NULL ||
           (val_has(reference, "uid") &&
            (snapshot == NULL || was_deleted(f, snapshot) || is_successor(snapshot, reference)));
}

/* Custom resources for a single run, such as a workflow or a restore, record its end in one of the
 * three fields. Their phase says nothing, because that of a lasting resource may be Failed too. */
static bool has_ended(const struct val *object, const struct kube_type *type)
{
    STRINGS_EACH (condition, STRINGS("Complete", "Failed", "SuccessCriteriaMet", "FailureTarget")) {
        if (type == KUBE_TYPE(batch_v1_Job) && meta_condition_is(object, *condition, "True")) {
            return true;
        }
    }
    STRINGS_EACH (field, STRINGS("completionTime", "completionTimestamp", "finishedAt")) {
        if (val_str(val_get(object, "status"), *field)[0] != '\0') {
            return true;
        }
    }
    return type == KUBE_TYPE(core_v1_Pod) && pod_has_ended(object);
}

/* Why the object is left out, or NULL. */
static const char *reason_of(const struct folder *f, const struct val *object)
{
    const struct kube_type *type = manifest_type(object);
    const char *kind = val_str(object, "kind");
    if (type == KUBE_TYPE(core_v1_PersistentVolume)) {
        return volume_reason(f, object);
    }
    if (was_deleted(f, object)) {
        return "it was being deleted";
    }
    if (has_ended(object, type)) {
        return "it had finished";
    }
    const struct val *owner = find_owner(f, object, meta_controller(object));
    if (owner != NULL && !meta_has_finalizer(owner, "orphan") && type != NULL &&
        str_in(kind, STRINGS("Pod", "ReplicaSet", "Job", "ControllerRevision", "EndpointSlice"))) {
        return str_printf(f->arena, "it belongs to the %s %s", val_str(owner, "kind"),
                          meta_name(owner));
    }
    if (type == KUBE_TYPE(core_v1_Pod) && meta_annotation(object, POD_MIRROR_ANNOTATION) != NULL) {
        return "it mirrors a static pod";
    }
    if (type == KUBE_TYPE(batch_v1_Job) &&
        (val_int(object, "status.succeeded") > 0 ||
         val_count(object, "status.uncountedTerminatedPods.succeeded") > 0)) {
        return "a part of its work was done; to run all of it again, remove its status";
    }
    return str_eq(kind, "VolumeSnapshotContent") && has_lost_snapshot(f, object)
               ? "its VolumeSnapshot was deleted, or is not in these files"
               : NULL;
}

/* A claim that names no volume would take either of two that name it. If one of them was bound,
 * neither is applied, because a later run could not take the wrong one back. */
static void refuse_rivals(struct manifests *m, const struct folder *f, struct dict *left_out)
{
    struct dict bound = {.arena = f->arena}, volumes = {.arena = f->arena};
    VAL_EACH (object, m->objects) {
        const struct slice identity = manifest_identity(f->arena, object);
        if (manifest_type(object) == KUBE_TYPE(core_v1_PersistentVolume) &&
            dict_get(left_out, identity) == NULL &&
            manifest_volume_name(dict_get(&f->objects, claim_key(f, object))) == NULL) {
            dict_put(&volumes, identity, object);
            if (val_has(object, "spec.claimRef.uid")) {
                dict_put(&bound, claim_key(f, object), object);
            }
        }
    }
    DICT_EACH_VALUE (const struct val, volume, &volumes) {
        const struct val *other = dict_get(&bound, claim_key(f, volume));
        if (other != NULL && !str_eq(meta_name(other), meta_name(volume))) {
            dict_add(left_out, manifest_identity(f->arena, volume));
            dict_add(left_out, manifest_identity(f->arena, other));
            m->may_lack_storage = true;
            words_addf(f->arena, m->errors, "%s %s, so neither is applied; remove one of them",
                       manifest_line(f->arena, volume, "it names the same claim as"),
                       meta_name(other));
        }
    }
}

struct dict finished_find(struct manifests *m)
{
    struct arena *a = m->arena;
    struct folder f = {a, .objects.arena = a, .claims.arena = a};
    struct dict left_out = {.arena = a};
    VAL_EACH (object, m->objects) {
        dict_put(&f.objects, manifest_identity(a, object), object);
    }
    VAL_EACH (object, m->objects) {
        const char *volume = manifest_volume_name(object);
        if (volume != NULL &&
            (dict_get(&f.claims, slice_str(volume)) == NULL || !was_deleted(&f, object))) {
            dict_put(&f.claims, slice_str(volume), object);
        }
    }
    VAL_EACH (object, m->objects) {
        const char *reason = reason_of(&f, object);
        if (reason != NULL && dict_add(&left_out, manifest_identity(a, object))) {
            words_addf(a, m->notes, "%s %s", manifest_line(a, object, "left out, because"), reason);
            m->n_left_out++;
        }
    }
    refuse_rivals(m, &f, &left_out);
    return left_out;
}
