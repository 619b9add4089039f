/* volumes.c - references between pods, claims and volumes. */
#include "controllers/manager/volume/volumes.h"

#include "api/kube/object/quota.h"
#include "api/kube/object/well_known.h"

const char *volume_class_name(const struct val *object)
{
    return str_or(quota_claim_class(object), "");
}

bool volume_class_is_default(const struct val *class)
{
    const struct val *annotations = val_at(class, "metadata.annotations");
    return val_str_is(val_get(annotations, ANNOTATION_DEFAULT_CLASS), "", "true") ||
           val_str_is(val_get(annotations, ANNOTATION_BETA_DEFAULT_CLASS), "", "true");
}

const struct val *volume_of_claim(const struct sync *s, const struct val *claim)
{
    return cached_get(s->cache, VOLUMES, "", val_str(claim, "spec.volumeName"));
}

const char *volume_claim_key(struct arena *a, const struct val *volume)
{
    const struct val *claim = val_at(volume, "spec.claimRef");
    return claim != NULL
               ? str_printf(a, "%s/%s", val_str(claim, "namespace"), val_str(claim, "name"))
               : NULL;
}

bool volume_is_for(const struct val *volume, const struct val *claim)
{
    const struct val *reference = val_at(volume, "spec.claimRef");
    return claim != NULL && val_str_is(reference, "name", meta_name(claim)) &&
           val_str_is(reference, "namespace", meta_namespace(claim)) &&
           (!val_has(reference, "uid") || val_str_is(reference, "uid", meta_uid(claim)));
}

const char *volume_claim_name(struct arena *a, const struct val *pod, const struct val *entry)
{
    if (val_has(entry, "ephemeral")) {
        return str_printf(a, "%s-%s", meta_name(pod), val_str(entry, "name"));
    }
    return val_get_str(val_at(entry, "persistentVolumeClaim"), "claimName");
}

const struct val *volume_claim_of_pod(struct sync *s, const struct val *pod,
                                      const struct val *entry)
{
    const char *name = volume_claim_name(s->arena, pod, entry);
    const struct val *claim =
        name != NULL ? cached_get(s->cache, CLAIMS, meta_namespace(pod), name) : NULL;
    return !val_has(entry, "ephemeral") || meta_is_controlled_by(claim, pod) ? claim : NULL;
}

void volume_note_pod(struct sync *s, struct dict *users, const struct val *before,
                     const struct val *after)
{
    if (before != NULL && after != NULL) {
        return; /* the volumes of a pod never change */
    }
    const struct val *pod = after != NULL ? after : before;
    VAL_EACH (entry, val_at(pod, "spec.volumes")) {
        const char *name = volume_claim_name(s->arena, pod, entry);
        if (name != NULL) {
            const char *key = str_printf(s->arena, "%s/%s", meta_namespace(pod), name);
            links_remove(s, users, key, before);
            links_add(s, users, key, after);
        }
    }
}

const struct action *volume_live_answer(const struct sync *s, const struct val *object)
{
    const struct action *read = s->previous;
    bool valid = read != NULL && read->memo != NULL && !action_failed(read) &&
                 (read->reply != NULL || read->code == 404) &&
                 val_str_is(object, "metadata.resourceVersion", read->memo);
    return valid ? read : NULL;
}

void volume_mark_read(struct sync *s, struct action *read, const struct val *object)
{
    read->memo = str_copy(s->arena, val_str(object, "metadata.resourceVersion"));
}
