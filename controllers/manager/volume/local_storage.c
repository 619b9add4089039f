/* local_storage.c - volumes that are folders on a node, and the class that offers them.
 *
 * The controller writes an order on the volume. The node carries it out, and answers on its Node:
 *
 *   claim has a node ──► volume, "make" ──made──► no order ──Released, Delete──► "remove"
 *                                                                  volume deleted ◄──removed──┘
 *
 * A folder is made only once, so a lost one is an error and never an empty volume. A key is a claim,
 * a volume, or CLASS_KEY.
 */
#include "api/http/fields.h"
#include "api/kube/object/simulated.h"
#include "api/kube/object/well_known.h"
#include "controllers/manager/all.h"
#include "controllers/manager/volume/volumes.h"

#define CLASSES KUBE_RESOURCE(storageclasses)
#define CLASS_NAME "local"
#define K3S_CLASS_NAME "local-path"
#define CLASS_KEY "class:" CLASS_NAME
#define CLASS_RETURN_US (30 * TIMESTAMP_SECOND) /* time for a user to replace the class */
#define RETRY_US (60 * TIMESTAMP_SECOND)

static bool is_annotated(const struct val *object, const char *key, const char *value)
{
    const char *found = meta_annotation(object, key);
    return found != NULL && str_eq(found, value);
}

static struct val *new_class(struct arena *a, const char *name)
{
    struct val *class = val_new_map(a);
    val_set_str(a, class, "metadata.name", name);
    val_set_str(a, class, "provisioner", LOCAL_STORAGE);
    val_set_str(a, class, "volumeBindingMode", "WaitForFirstConsumer");
    struct val *term =
        val_append_map(a, val_append_map(a, class, "allowedTopologies"), "matchLabelExpressions");
    val_set_str(a, term, "key", LOCAL_STORAGE);
    val_append_str(a, term, "values", "true");
    return class;
}

/* A class that exists belongs to the user. */
static void sync_class(struct sync *s)
{
    struct arena *a = s->arena;
    if (cached_get(s->cache, CLASSES, "", CLASS_NAME) != NULL) {
        return;
    }
    struct val *class = new_class(a, CLASS_NAME);
    struct objects others = cached_list(s->cache, a, CLASSES, "");
    bool has_default = false;
    OBJECTS_EACH (other, others) {
        has_default = has_default || volume_class_is_default(other);
    }
    meta_set_annotation(a, class, ANNOTATION_DEFAULT_CLASS, has_default ? NULL : "true");
    act_create(s, CLASSES, class);
}

/* The folder in which the node keeps the volume of this name; NULL when it keeps none. */
static const char *folder_on(struct arena *a, const struct val *node, const char *name)
{
    const char *directory = meta_annotation(node, LOCAL_DIRECTORY_ANNOTATION);
    return directory != NULL && directory[0] == '/' ? str_printf(a, "%s/%s", directory, name)
                                                    : NULL;
}

/* --- claims --- */

static bool awaits_folder(const struct val *claim)
{
    return is_annotated(claim, ANNOTATION_BETA_PROVISIONER, LOCAL_STORAGE) &&
           !val_has(claim, "spec.volumeName") && !meta_is_deleting(claim);
}

static bool is_shared(const struct val *claim)
{
    const struct val *modes = val_at(claim, "spec.accessModes");
    return val_contains(modes, "ReadWriteMany") || val_contains(modes, "ReadOnlyMany");
}

/* NULL when a folder can serve the claim. A simulated node stores nothing, so any mode will do. */
static const char *obstacle(const struct val *claim, const struct val *class, bool is_simulated)
{
    if (!val_str_is(class, "provisioner", LOCAL_STORAGE)) {
        return "its StorageClass is gone or has another provisioner";
    }
    if (!val_str_is(class, "volumeBindingMode", "WaitForFirstConsumer")) {
        return "its StorageClass needs the volumeBindingMode WaitForFirstConsumer";
    }
    if (val_count(class, "parameters") > 0) {
        return "its StorageClass has parameters, and a directory takes none";
    }
    if (!is_simulated && val_str_is(claim, "spec.volumeMode", "Block")) {
        return "a directory is no block device";
    }
    if (!is_simulated && is_shared(claim)) {
        return "a directory is on one node: use ReadWriteOnce or ReadWriteOncePod";
    }
    if (val_has(claim, "spec.dataSource") || val_has(claim, "spec.dataSourceRef")) {
        return "a directory cannot be filled from a data source";
    }
    if (val_has(claim, "spec.selector") ||
        val_str(claim, "spec.volumeAttributesClassName")[0] != '\0') {
        return "a new directory has no labels to select, and no attributes";
    }
    return NULL;
}

