/* always.c - AlwaysAdmit and AlwaysDeny: the same answer to every write. */
#include "api/kube/admit/plugin.h"

static struct kube_status *deny(struct kube_admission *ad)
{
    return admit_forbid(ad, "admission control is denying all modifications");
}

const struct admit_plugin admit_always_admit = {.name = "AlwaysAdmit"};
const struct admit_plugin admit_always_deny = {
    .name = "AlwaysDeny",
    .operations = ADMIT_ALL,
    .mutate = deny,
};
