/* shims.c - see shims.h. */
#include "node/kubelet/cri/shims.h"

#include "api/kube/object/json.h"

bool cri_shares_shims(struct arena *a, const struct val *reply, const char *handler)
{
    const struct val *config =
        val_get(kube_json_parse(a, val_slice(reply, "info.config"), NULL), "containerd");
    const char *name = handler[0] != '\0' ? handler : val_str(config, "defaultRuntimeName");
    const struct val *runtime = val_get(val_get(config, "runtimes"), name);
    return val_contains(val_get(runtime, "PodAnnotations"), CRI_SHARED_SHIMS);
}
