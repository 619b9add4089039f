/* apply.c - see apply.h. */
#include "cluster/manifests/apply.h"

#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/words.h"
#include "base/url_escape.h"
#include "cluster/host/act/call.h"

#define QUERY "?fieldManager=pintle-manifests&force=true&fieldValidation=Strict"
#define CODE_FINAL 400
#define CODE_PASSING 409
#define PAUSE_MS 1000u
/* How long a refused object is tried after the last success of any object. */
#define SETTLE_MS 15000u  /* for a new definition, or a new namespace's ServiceAccount */
#define OUTAGE_MS 180000u /* for a webhook whose pod is starting, or a server that restarts */

struct round {
    struct arena *arena;
    struct task *task;
    struct kube_client *client;
    const char *url;
    struct dict discovered; /* from an apiVersion to its struct api_reply */
    const char *silence;    /* once the server has not answered, the round sends nothing more */
    int volume_code;        /* why a PersistentVolume may be missing; 0: none is */
};

/* A GET, or with an object its apply. */
static struct api_reply call(struct round *r, const char *path, const struct val *object)
{
    if (r->silence != NULL) {
        return (struct api_reply){.fault = r->silence};
    }
    struct bytes target = {0};
    url_escape(&target, slice_str(path), URL_PATH);
    struct kube_call request = {.server = r->url};
    if (object != NULL) {
        bytes_add_str(&target, QUERY);
        request.method = "PATCH";
        request.content_type = "application/apply-patch+yaml";
        request.body = kube_json_encode(r->arena, object, NULL);
    }
    request.path = str_take_bytes(r->arena, &target);
    struct val *answer = NULL;
    int code = kube_client_wait(r->client, r->task, &request, r->arena, &answer);
    if (code / 100 == 2) {
        return (struct api_reply){.object = answer, .code = code};
    }
    r->silence = code == 0 ? val_str(answer, "message") : NULL;
    return (struct api_reply){NULL, val_str(answer, "message"), code, val_str(answer, "reason")};
}

static struct api_reply apply(struct round *r, const struct val *object)
{
    struct arena *a = r->arena;
    const char *version = val_str(object, "apiVersion");
    const char *path = str_printf(a, "/%s/%s", strchr(version, '/') ? "apis" : "api", version);
    const struct api_reply *found = dict_get(&r->discovered, slice_str(version));
    if (found == NULL) {
        const struct api_reply reply = call(r, path, NULL);
        found = arena_dup(a, &reply, sizeof(reply));
        dict_put(&r->discovered, slice_str(version), found);
    }
    VAL_EACH (resource, val_get(found->object, "resources")) {
        const char *plural = val_str(resource, "name");
        if (!val_str_is(resource, "kind", val_str(object, "kind")) || strchr(plural, '/') != NULL) {
            continue;
        }
        if (val_bool(resource, "namespaced")) {
            const char *namespace = meta_namespace(object);
            path = str_printf(a, "%s/namespaces/%s", path, *namespace ? namespace : "default");
        }
        return call(r, str_printf(a, "%s/%s/%s", path, plural, meta_name(object)), object);
    }
    if (found->fault != NULL && found->code != 404) {
        return *found;
    }
    const char *unknown = str_printf(
        a, "the cluster has no such kind in %s; correct it, or add its CustomResourceDefinition",
        version);
    return (struct api_reply){.code = 404, .fault = str_or(manifest_advice(object), unknown)};
}

/* A misspelt field also gets the code 500, but without a reason. */
static uint64_t patience_ms(struct api_reply reply)
{
    if (reply.code == 0 || reply.code == 429 || reply.code > 500 ||
        (reply.code == 500 && str_or(reply.reason, "")[0] != '\0')) {
        return OUTAGE_MS;
    }
    return reply.code == 403 || reply.code == 404 || reply.code == 409 ? SETTLE_MS : 0;
}

/* A claim that is created before its volume gets an empty one, and a later run cannot undo that. */
static struct api_reply apply_after_volumes(struct round *r, const struct val *object)
{
    if (r->volume_code != 0 &&
        (val_str_is(object, "kind", "PersistentVolumeClaim") ||
         val_first(val_probe(object, "spec.volumeClaimTemplates")) != NULL)) {
        return (struct api_reply){.code = r->volume_code,
                                  .fault = "it might get an empty volume, so it waits until every "
                                           "file is read, no claim has two versions, and every "
                                           "PersistentVolume is applied"};
    }
    const struct api_reply reply = apply(r, object);
    if (reply.fault != NULL && val_str_is(object, "kind", "PersistentVolume") &&
        r->volume_code != CODE_FINAL) {
        r->volume_code = patience_ms(reply) == 0 ? CODE_FINAL : CODE_PASSING;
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
        struct round r = {scratch, task, &client, url, .discovered.arena = scratch};
        r.volume_code = volume_code;
        struct val *faults = val_new_list(scratch);
        uint64_t wait_ms = 0;
        for (size_t n = m->objects->len; n > 0; n--) {
            struct val *object = val_detach_after(m->objects, NULL);
            fatal = *host->stopping ? "`up` was interrupted" : fatal;
            r.silence = str_or(fatal, r.silence);
            const struct api_reply reply = apply_after_volumes(&r, object);
            if (reply.fault == NULL) {
                n_applied++;
                success_ms = loop_now_ms(host->loop);
            } else if (fatal != NULL || patience_ms(reply) == 0) {
                words_add(a, m->faults, manifest_line(scratch, object, reply.fault));
            } else {
                wait_ms = patience_ms(reply) > wait_ms ? patience_ms(reply) : wait_ms;
                words_add(scratch, faults, manifest_line(scratch, object, reply.fault));
                val_push(m->objects, object);
            }
        }
        goes_on = loop_now_ms(host->loop) < success_ms + wait_ms &&
                  !task_await_for(task, host->stopping, PAUSE_MS);
        VAL_EACH (fault, goes_on ? NULL : faults) {
            words_add(a, m->faults, fault->string);
        }
        arena_destroy(&scratch);
    }
    kube_client_deinit(&client);
    return n_applied;
}
