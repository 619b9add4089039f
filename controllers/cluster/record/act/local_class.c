/* local_class.c - takes back the default StorageClass of `local-storage` while that is off. */
#include "api/kube/object/built_ins.h"
#include "api/kube/object/well_known.h"
#include "controllers/cluster/server/internal.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"

#define STORING_NODES "/api/v1/nodes?labelSelector=" LOCAL_STORAGE "%3Dtrue"

/* A class that a user has changed would come back without that change, so it stays. */
static bool is_untouched(const struct val *class)
{
    return val_str_is(class, "provisioner", LOCAL_STORAGE) &&
           val_str_is(class, "reclaimPolicy", "Delete") && val_count(class, "mountOptions") == 0 &&
           val_count(class, "metadata.labels") == 0 &&
           val_count(class, "metadata.annotations") == 1 &&
           str_eq(str_or(meta_annotation(class, ANNOTATION_DEFAULT_CLASS), ""), "true");
}

/* New claims find a volume that was made by hand, or has been freed, through the default class. */
static bool has_other_use(const struct val *volumes)
{
    VAL_EACH (volume, val_get(volumes, "items")) {
        if (val_str_is(volume, "spec.storageClassName", "local") &&
            (meta_label(volume, LOCAL_NODE_LABEL) == NULL || !val_has(volume, "spec.claimRef"))) {
            return true;
        }
    }
    return false;
}

/* Flags can run local storage although the record has it off. Some node then offers it. */
const char *server_withdraw_local_class(struct server_pass *s)
{
    struct arena *a = s->arena;
    if (record_has(s->record, "local-storage")) {
        return NULL;
    }
    const char *path = kube_path_of(a, KUBE_RESOURCE(storageclasses), "", "local");
    const struct api_reply class = server_call(s, "GET", path, NULL);
    if (!is_untouched(class.object)) {
        return class.code == 404 ? NULL : class.fault;
    }
    const struct api_reply nodes = server_call(s, "GET", STORING_NODES, NULL);
    bool is_offered = false;
    VAL_EACH (node, val_get(nodes.object, "items")) {
        is_offered = is_offered || meta_condition_is(node, "Ready", "True");
    }
    if (is_offered || nodes.object == NULL) {
        return nodes.fault;
    }
    const struct api_reply volumes = server_call(s, "GET", "/api/v1/persistentvolumes", NULL);
    if (volumes.object == NULL || has_other_use(volumes.object)) {
        return volumes.fault;
    }
    struct val *options = val_new_map(a);
    val_set_str(a, options, "preconditions.resourceVersion",
                val_str(class.object, "metadata.resourceVersion"));
    const struct api_reply reply = server_call(s, "DELETE", path, options);
    return reply.code == 404 || reply.code == 409 ? NULL : reply.fault;
}