/* A node's hostname label need not be its name, or unique. Then the volume selects a label that
 * says the name, which a node with upstream's kubelet lacks. */
static void select_node(struct arena *a, struct val *term, const struct val *node)
{
    const char *name = meta_name(node);
    const char *hostname = str_or(meta_label(node, LABEL_HOSTNAME), name);
    bool by_name =
        !str_eq(hostname, name) && str_eq(str_or(meta_label(node, LOCAL_NODE_LABEL), ""), name);
    val_set_str(a, term, "key", by_name ? LOCAL_NODE_LABEL : LABEL_HOSTNAME);
    val_set_str(a, term, "operator", "In");
    val_append_str(a, term, "values", by_name ? name : hostname);
}

static struct val *new_volume(struct arena *a, const struct val *claim, const struct val *class,
                              const struct val *node)
{
    struct val *volume = val_new_map(a);
    meta_set_label(a, volume, LOCAL_NODE_LABEL, meta_name(node));
    meta_set_annotation(a, volume, ANNOTATION_PROVISIONED_BY, LOCAL_STORAGE);
    meta_set_annotation(a, volume, LOCAL_ORDER_ANNOTATION, LOCAL_ORDER_MAKE);
    val_append_str(a, volume, "metadata.finalizers", LOCAL_STORAGE);
    struct val *spec = val_ensure(a, volume, "spec", VAL_MAP);
    val_set(a, spec, "claimRef", meta_object_reference(a, claim));
    val_set_str(a, spec, "capacity.storage", val_str(claim, "spec.resources.requests.storage"));
    val_carry_all(a, spec, val_at(claim, "spec"), STRINGS("accessModes", "volumeMode"));
    val_carry(a, spec, class, "mountOptions");
    val_set_str(a, spec, "storageClassName", meta_name(class));
    val_set_str(a, spec, "persistentVolumeReclaimPolicy", val_str(class, "reclaimPolicy"));
    struct val *term = val_append_map(
        a, val_append_map(a, spec, "nodeAffinity.required.nodeSelectorTerms"), "matchExpressions");
    if (is_shared(claim)) {
        val_set_str(a, term, "key", SIMULATED_LABEL);
        val_set_str(a, term, "operator", "Exists");
    } else {
        select_node(a, term, node);
    }
    return volume;
}

static void sync_claim(struct sync *s, const struct val *claim)
{
    struct arena *a = s->arena;
    const char *name = str_printf(a, "pvc-%s", meta_uid(claim));
    if (!awaits_folder(claim) || cached_get(s->cache, VOLUMES, "", name) != NULL) {
        return;
    }
    const struct val *class = cached_get(s->cache, CLASSES, "", volume_class_name(claim));
    const char *node = meta_annotation(claim, ANNOTATION_SELECTED_NODE);
    const struct val *owner = cached_get(s->cache, KUBE_RESOURCE(nodes), "", str_or(node, ""));
    const char *error = obstacle(claim, class, node_is_simulated(owner));
    if (error != NULL) {
        act_event(s, claim, "Warning", "ProvisioningFailed", "%s", error);
        sync_enqueue_at(s, s->key, s->now_us + RETRY_US);
    }
    if (error != NULL || node == NULL) {
        return;
    }
    const char *folder = folder_on(a, owner, name);
    if (folder == NULL) {
        struct val *next = val_clone(a, claim); /* the scheduler then chooses again */
        meta_set_annotation(a, next, ANNOTATION_SELECTED_NODE, NULL);
        act_update(s, CLAIMS, "", claim, next);
        act_event(s, claim, "Warning", "ProvisioningFailed",
                  "node %s does not run with --local-storage-dir", node);
        return;
    }
    const char *path = str_printf(a, "%s/" LOCAL_CONTENT_FOLDER, folder);
    struct val *volume = new_volume(a, claim, class, owner);
    val_set_str(a, volume, "metadata.name", name);
    val_set_str(a, volume, "spec.local.path", path);
    struct action *creation = act_create(s, VOLUMES, volume);
    act_on_success(s, creation, claim, "ProvisioningSucceeded", "volume %s is %s on node %s", name,
                   path, node);
    act_on_failure(s, creation, claim, "ProvisioningFailed", "cannot create the volume: ");
}

