/* export.c - see export.h. */
#include "cluster/manifests/export.h"

#include "api/kube/object/built_ins.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/well_known.h"
#include "cluster/manifests/objects.h"

#define ACCOUNT_UID "kubernetes.io/service-account.uid"

/* These finalizers are kept, because Pintle's controllers handle them. An apply without them could
 * release a claim that is in use. */
#define FINALIZERS_OF_STORAGE                                                                      \
    STRINGS(FINALIZER_CLAIM, FINALIZER_VOLUME, FINALIZER_ATTRIBUTES_CLASS, LOCAL_STORAGE)

static void remove_finalizers(struct val *object, bool is_exported)
{
    struct val *finalizers = val_at(object, "metadata.finalizers");
    struct val *previous = NULL;
    VAL_EACH (finalizer, finalizers) {
        if (is_exported
                ? !str_in(val_str(finalizer, ""), FINALIZERS_OF_STORAGE)
                : val_str_is(finalizer, "", "service.kubernetes.io/load-balancer-cleanup")) {
            val_detach_after(finalizers, previous);
        } else {
            previous = finalizer;
        }
    }
}

static void remove_uids(struct val *object, const struct kube_type *type, bool is_exported)
{
    struct val *spec = val_get(object, "spec");
    if (type == KUBE_TYPE(core_v1_PersistentVolume)) {
        val_remove_all(val_get(spec, "claimRef"), STRINGS("uid", "resourceVersion"));
    } else if (val_str_is(object, "kind", "VolumeSnapshotContent")) {
        val_remove_all(val_get(spec, "volumeSnapshotRef"), STRINGS("uid", "resourceVersion"));
    } else if (is_exported && type == KUBE_TYPE(batch_v1_Job) &&
               !val_bool(spec, "manualSelector")) {
        val_remove(spec, "selector");
        STRINGS_EACH (path, STRINGS("metadata.labels", "spec.template.metadata.labels")) {
            val_remove_all(val_at(object, *path),
                           STRINGS("controller-uid", "batch.kubernetes.io/controller-uid"));
        }
    }
}

static const char *remove_credentials(struct val *object, const struct kube_type *type,
                                      bool is_exported)
{
    if (is_exported && type == KUBE_TYPE(core_v1_ConfigMap) &&
        str_eq(meta_name(object), "kube-root-ca.crt")) {
        val_remove(object, "data");
    }
    if (!manifest_is_token(object) ||
        (val_remove(val_at(object, "metadata.annotations"), ACCOUNT_UID) == NULL && !is_exported)) {
        return NULL;
    }
    val_remove_all(val_get(object, "data"), STRINGS("token", "ca.crt", "namespace"));
    val_remove_all(val_at(object, "metadata.labels"),
                   STRINGS(LABEL_TOKEN_LAST_USED, LABEL_TOKEN_INVALID_SINCE));
    return "the token in the file is left out; give its users the one that this cluster issues";
}

/* Removes the annotations in which controllers record their progress. Applying them would reset
 * that progress at every run. */
static void remove_progress(struct val *object, bool is_exported)
{
    struct val *annotations = val_at(object, "metadata.annotations");
    val_remove(annotations, ANNOTATION_BIND_COMPLETED);
    if (is_exported || val_get(annotations, ANNOTATION_BOUND_BY_CONTROLLER) != NULL) {
        val_remove_all(annotations, STRINGS(ANNOTATION_SELECTED_NODE, ANNOTATION_BETA_PROVISIONER,
                                            "volume.kubernetes.io/storage-provisioner",
                                            "deployment.kubernetes.io/revision",
                                            "deprecated.daemonset.template.generation"));
    }
}

/* Makes the status field `name` the only source of a snapshot, or of its content. With a volume as
 * its source, the snapshot would be taken again, of today's data. */
static void keep_snapshot(struct arena *a, struct val *object, const char *name, const char *source)
{
    const char *taken = val_get_str(val_get(object, "status"), name);
    if (taken != NULL && str_starts(val_str(object, "apiVersion"), "snapshot.storage.k8s.io/")) {
        val_set_str(a, val_set(a, object, "spec.source", val_new_map(a)), source, taken);
    }
}

bool export_has_marks(const struct val *object)
{
    return val_has(object, "metadata.uid") || val_has(object, "metadata.resourceVersion") ||
           val_has(object, "metadata.creationTimestamp");
}

const char *export_remove_marks(struct arena *a, struct val *object)
{
    const struct kube_type *type = manifest_type(object);
    struct val *metadata = val_get(object, "metadata");
    bool is_exported = export_has_marks(object);
    keep_snapshot(a, object, "boundVolumeSnapshotContentName", "volumeSnapshotContentName");
    keep_snapshot(a, object, "snapshotHandle", "snapshotHandle");
    /* A Service's address is dropped only from an object with a UID. Without one, the user may have
     * chosen the address. */
    if (val_has(metadata, "uid")) {
        val_remove(object, "status");
        if (type == KUBE_TYPE(core_v1_Service) && !val_str_is(object, "spec.clusterIP", "None")) {
            val_remove_all(val_get(object, "spec"), STRINGS("clusterIP", "clusterIPs"));
        }
    }
    val_remove_all(metadata, STRINGS("uid", "resourceVersion", "generation", "creationTimestamp",
                                     "deletionTimestamp", "deletionGracePeriodSeconds",
                                     "managedFields", "selfLink", "ownerReferences"));
    remove_finalizers(object, is_exported);
    remove_uids(object, type, is_exported);
    remove_progress(object, is_exported);
    return remove_credentials(object, type, is_exported);
}
