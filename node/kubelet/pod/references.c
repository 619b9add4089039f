/* references.c - the rules that need a pod's objects, but none of the node's files. */
#include "node/kubelet/pod/references.h"

#include "api/kube/object/pod.h"
#include "base/dict.h"
#include "controllers/frame/meta.h"

static bool is_used(const struct val *pod, const char *list, const char *name)
{
    POD_EACH_CONTAINER (container, pod) {
        if (val_find(val_get(container, list), "name", name) != NULL) {
            return true;
        }
    }
    return false;
}

bool pod_needs_volume(const struct val *pod, const struct val *volume)
{
    const char *name = val_str(volume, "name");
    return !val_has(volume, "image") &&
           (is_used(pod, "volumeMounts", name) || is_used(pod, "volumeDevices", name));
}

const char *pod_check_volume_mode(const struct val *pod, const struct val *volume, bool is_block)
{
    return is_used(pod, is_block ? "volumeMounts" : "volumeDevices", val_str(volume, "name"))
               ? "volumeDevices are for the volumeMode Block, and volumeMounts for Filesystem"
               : NULL;
}

const char *pod_volume_claim(struct arena *a, const struct val *pod, const struct val *volume)
{
    return val_has(volume, "ephemeral")
               ? str_printf(a, "%s-%s", meta_name(pod), val_str(volume, "name"))
               : val_str(volume, "persistentVolumeClaim.claimName");
}

const char *pod_source_name(const struct val *source)
{
    return val_str(source, val_probe(source, "secretName") != NULL ? "secretName" : "name");
}

const char *pod_source_check_keys(struct arena *a, const struct val *source,
                                  const struct val *object)
{
    const struct dict data = dict_of_members(a, val_get(object, "data"));
    const struct dict binary = dict_of_members(a, val_probe(object, "binaryData"));
    const char *words = str_eq(source->key, "secret") ? "references non-existent secret"
                                                      : "configmap references non-existent config";
    VAL_EACH (item, val_bool(source, "optional") ? NULL : val_get(source, "items")) {
        const struct slice key = val_slice(item, "key");
        if (dict_get(&data, key) == NULL && dict_get(&binary, key) == NULL) {
            return str_printf(a, "%s key: %s", words, val_str(item, "key"));
        }
    }
    return NULL;
}

struct val *pod_event_subject(struct arena *a, const struct val *pod, const char *container)
{
    struct val *subject = meta_object_reference(a, pod);
    POD_EACH_CONTAINER (each, pod) {
        if (container != NULL && val_str_is(each, "name", container)) {
            val_set_str(a, subject, "fieldPath",
                        str_printf(a, "spec.%s{%s}", *each_list, container));
        }
    }
    return subject;
}
