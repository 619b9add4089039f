/* downward.c - fields and resources of a pod as text. */
#include "node/kubelet/pod/downward.h"

#include <inttypes.h>

#include "api/kube/object/pod.h"
#include "api/kube/object/quantity.h"

/* Sorted lines of key="value", without a final line end. */
static const char *map_text(struct arena *a, const struct val *map)
{
    struct val *sorted = val_clone(a, map);
    struct bytes text = {0};
    val_sort_keys(sorted);
    VAL_EACH (entry, sorted) {
        bytes_printf(&text, "%s%s=%s", text.len > 0 ? "\n" : "", entry->key,
                     str_quote_slice(a, val_slice(entry, "")));
    }
    return str_take_bytes(a, &text);
}

const char *downward_field(struct arena *a, const struct val *pod, const char *path)
{
    path = str_eq(path, "spec.host") ? "spec.nodeName" : path; /* its old name */
    if (str_in(path, STRINGS("metadata.name", "metadata.namespace", "metadata.uid", "spec.nodeName",
                             "spec.serviceAccountName"))) {
        return val_str(pod, path);
    }
    const char *subscript = strchrnul(path, '[');
    const char *map = str_of_slice(a, slice_of(path, (size_t)(subscript - path)));
    if (!str_in(map, STRINGS("metadata.labels", "metadata.annotations"))) {
        return NULL;
    }
    if (subscript[0] == '\0') {
        return map_text(a, val_at(pod, map));
    }
    if (!str_starts(subscript, "['") || !str_ends(subscript + 2, "']")) {
        return NULL;
    }
    struct slice key = slice_of(subscript + 2, strlen(subscript) - strlen("['']"));
    return val_str(val_get_slice(val_at(pod, map), key), "");
}

const char *downward_resource(struct arena *a, const struct val *pod, const char *container,
                              const struct val *selector, const struct val *allocatable)
{
    const char *wanted = val_str(selector, "containerName");
    const struct val *found = NULL;
    POD_EACH_CONTAINER (candidate, pod) {
        found = val_str_is(candidate, "name", wanted[0] != '\0' ? wanted : container) ? candidate
                                                                                      : found;
    }
    char *name = str_copy(a, val_str(selector, "resource"));
    const char *side = strsep(&name, ".");
    if (found == NULL || name == NULL || !str_in(side, STRINGS("limits", "requests"))) {
        return NULL;
    }
    struct quantity amount = quantities_get(val_get(val_get(found, "resources"), side), name);
    if (quantity_sign(amount) == 0 && str_eq(side, "limits") && !resource_is_huge_pages(name)) {
        amount = quantities_get(val_at(pod, "spec.resources.limits"), name);
        amount = quantity_sign(amount) != 0 ? amount : quantities_get(allocatable, name);
    }
    struct quantity divisor = quantity_of(val_get(selector, "divisor"));
    divisor = quantity_sign(divisor) > 0 ? divisor : quantity_of_int(1, QUANTITY_DECIMAL);
    int64_t (*measure)(struct quantity) = str_eq(name, "cpu") ? quantity_milli : quantity_value;
    int64_t n = measure(amount);
    int64_t unit = measure(divisor);
    return str_printf(a, "%" PRId64, n / unit + (n % unit > 0));
}
