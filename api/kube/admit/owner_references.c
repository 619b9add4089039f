/* owner_references.c - OwnerReferencesPermissionEnforcement: owner references need rights.
 *
 * A reference can make the garbage collector delete the object, or hold up its owner's deletion.
 */
#include "api/kube/admit/plugin.h"
#include "api/kube/auth/authz.h"
#include "base/dict.h"

#define OWNERS "metadata.ownerReferences"

static struct kube_status *check_blocking(struct kube_admission *ad, const struct val *reference)
{
    const char *api_version = val_str(reference, "apiVersion");
    const char *slash = strchr(api_version, '/');
    const char *group =
        slash != NULL
            ? str_of_slice(ad->arena, slice_of(api_version, (size_t)(slash - api_version)))
            : "";
    const char *version = slash != NULL ? slash + 1 : api_version;
    const struct kube_resource *owner = kube_registry_find_kind(
        ad->request->server->registry, group, version, val_str(reference, "kind"));
    if (owner == NULL) {
        return admit_forbid(ad,
                            "cannot set blockOwnerDeletion in this case because cannot find "
                            "RESTMapping for APIVersion %s Kind %s",
                            api_version, val_str(reference, "kind"));
    }
    struct kube_target finalizers = {.verb = "update",
                                     .group = group,
                                     .version = version,
                                     .plural = str_copy(ad->arena, owner->plural),
                                     .subresource = "finalizers",
                                     .namespace = owner->namespaced ? ad->namespace : "",
                                     .name = val_str(reference, "name")};
    return kube_authz_allows(ad->request, finalizers)
               ? NULL
               : admit_forbid(ad, "cannot set blockOwnerDeletion if an ownerReference refers to a "
                                  "resource you can't set finalizers on");
}

static struct kube_status *check(struct kube_admission *ad)
{
    if (admit_is(ad, KUBE_RESOURCE(pods), "status") || !admit_changes(ad, OWNERS)) {
        return NULL;
    }
    struct kube_target deletion = {.verb = "delete",
                                   .group = ad->group,
                                   .version = ad->request->target.version,
                                   .plural = ad->plural,
                                   .subresource = ad->subresource,
                                   .namespace = ad->namespace,
                                   .name = ad->name};
    if (ad->operation == ADMIT_UPDATE && !kube_authz_allows(ad->request, deletion)) {
        return admit_forbid(ad, "cannot set an ownerRef on a resource you can't delete");
    }
    struct kube_target any = {
        .verb = "update", .group = "*", .plural = "*", .subresource = "finalizers", .name = "*"};
    if (kube_authz_allows(ad->request, any)) {
        return NULL;
    }
    struct dict before = dict_of_elements(ad->arena, val_at(ad->old, OWNERS), "uid");
    struct kube_status *failure = NULL;
    VAL_EACH (reference, val_at(ad->object, OWNERS)) {
        if (failure == NULL && val_bool(reference, "blockOwnerDeletion") &&
            !val_bool(dict_get(&before, val_slice(reference, "uid")), "blockOwnerDeletion")) {
            failure = check_blocking(ad, reference);
        }
    }
    return failure;
}

const struct admit_plugin admit_owner_references = {
    .name = "OwnerReferencesPermissionEnforcement",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .validate = check,
};
