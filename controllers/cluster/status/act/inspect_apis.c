/* inspect_apis.c - the APIServices that are not available. */
#include "api/kube/object/meta.h"
#include "controllers/cluster/status/act/inspect.h"

#define API_SERVICES "/apis/apiregistration.k8s.io/v1/apiservices"

void inspect_apis(struct inspection *in)
{
    struct arena *a = in->arena;
    const struct val *list = inspect_get(in, API_SERVICES).object;
    struct api_facts *apis = xarena_calloc(a, val_count(list, "items") + 1, sizeof(*apis));
    in->facts->unavailable_apis = apis;
    VAL_EACH (item, val_at(list, "items")) {
        const struct val *service = val_at(item, "spec.service");
        const struct val *condition = meta_condition(item, "Available");
        if (service != NULL && meta_condition_is(item, "Available", "False")) {
            apis[in->facts->n_unavailable_apis++] = (struct api_facts){
                .name = meta_name(item),
                .service =
                    str_printf(a, "%s/%s", val_str(service, "namespace"), val_str(service, "name")),
                .message = val_str(condition, "message"),
                .lacks_service = val_str_is(condition, "reason", "ServiceNotFound"),
            };
        }
    }
}
