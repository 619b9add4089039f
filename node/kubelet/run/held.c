/* held.c - static pods that are left as they are, because their manifest is unusable at the start.
 *
 * ROOT/pods/UID/manifest-name tells which file a pod came from. Upstream's kubelet writes no such
 * note, so any unusable file holds its pods. */
#include "node/kubelet/run/record.h"
#include "node/kubelet/volume/volumes.h"

#define NOTE "manifest-name"

void pod_note_manifest(const struct pod_record *r, struct arena *a)
{
    const char *directory = node_pod_dir(r->pods->k, a, r->uid);
    const char *note = path_join(a, directory, NOTE);
    const char *name = basename(r->file);
    if (!r->gone && !file_holds(note, slice_str(name)) &&
        file_make_dirs(a, directory, 0750) == NULL) {
        (void)!file_write(a, note, slice_str(name), 0600); /* a pod without a note is held too */
    }
}

void pods_hold(struct node_pods *pods, struct arena *a, const struct cri_item *sandboxes,
               const struct dict *unusable, const struct dict *names)
{
    struct arena *arena = xarena_create(0);
    struct cri_item *held = NULL;
    LINKED_EACH (sandbox, unusable->n > 0 ? sandboxes : NULL) {
        const char *key = cri_pod_key(a, sandbox);
        if (!pod_uid_is_static(sandbox->uid) || dict_get(names, slice_str(key)) != NULL) {
            continue;
        }
        const char *unread = NULL; /* the pod is then held, like one without a note */
        struct slice file =
            file_read(a, path_join(a, node_pod_dir(pods->k, a, sandbox->uid), NOTE), &unread);
        if (file.len == 0 || dict_get(unusable, file) != NULL) {
            log_warn(pods->k->log, "keeping a static pod until its manifest is repaired or removed",
                     F_STR("pod", key));
            struct cri_item *copy = cri_item_copy(arena, sandbox);
            copy->next = held;
            held = copy;
        }
    }
    LINKED_EACH (old, pods->held) {
        if (cri_with_id(held, old->id) == NULL) {
            periodic_wake(&pods->relister);
            pods->static_known = pods->all_known = false; /* until the released pod has a record */
        }
    }
    arena_destroy(&pods->held_arena);
    pods->held_arena = arena;
    pods->held = held;
}

bool pods_is_held(const struct kubelet *k, const char *uid)
{
    LINKED_EACH (sandbox, k->pods != NULL ? k->pods->held : NULL) {
        if (str_eq(sandbox->uid, uid)) {
            return true;
        }
    }
    return false;
}
