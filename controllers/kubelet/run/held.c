/* held.c - static pods that are left as they are, because their manifest is unusable at the start.
 *
 * ROOT/pods/UID/manifest-name tells which file a pod came from. Upstream's kubelet writes no such
 * note, so any unusable file holds its pods. */
#include "controllers/kubelet/run/record.h"
#include "controllers/kubelet/volume/volumes.h"

#define NOTE "manifest-name"

void pod_note_manifest(const struct pod_record *r, struct arena *a)
{
    const char *directory = node_pod_dir(r->pods->k, a, r->uid);
    const char *note = host_join(a, directory, NOTE);
    const char *name = basename(r->file);
    if (!r->gone && !str_eq(host_read(a, note), name) &&
        host_make_dirs(a, directory, 0750) == NULL) {
        (void)host_write(a, note, slice_str(name), 0600); /* a pod without a note is held too */
    }
}

void pods_hold(struct node_pods *pods, struct arena *a, const struct val *sandboxes,
               const struct dict *unusable, const struct dict *names)
{
    struct val *held = val_new_list(a);
    VAL_EACH (sandbox, unusable->n > 0 ? sandboxes : NULL) {
        const char *uid = meta_uid(sandbox);
        if (!pod_uid_is_static(uid) || dict_get(names, slice_str(meta_key(a, sandbox))) != NULL) {
            continue;
        }
        struct slice file = host_read_bytes(a, host_join(a, node_pod_dir(pods->k, a, uid), NOTE));
        if (file.len == 0 || dict_get(unusable, file) != NULL) {
            log_warn(pods->k->log, "keeping a static pod until its manifest is repaired or removed",
                     F_STR("pod", meta_key(a, sandbox)));
            val_push(held, val_clone(a, sandbox));
        }
    }
    if (pods->held != NULL && pods->held->len != held->len) {
        node_duty_wake(&pods->relister);
        pods->static_known = pods->all_known = false; /* until the released pods have records */
    }
    free(pods->held);
    pods->held = val_freeze(held);
}

bool pods_is_held(const struct kubelet *k, const char *uid)
{
    return k->pods != NULL && val_find(k->pods->held, "metadata.uid", uid) != NULL;
}
