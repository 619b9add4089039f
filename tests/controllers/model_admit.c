/* model_admit.c - the admission and allocation that controllers depend on. */
#include "api/kube/object/pod.h"
#include "tests/controllers/model.h"

#define DEFAULT_TOLERATION_S 300

static void tolerate(struct arena *a, struct val *pod, const char *key)
{
    struct val *tolerations = val_ensure(a, pod, "spec.tolerations", VAL_LIST);
    struct val *added = val_new_map(a);
    val_set_str(a, added, "key", key);
    val_set_str(a, added, "operator", "Exists");
    val_set_str(a, added, "effect", "NoExecute");
    val_set_int(a, added, "tolerationSeconds", DEFAULT_TOLERATION_S);
    if (tolerations_find(tolerations, added) == NULL) {
        val_push(tolerations, added);
    }
}

static void complete_pod(struct call *c, struct val *pod)
{
    if (c->model->adds_tolerations) {
        tolerate(c->arena, pod, "node.kubernetes.io/not-ready");
        tolerate(c->arena, pod, "node.kubernetes.io/unreachable");
    }
    const struct val *class = model_get(c->model, KUBE_RESOURCE(priorityclasses), "",
                                        val_str(pod, "spec.priorityClassName"));
    if (!val_has(pod, "spec.priority")) {
        val_set_int(c->arena, pod, "spec.priority", val_int(class, "value"));
    }
}

static void default_list(struct arena *a, struct val *object, const char *path, const char *only)
{
    if (val_count(object, path) == 0) {
        val_push(val_ensure(a, object, path, VAL_LIST), val_new_str(a, only));
    }
}

static void complete_service(struct call *c, struct val *service)
{
    struct arena *a = c->arena;
    if (!val_has(service, "spec.clusterIP")) {
        size_t n = c->model->tables[KUBE_RESOURCE_services].n_events + 1;
        bool is_v6 = val_str_is(val_first(val_at(service, "spec.ipFamilies")), "", "IPv6");
        val_set_str(a, service, "spec.clusterIP",
                    is_v6 ? str_printf(a, "fd00::%zx", n)
                          : str_printf(a, "10.96.%zu.%zu", n / 256, n % 256));
    }
    default_list(a, service, "spec.clusterIPs", val_str(service, "spec.clusterIP"));
    default_list(a, service, "spec.ipFamilies", "IPv4");
    if (!val_has(service, "spec.ipFamilyPolicy")) {
        val_set_str(a, service, "spec.ipFamilyPolicy", "SingleStack");
    }
}

struct kube_status *model_admit(struct call *c, struct val *object)
{
    const struct val *namespace = model_get(c->model, KUBE_RESOURCE(namespaces), "", c->namespace);
    if (c->resource->namespaced && namespace == NULL && c->model->needs_namespaces) {
        return kube_not_found(c->arena, "", "namespaces", c->namespace);
    }
    if (meta_is_deleting(namespace)) {
        struct kube_status *status = kube_forbidden(
            c->arena, c->resource->group, c->resource->plural, meta_name(object),
            "unable to create new content in namespace %s because it is being terminated",
            c->namespace);
        kube_causes_add(c->arena, &status->causes, "NamespaceTerminating", "metadata.namespace",
                        str_printf(c->arena, "namespace %s is being terminated", c->namespace));
        return status;
    }
    if (c->model->mutate != NULL) {
        c->model->mutate(c->arena, c->resource, object);
    }
    if (c->resource == KUBE_RESOURCE(pods)) {
        complete_pod(c, object);
    } else if (c->resource == KUBE_RESOURCE(services) &&
               !val_str_is(object, "spec.type", "ExternalName")) {
        complete_service(c, object);
    }
    return NULL;
}
