/* namespace_exists.c - NamespaceExists: objects need a namespace. */
#include "api/kube/admit/plugin.h"

static struct kube_status *check(struct kube_admission *ad)
{
    const struct val *namespace = NULL;
    return *ad->namespace == '\0'
               ? NULL
               : admit_find(ad, KUBE_RESOURCE(namespaces), ad->namespace, &namespace);
}

const struct admit_plugin admit_namespace_exists = {
    .name = "NamespaceExists",
    .operations = ADMIT_WRITES,
    .validate = check,
};