/* --- volumes --- */

/* NULL unless the volume is one of this controller's. */
static const char *node_name_of(const struct val *volume)
{
    return is_annotated(volume, ANNOTATION_PROVISIONED_BY, LOCAL_STORAGE)
               ? meta_label(volume, LOCAL_NODE_LABEL)
               : NULL;
}

static bool has_answered(const struct val *node, const char *annotation, const struct val *volume)
{
    const char *list = meta_annotation(node, annotation);
    return list != NULL && http_list_has(list, meta_uid(volume));
}

/* The phase lags behind a user who hands a released volume to a new claim. */
static bool is_released(const struct sync *s, const struct val *volume)
{
    const struct val *reference = val_at(volume, "spec.claimRef");
    const struct val *claim =
        cached_get(s->cache, CLAIMS, val_str(reference, "namespace"), val_str(reference, "name"));
    bool wanted = volume_is_for(volume, claim) &&
                  str_in(val_str(claim, "spec.volumeName"), STRINGS("", meta_name(volume)));
    return val_str_is(volume, "status.phase", "Released") && !wanted;
}

static void drop_finalizer(struct val *volume)
{
    struct val *finalizers = val_at(volume, "metadata.finalizers");
    val_detach(finalizers, val_find(finalizers, "", LOCAL_STORAGE));
}

static void sync_volume(struct sync *s, const struct val *volume, const char *node_name)
{
    struct arena *a = s->arena;
    const struct val *node = cached_get(s->cache, KUBE_RESOURCE(nodes), "", node_name);
    const char *folder = folder_on(a, node, s->name);
    bool is_kept = folder != NULL &&
                   str_in(val_str(volume, "spec.local.path"),
                          STRINGS(folder, str_printf(a, "%s/" LOCAL_CONTENT_FOLDER, folder)));
    bool goes_with_claim = val_str_is(volume, "spec.persistentVolumeReclaimPolicy", "Delete") &&
                           val_has(volume, "spec.claimRef.uid") &&
                           !val_str_is(volume, "status.phase", "Failed");
    const char *order = NULL;
    bool is_removed = false;
    if (goes_with_claim && is_released(s, volume)) {
        order = str_printf(a, LOCAL_ORDER_REMOVE "%s", val_str(volume, "spec.claimRef.uid"));
        is_removed = is_annotated(volume, LOCAL_ORDER_ANNOTATION, order) &&
                     has_answered(node, LOCAL_REMOVED_ANNOTATION, volume);
        if (!is_kept && !meta_is_deleting(volume)) {
            act_event(s, volume, "Warning", "VolumeFailedDelete",
                      "node %s is gone or has another --local-storage-dir; deleting the volume "
                      "leaves its directory there",
                      node_name);
        }
    } else if (is_annotated(volume, LOCAL_ORDER_ANNOTATION, LOCAL_ORDER_MAKE) &&
               !has_answered(node, LOCAL_MADE_ANNOTATION, volume)) {
        order = LOCAL_ORDER_MAKE;
    }
    if (is_removed && !meta_is_deleting(volume)) {
        act_delete_unchanged(s, VOLUMES, volume);
        return;
    }
    struct val *next = val_clone(a, volume);
    meta_set_annotation(a, next, LOCAL_ORDER_ANNOTATION, order);
    const char *asker = meta_annotation(volume, LOCAL_UNDELETE_ANNOTATION);
    if (asker != NULL &&
        http_list_has(str_or(meta_annotation(node, LOCAL_BACK_ANNOTATION), ""), asker)) {
        meta_set_annotation(a, next, LOCAL_UNDELETE_ANNOTATION, NULL);
    }
    if (meta_is_deleting(volume) && meta_has_finalizer(volume, LOCAL_STORAGE) &&
        (is_removed || !goes_with_claim || !is_kept)) {
        drop_finalizer(next);
    }
    act_update(s, VOLUMES, "", volume, next);
}

