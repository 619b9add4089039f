/* events.c - record events, and log the warnings among them. */
#include "node/kubelet/cluster/events.h"

#include <stdlib.h>

#include "base/mem.h"
#include "controllers/frame/recorder.h"
#include "node/kubelet/cluster/objects.h"
#include "node/kubelet/host/facts.h"
#include "node/kubelet/kubelet.h"
#include "node/kubelet/pod/references.h"

struct node_events {
    struct recorder *recorder; /* owned */
    struct action *sending;    /* NULL when nothing is under way */
    struct fetch_call *call;   /* owned */
};

static void send_next(struct kubelet *k);

static void on_sent(void *arg, const struct fetch_result *result)
{
    struct kubelet *k = arg;
    struct node_events *e = k->events;
    e->call = NULL;
    e->sending->code = result->status;
    recorder_complete(e->recorder, e->sending);
    send_next(k);
}

static void send_next(struct kubelet *k)
{
    static const struct fetch_callbacks callbacks = {.done = on_sent};
    struct node_events *e = k->events;
    e->sending = recorder_next(e->recorder);
    if (e->sending != NULL) {
        const struct kube_call call = {
            .method = e->sending->method,
            .path = e->sending->path,
            .content_type = e->sending->content_type,
            .body = e->sending->json,
            .timeout_ms = KUBE_CLIENT_CALL_MS,
        };
        e->call = kube_client_start(k->client, &call, &callbacks, k);
    }
}

void node_events_start(struct kubelet *k)
{
    k->events = xcalloc(1, sizeof(*k->events));
    k->events->recorder = recorder_create(k->settings->name);
}

void node_events_destroy(struct kubelet *k)
{
    fetch_cancel(&k->events->call);
    recorder_destroy(&k->events->recorder);
    free(k->events);
    k->events = NULL;
}

static void record(struct kubelet *k, struct arena *a, const char *kind, struct event_note note)
{
    LOG_AT(k->log, str_eq(note.type, "Warning") ? LOG_WARN : LOG_DEBUG, "event",
           F_STR("reason", note.reason), F_STR("namespace", val_str(note.subject, "namespace")),
           F_STR("name", val_str(note.subject, "name")), F_STR("message", note.message));
    if (k->client == NULL) {
        return;
    }
    val_set_str(a, note.subject, "kind", kind);
    val_set_str(a, note.subject, "apiVersion", "v1");
    note.component = "kubelet";
    note.host = k->settings->name;
    recorder_add(k->events->recorder, NULL, &note, kubelet_now_us());
    if (k->events->sending == NULL) {
        send_next(k);
    }
}

void pod_event(struct kubelet *k, const struct val *pod, const char *container, const char *type,
               const char *reason, const char *fmt, ...)
{
    struct arena *a = xarena_create(0);
    struct event_note note = {
        .subject = pod_event_subject(a, pod, container), .type = type, .reason = reason};
    STR_FORMAT_ARGUMENTS(note.message, a, fmt);
    record(k, a, "Pod", note);
    arena_destroy(&a);
}

void node_event(struct kubelet *k, const char *type, const char *reason, const char *fmt, ...)
{
    struct arena *a = xarena_create(0);
    struct event_note note = {.subject = val_new_map(a), .type = type, .reason = reason};
    STR_FORMAT_ARGUMENTS(note.message, a, fmt);
    val_set_str(a, note.subject, "name", k->settings->name);
    val_add_nonempty(a, note.subject, "uid", meta_uid(k->facts->node));
    record(k, a, "Node", note);
    arena_destroy(&a);
}
