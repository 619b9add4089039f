/* pods.c - availability, creation and deletion of a workload's pods. */
#include "controllers/manager/workload/pods.h"

#define NAME_BYTES_MAX 253u

bool pods_is_active(const struct val *pod)
{
    return !pod_has_ended(pod) && !meta_is_deleting(pod);
}

bool pods_is_terminating(const struct val *pod)
{
    return meta_is_deleting(pod) && !pod_has_ended(pod);
}

int64_t pods_ready_since(const struct val *pod)
{
    return pod_is_ready(pod) ? timestamp_at(meta_condition(pod, "Ready"), "lastTransitionTime")
                             : TIMESTAMP_ZERO;
}

bool pods_check_available(struct sync *s, const struct val *owner, const struct val *pod)
{
    int64_t wait_s = val_int(owner, "spec.minReadySeconds");
    if (wait_s == 0) {
        return pod_is_ready(pod);
    }
    int64_t since_us = pods_ready_since(pod);
    int64_t due_us = since_us != TIMESTAMP_ZERO ? seconds_after(since_us, wait_s) : TIME_NEVER;
    if (due_us > s->now_us) {
        sync_enqueue_at(s, s->key, due_us);
    }
    return due_us <= s->now_us;
}

struct val *pods_from_template(struct arena *a, const struct val *owner, const struct val *template)
{
    static const char *const copied[] = {"metadata.labels", "metadata.annotations",
                                         "metadata.finalizers", "spec"};
    struct val *pod = workload_new_child(a, owner);
    const char *name = meta_name(owner);
    val_set_str(a, pod, "metadata.generateName",
                strlen(name) < NAME_BYTES_MAX ? str_printf(a, "%s-", name) : name);
    for (size_t i = 0; i < ARRAY_LEN(copied); i++) {
        val_set(a, pod, copied[i], val_clone(a, val_at(template, copied[i])));
    }
    return pod;
}

bool pods_joins_batch(int64_t position)
{
    return (position & (position + 1)) != 0;
}

void pods_create(struct sync *s, const struct val *owner, struct val *pod, int64_t position)
{
    struct action *create = act_create(s, KUBE_RESOURCE(pods), pod);
    create->with_previous = pods_joins_batch(position);
    act_on_success(s, create, owner, "SuccessfulCreate", "Created pod: ")->append_name = true;
    act_on_failure(s, create, owner, "FailedCreate", "Error creating: ");
}

void pods_delete(struct sync *s, const struct val *owner, struct objects pods)
{
    for (size_t i = 0; i < pods.n && i < PODS_PER_SYNC_MAX; i++) {
        struct action *removal = act_delete(s, KUBE_RESOURCE(pods), pods.items[i]);
        removal->with_previous = i > 0;
        removal->blocks_nothing = true;
        removal->news = NULL;
        act_on_success(s, removal, owner, "SuccessfulDelete", "Deleted pod: %s",
                       meta_name(pods.items[i]));
        act_on_failure(s, removal, owner, "FailedDelete", "Error deleting: ");
    }
}
