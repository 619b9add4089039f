/* service_account.c - keep the account "default" in each active namespace. */
#include "controllers/manager/all.h"

static void on_account(struct sync *s, const struct val *before, const struct val *after)
{
    if (after == NULL) {
        sync_enqueue(s, meta_namespace(before));
    }
}

static void sync_namespace(struct sync *s)
{
    const struct val *namespace = sync_object(s, KUBE_RESOURCE(namespaces));
    if (namespace == NULL || meta_is_deleting(namespace) ||
        cached_get(s->cache, KUBE_RESOURCE(serviceaccounts), s->name, "default") != NULL) {
        return;
    }
    struct val *account = val_new_map(s->arena);
    val_set_str(s->arena, account, "metadata.name", "default");
    val_set_str(s->arena, account, "metadata.namespace", s->name);
    act_create(s, KUBE_RESOURCE(serviceaccounts), account);
}

static const struct controller_watch watches[] = {
    {KUBE_RESOURCE(namespaces), sync_enqueue_object},
    {KUBE_RESOURCE(serviceaccounts), on_account},
    {0},
};

const struct controller service_account_controller = {
    .name = "serviceaccount-controller",
    .alias = "serviceaccount",
    .account = "service-account-controller",
    .watches = watches,
    .sync = sync_namespace,
};
