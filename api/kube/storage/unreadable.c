/* unreadable.c - see unreadable.h. */
#include "api/kube/storage/unreadable.h"

#include "api/kube/schema/resource.h"

struct kube_status *unreadable_value(struct arena *a, struct slice key, const char *why)
{
    const char *name = str_of_slice(a, key);
    struct kube_status *failure =
        kube_internal_error(a,
                            "StorageError: corrupt object, Code: 7, Key: %s, ResourceVersion: 0, "
                            "AdditionalErrorMsg: cannot read the value: %s",
                            name, why);
    failure->causes.first->field = name;
    failure->failure = KUBE_VALUE_UNREADABLE;
    return failure;
}

bool unreadable_collect(struct arena *a, struct kube_causes *found,
                        const struct kube_status *failure)
{
    const struct kube_cause *cause = failure->causes.first;
    bool awaits_key = str_eq(cause->reason, UNREADABLE_AWAITS_KEY);
    kube_causes_add(a, found, awaits_key ? UNREADABLE_AWAITS_KEY : "UnexpectedServerResponse",
                    cause->field, cause->message);
    return found->n < UNREADABLE_KEYS_MAX;
}

struct kube_status *unreadable_list(struct arena *a, const struct kube_resource *resource,
                                    struct kube_causes found)
{
    struct kube_status *failure = kube_fail(
        a, 500, "StorageReadError", "failed to read one or more %s%s%s from the storage: %s%s",
        resource->plural, resource->group[0] != '\0' ? "." : "", resource->group,
        found.first->message, found.n > 1 ? str_printf(a, " (and %zu more)", found.n - 1) : "");
    if (found.n >= UNREADABLE_KEYS_MAX) {
        kube_causes_add(a, &found, "FieldValueTooMany", "",
                        "too many errors, the list is truncated");
    }
    failure->causes = found;
    return kube_status_about(a, failure, resource->group, resource->plural, "list");
}