static void sync_key(struct sync *s)
{
    bool is_claim = strchr(s->key, '/') != NULL;
    const struct val *object = sync_object(s, is_claim ? CLAIMS : VOLUMES);
    const char *node_name = is_claim ? NULL : node_name_of(object);
    if (str_eq(s->key, CLASS_KEY)) {
        sync_class(s);
    } else if (is_claim) {
        sync_claim(s, object);
    } else if (node_name != NULL) {
        sync_volume(s, object, node_name);
    }
}

/* --- changes; the state is links from a node's name to its volumes --- */

static void on_claim(struct sync *s, const struct val *before, const struct val *after)
{
    if (awaits_folder(after)) {
        sync_enqueue_object(s, before, after);
    } else if (before != NULL &&
               (after == NULL || !val_has(before, "spec.volumeName"))) { /* it may free a volume */
        sync_enqueue(s, val_has(before, "spec.volumeName")
                            ? val_str(before, "spec.volumeName")
                            : str_printf(s->arena, "pvc-%s", meta_uid(before)));
    }
}

static void on_volume(struct sync *s, const struct val *before, const struct val *after)
{
    links_remove(s, s->state, node_name_of(before), before);
    links_add(s, s->state, node_name_of(after), after);
    if (node_name_of(after) != NULL) {
        sync_enqueue_object(s, before, after);
    } else if (node_name_of(before) != NULL && val_has(before, "spec.claimRef")) {
        sync_enqueue(s, volume_claim_key(s->arena, before));
    }
}

static void on_node(struct sync *s, const struct val *before, const struct val *after)
{
    if (!val_equal(val_at(before, "metadata.annotations"), val_at(after, "metadata.annotations"))) {
        links_enqueue(s, s->state, meta_name(after != NULL ? after : before));
    }
}

static void on_class(struct sync *s, const struct val *before, const struct val *after)
{
    if (after == NULL && str_eq(meta_name(before), CLASS_NAME)) {
        sync_enqueue_at(s, CLASS_KEY, s->now_us + CLASS_RETURN_US);
    }
}

static const struct controller_watch watches[] = {
    {CLAIMS, on_claim},
    {VOLUMES, on_volume},
    {KUBE_RESOURCE(nodes), on_node},
    {CLASSES, on_class},
    {0},
};

const struct controller local_storage_controller = {
    .name = "local-storage",
    .account = "local-storage-controller",
    .off_by_default = true,
    .watches = watches,
    .first_key = CLASS_KEY,
    .sync = sync_key,
    .state_bytes = sizeof(struct dict),
    .deinit = links_clear,
};

/* --- the class of k3s; it is made only on demand, so its real provisioner can be installed --- */

static bool awaits_k3s_class(const struct val *claim)
{
    return str_eq(volume_class_name(claim), K3S_CLASS_NAME) && !val_has(claim, "spec.volumeName");
}

static void sync_k3s_class(struct sync *s)
{
    if (cached_get(s->cache, CLASSES, "", K3S_CLASS_NAME) != NULL) {
        return;
    }
    OBJECTS_EACH (claim, cached_list(s->cache, s->arena, CLAIMS, "")) {
        if (awaits_k3s_class(claim)) {
            act_create(s, CLASSES, new_class(s->arena, K3S_CLASS_NAME));
            return;
        }
    }
}

static void on_k3s_claim(struct sync *s, const struct val *before, const struct val *after)
{
    if (awaits_k3s_class(after) && !awaits_k3s_class(before)) {
        sync_enqueue(s, K3S_CLASS_NAME);
    }
}

static void on_k3s_class(struct sync *s, const struct val *before, const struct val *after)
{
    if (after == NULL && str_eq(meta_name(before), K3S_CLASS_NAME)) {
        sync_enqueue_at(s, K3S_CLASS_NAME, s->now_us + CLASS_RETURN_US);
    }
}

static const struct controller_watch k3s_watches[] = {
    {CLAIMS, on_k3s_claim}, {CLASSES, on_k3s_class}, {0}};

const struct controller local_path_class_controller = {
    .name = "local-path-class",
    .account = "local-storage-controller",
    .off_by_default = true,
    .watches = k3s_watches,
    .sync = sync_k3s_class,
};
