/* apply.c - see apply.h. */
#include "cluster/manifests/apply.h"

#include "api/kube/object/words.h"
#include "cluster/host/act/call.h"
#include "cluster/manifests/send.h"

#define CODE_FINAL 400
#define CODE_PASSING 409
#define PAUSE_MS 1000u
/* How long a refused object is retried, counted from the last success of any object. */
#define SETTLE_MS 15000u  /* for a new definition, or a new namespace's ServiceAccount */
#define OUTAGE_MS 180000u /* for a webhook whose pod is starting, or a server that restarts */

static uint64_t patience_ms(struct api_reply reply)
{
    if (sender_is_refusal(reply)) {
        return 0;
    }
    return reply.code == 403 || reply.code == 404 || reply.code == 409 ? SETTLE_MS : OUTAGE_MS;
}

/* Applies one object, but holds back claims that name no volume. Such a claim gets a new empty
 * volume, or any that is free, and a later run cannot undo that. So it waits until the
 * PersistentVolumes, and the claims that name theirs, have been applied. *volume_code is 0 while
 * none of those has failed. Otherwise it is CODE_PASSING or CODE_FINAL, which says whether a retry
 * may help. */
static struct api_reply apply_after_volumes(struct sender *s, const struct val *object,
                                            int *volume_code)
{
    bool is_bound = manifest_volume_name(object) != NULL;
    if (*volume_code != 0 && !is_bound &&
        (val_str_is(object, "kind", "PersistentVolumeClaim") ||
         val_first(val_probe(object, "spec.volumeClaimTemplates")) != NULL)) {
        return (struct api_reply){
            .code = *volume_code,
            .error = "it might get an empty volume or another's, so it waits until every file is "
                     "read, no claim has two versions, and every PersistentVolume and every claim "
                     "with a volumeName is applied"};
    }
    const struct api_reply reply = sender_apply(s, object);
    if (reply.error != NULL && (is_bound || val_str_is(object, "kind", "PersistentVolume")) &&
        *volume_code != CODE_FINAL) {
        *volume_code = patience_ms(reply) == 0 ? CODE_FINAL : CODE_PASSING;
    }
    return reply;
}

size_t manifests_apply(struct manifests *m, const struct host *host, struct task *task)
{
    struct arena *a = m->arena;
    struct kube_client client = {0};
    const char *url = cluster_own_url(a, host);
    const char *fatal =
        url != NULL ? cluster_connect(a, host, &client) : "admin.kubeconfig cannot be read";
    size_t n_applied = 0;
    int volume_code = m->may_lack_storage ? CODE_FINAL : 0;
    uint64_t success_ms = loop_now_ms(host->loop);
    for (bool goes_on = true; goes_on;) {
        struct arena *scratch = xarena_create(0);
        struct sender s = {scratch, task, &client, url, .discovered.arena = scratch};
        struct val *errors = val_new_list(scratch);
        uint64_t wait_ms = 0;
        for (size_t n = m->objects->len; n > 0; n--) {
            struct val *object = val_detach_after(m->objects, NULL);
            fatal = *host->stopping ? "`up` was interrupted" : fatal;
            s.silence = str_or(fatal, s.silence);
            s.is_export = dict_get(&m->exports, manifest_identity(scratch, object)) != NULL;
            const struct api_reply reply = apply_after_volumes(&s, object, &volume_code);
            if (reply.error == NULL) {
                VAL_EACH (warning, s.warnings) {
                    words_add(a, m->warnings, manifest_line(scratch, object, warning->string));
                }
                n_applied += reply.code != 409;
                success_ms = loop_now_ms(host->loop);
            } else if (fatal != NULL || patience_ms(reply) == 0) {
                words_add(a, m->errors, manifest_line(scratch, object, reply.error));
            } else {
                wait_ms = patience_ms(reply) > wait_ms ? patience_ms(reply) : wait_ms;
                words_add(scratch, errors, manifest_line(scratch, object, reply.error));
                val_push(m->objects, object);
            }
        }
        volume_code = volume_code == CODE_FINAL ? CODE_FINAL : 0;
        goes_on = loop_now_ms(host->loop) < success_ms + wait_ms &&
                  !task_await_for(task, host->stopping, PAUSE_MS);
        VAL_EACH (error, goes_on ? NULL : errors) {
            words_add(a, m->errors, error->string);
        }
        arena_destroy(&scratch);
    }
    kube_client_deinit(&client);
    return n_applied;
}
