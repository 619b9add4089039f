/* images.c - remove images that no container uses, when the disk fills or when they are old. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "base/dict.h"
#include "controllers/kubelet/cluster/events.h"
#include "controllers/kubelet/upkeep/stats.h"
#include "controllers/kubelet/upkeep/upkeep.h"

#define PERIOD_MS 300000u

/* The names of images that are in use although no container names them: those of image volumes, and
 * that of sandboxes, which containerd 1.6 does not pin. */
static struct val *needed_names(const struct kubelet *k, struct arena *a, const struct val *status)
{
    struct val *names = val_new_list(a);
    const struct val *config = kube_json_parse(a, val_slice(status, "info.config"), NULL);
    if (!val_str_is(config, "sandboxImage", "")) {
        val_push(names, val_new_str(a, val_str(config, "sandboxImage")));
    }
    struct pod_views pods = pods_list(k, a);
    for (size_t i = 0; i < pods.n; i++) {
        VAL_EACH (volume, val_at(pods.items[i].object, "spec.volumes")) {
            if (val_has(volume, "image.reference")) {
                val_push(names, val_new_str(a, val_str(volume, "image.reference")));
            }
        }
    }
    return names;
}

/* Add the ids and digests of all images in use, also by dead containers.
 * Returns false when the runtime has not told them all. */
static bool find_used(struct kubelet *k, struct task *task, struct arena *a, struct dict *used)
{
    struct val *request = val_new_map(a);
    val_set_bool(a, request, "verbose", true);
    const struct val *status = rpc_call(k->runtime, task, a, &cri_status, request).reply;
    VAL_EACH (name, needed_names(k, a, status)) {
        request = val_new_map(a);
        val_set_str(a, request, "image.image", name->string);
        struct rpc_result found = rpc_call(k->images, task, a, &cri_image_status, request);
        if (found.code == RPC_UNAVAILABLE || found.code == RPC_DEADLINE_EXCEEDED) {
            return false; /* other errors may come from a pod's malformed name */
        }
        dict_add(used, val_slice(found.reply, "image.id"));
    }
    const struct val *listed = rpc_call(k->runtime, task, a, &cri_list_containers, NULL).reply;
    VAL_EACH (container, val_get(listed, "containers")) {
        dict_add(used, val_slice(container, "image_id"));
        dict_add(used, val_slice(container, "image_ref"));
        dict_add(used, val_slice(container, "image.image"));
    }
    return status != NULL && listed != NULL;
}

static bool is_used(const struct val *image, const struct dict *used)
{
    bool found = val_bool(image, "pinned") || dict_get(used, val_slice(image, "id")) != NULL;
    VAL_EACH (digest, val_get(image, "repo_digests")) {
        found = found || dict_get(used, val_slice(digest, "")) != NULL;
    }
    return found;
}

static int longest_unused_first(const struct val *x, const struct val *y)
{
    return (val_int(x, "used") > val_int(y, "used")) - (val_int(x, "used") < val_int(y, "used"));
}

/* Update the images' times. Returns those of the unused ones by id, or NULL. */
static struct val *find_unused(struct kubelet *k, struct task *task, struct arena *a)
{
    const struct val *images = rpc_call(k->images, task, a, &cri_list_images, NULL).reply;
    struct dict used = {.arena = a};
    if (images == NULL || !find_used(k, task, a, &used)) {
        return NULL;
    }
    struct val *all = val_new_map(a);
    struct val *unused = val_new_map(a);
    int64_t now_ms = (int64_t)loop_now_ms(k->loop);
    VAL_EACH (image, val_get(images, "images")) {
        const struct val *old = val_get(k->upkeep->image_times, val_str(image, "id"));
        struct val *times = val_add(all, val_str(image, "id"), val_new_map(a));
        bool in_use = is_used(image, &used);
        val_carry(a, times, image, "size");
        val_set_int(a, times, "found", val_int_or(old, "found", now_ms));
        val_set_int(a, times, "used", in_use ? now_ms : val_int_or(old, "used", now_ms));
        if (!in_use) {
            val_add(unused, times->key, val_clone(a, times));
        }
    }
    free(k->upkeep->image_times);
    k->upkeep->image_times = val_freeze(all);
    val_sort(unused, longest_unused_first);
    return unused;
}

int64_t upkeep_free_images(struct kubelet *k, struct task *task, struct arena *a, int64_t bytes)
{
    int64_t age_min_ms = (int64_t)setting_ms(k->settings, "imageMinimumGCAge");
    int64_t age_max_ms = (int64_t)setting_ms(k->settings, "imageMaximumGCAge");
    int64_t freed = 0;
    VAL_EACH (image, find_unused(k, task, a)) {
        int64_t now_ms = (int64_t)loop_now_ms(k->loop);
        bool expired = age_max_ms > 0 && now_ms - val_int(image, "used") > age_max_ms;
        if ((freed >= bytes && !expired) || now_ms - val_int(image, "found") < age_min_ms) {
            continue;
        }
        struct val *request = val_new_map(a);
        val_set_str(a, request, "image.image", image->key);
        const char *error = rpc_call(k->images, task, a, &cri_remove_image, request).error;
        log_info(k->log, "removing an unused image", F_STR("id", image->key),
                 F_STR("result", error != NULL ? error : "ok"));
        freed += error == NULL ? val_int(image, "size") : 0;
    }
    return freed;
}

uint64_t upkeep_images(void *arg, struct task *task, struct arena *a)
{
    struct kubelet *k = arg;
    struct signal_level levels[N_SIGNALS];
    node_stats_find_images(k, task, a);
    node_stats_levels(k, a, levels);
    int64_t percent = levels[SIGNAL_IMAGE_BYTES].capacity / 100;
    int64_t used = levels[SIGNAL_IMAGE_BYTES].capacity - levels[SIGNAL_IMAGE_BYTES].available;
    int64_t high = val_int(k->settings->config, "imageGCHighThresholdPercent");
    int64_t low = val_int(k->settings->config, "imageGCLowThresholdPercent");
    int64_t wanted = high < 100 && used >= high * percent ? used - low * percent : 0;
    bool is_first_look = k->upkeep->image_times == NULL; /* every image counts as new */
    int64_t freed = upkeep_free_images(k, task, a, wanted);
    if (is_first_look) {
        uint64_t age_min_ms = setting_ms(k->settings, "imageMinimumGCAge");
        return k->upkeep->image_times != NULL && age_min_ms < PERIOD_MS ? age_min_ms : PERIOD_MS;
    }
    if (freed < wanted) {
        node_event(k, "Warning", "FreeDiskSpaceFailed",
                   "Removing unused images freed only %" PRId64 " of the %" PRId64 " bytes needed.",
                   freed, wanted);
    }
    return PERIOD_MS;
}
