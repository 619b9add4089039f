/* deny_external_ips.c - DenyServiceExternalIPs: no service gains an external IP. */
#include "api/kube/admit/plugin.h"
#include "base/dict.h"

static struct kube_status *check(struct kube_admission *ad)
{
    struct dict before = dict_of_elements(ad->arena, val_at(ad->old, "spec.externalIPs"), "");
    VAL_EACH (address, val_at(ad->object, "spec.externalIPs")) {
        if (dict_get(&before, val_slice(address, "")) == NULL) {
            return admit_forbid(ad, "Use of external IPs is denied by admission control");
        }
    }
    return NULL;
}

const struct admit_plugin admit_deny_external_ips = {
    .name = "DenyServiceExternalIPs",
    .operations = ADMIT_CREATE | ADMIT_UPDATE,
    .resource = KUBE_RESOURCE(services),
    .subresource = "",
    .validate = check,
};
