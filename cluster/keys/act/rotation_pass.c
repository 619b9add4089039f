/* rotation_pass.c - the routes and the leader's passes that do what cluster/keys/rotation.h decides. */
#include <stdio.h>

#include "cluster/host/act/datadir.h"
#include "cluster/keys/act/keys.h"
#include "cluster/server/internal.h"
#include "cluster/settings/act/sharing.h"
#include "controllers/frame/action.h"
#include "controllers/frame/meta.h"

#define IDLE_MS 1000u
#define BUSY_MS 250u /* plus a millisecond for each host, since each pass lists them all */
#define GRACE_MAX_MS (INT64_C(86400) * 1000)
#define ONLY_METADATA "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1"

struct rotation_report server_rotation_report(const struct host_server *server)
{
    return (struct rotation_report){
        .supported = true,
        .step = server->certificates->rotation_step,
        .obstacle = !server->under_up ? "does not run under `pintle-kube up`"
                                      : str_or(server->certificates->obstacle, ""),
    };
}

static struct rotation_host ask_server(struct server_pass *s, const struct server_entry *entry)
{
    struct rotation_host host = {.name = entry->name, .is_server = true, .obstacle = ""};
    struct rotation_report report = server_rotation_report(s->server);
    if (!str_eq(entry->member, server_member(s))) {
        const struct server_report *answer = server_ask(s, entry);
        if (answer == NULL) {
            return host;
        }
        report = answer->rotation;
    }
    host.step = str_copy(s->arena, report.step);
    host.obstacle = report.obstacle;
    return host;
}

static const char *read_hosts(struct server_pass *s, const struct cluster_record *record,
                              struct rotation_view *view)
{
    struct arena *a = s->arena;
    const struct kube_call call = {.method = "GET",
                                   .path = kube_path_of(a, KUBE_RESOURCE(nodes), "", ""),
                                   .accept = ONLY_METADATA,
                                   .timeout_ms = KUBE_CLIENT_CALL_MS};
    struct val *nodes = NULL;
    if (kube_client_wait(&s->server->api, s->task, &call, a, &nodes) != 200) {
        return val_str(nodes, "message");
    }
    struct rotation_host *hosts =
        xarena_calloc(a, record->n_servers + val_count(nodes, "items") + 1, sizeof(*hosts));
    size_t n = 0;
    for (; n < record->n_servers; n++) {
        hosts[n] = ask_server(s, &record->servers[n]);
    }
    VAL_EACH (node, val_at(nodes, "items")) {
        const char *step = str_or(meta_annotation(node, ROTATION_ANNOTATION), "");
        hosts[n++] = (struct rotation_host){.name = meta_name(node), .step = step, .obstacle = ""};
    }
    view->hosts = hosts;
    view->n_hosts = n;
    return NULL;
}

/* The set is read after the record. If the set has changed since, so has the record, and a write of
 * that record then fails its comparison. */
static const char *read_view(struct server_pass *s, struct sharing_view *shared,
                             struct rotation_view *view)
{
    const char *error = sharing_read(s->server->sharing, s->task, s->arena, shared);
    if (error == NULL && shared->record->generation != s->record->generation) {
        error = "the cluster's record is changing";
    }
    *view = (struct rotation_view){.set = shared->set, .progress = &s->record->rotation};
    return error;
}

static const char *write_progress(struct server_pass *s, struct rotation_progress progress)
{
    s->record->rotation = progress;
    return stored_write_record(s);
}

static const char *execute(struct server_pass *s, const struct sharing_view *shared,
                           const struct rotation_action *action)
{
    struct host_server *server = s->server;
    const struct rotation rotation = rotation_of(s->arena, shared->set);
    const char *error = NULL;
    switch (action->kind) {
    case ROTATION_IDLE:
    case ROTATION_WAIT:
        break;
    case ROTATION_UPDATE_OBJECTS:
        error = rotation_update_objects(s, &rotation);
        server->rotation_memory.objects_updated = error == NULL;
        break;
    case ROTATION_WRITE_PROGRESS:
        return write_progress(s, action->progress);
    case ROTATION_PROPOSE:
        log_info(server->host->log, "all hosts have taken a step of the rotation",
                 F_STR("step", rotation_step(s->arena, &rotation)));
        error = sharing_propose(server->sharing, s->task, s->arena, shared, action->set);
        break;
    }
    if (action->kind == ROTATION_UPDATE_OBJECTS || action->kind == ROTATION_PROPOSE) {
        (void)snprintf(server->rotation_memory.error, sizeof(server->rotation_memory.error), "%s",
                       str_or(error, ""));
    }
    return error;
}

/* A cheap test, from this server's files alone, of whether a rotation may be under way. It spares
 * the calls in the many clusters that never rotate. */
static bool may_have_work(struct server_pass *s)
{
    const char *error = NULL;
    const struct cluster_record *copy = datadir_read_record(s->arena, s->server->host, &error);
    const struct rotation own = rotation_installed(s->arena, s->server->host, &error);
    if (error != NULL) {
        return true;
    }
    return copy != NULL &&
           (!str_eq(copy->rotation.id, own.id) || !str_eq(copy->rotation.phase, own.phase) ||
            (own.serial != 0 && !copy->rotation.finished));
}

uint64_t server_run_rotation(void *arg, struct task *task, struct arena *a)
{
    struct server_pass s = {.server = arg, .task = task, .arena = a};
    struct host_server *server = s.server;
    if (!member_status(server->port->member).is_leader || !may_have_work(&s)) {
        server->rotation_memory = (struct rotation_memory){0};
        return IDLE_MS;
    }
    struct sharing_view shared = {0};
    struct rotation_view view = {0};
    const char *error = stored_read_record(&s);
    if (error != NULL || s.record == NULL) {
        return IDLE_MS; /* the membership controller logs this failure */
    }
    error = read_view(&s, &shared, &view);
    if (error == NULL && rotation_is_under_way(a, &view)) {
        error = read_hosts(&s, s.record, &view);
    }
    if (error == NULL) {
        const struct rotation_action action =
            rotation_next(a, &view, &server->rotation_memory, loop_now_ms(server->host->loop));
        error = execute(&s, &shared, &action);
        if (error == NULL && action.kind != ROTATION_IDLE && action.kind != ROTATION_WAIT) {
            return 0;
        }
    }
    if (error != NULL) {
        log_debug(server->host->log, "the rotation is held up", F_STR("reason", error));
    }
    return BUSY_MS + view.n_hosts;
}

static const char *const *list_of(struct arena *a, const struct val *body, const char *key)
{
    return str_split(a, val_str(body, key), ',');
}

struct kube_status *route_rotation(struct server_pass *s, struct route_call *call)
{
    struct arena *a = s->arena;
    const struct rotation_request request = {.parts = list_of(a, call->body, "parts"),
                                             .left_behind = list_of(a, call->body, "leftBehind"),
                                             .grace_ms = val_int_or(call->body, "grace", -1)};
    if (request.grace_ms < 0 || request.grace_ms > GRACE_MAX_MS) {
        return kube_bad_request(a, "the grace period is at most 24h");
    }
    struct sharing_view shared = {0};
    struct rotation_view view = {0};
    const char *error = read_view(s, &shared, &view);
    const struct rotation named = rotation_of(a, shared.set);
    if (error == NULL && !rotation_is_under_way(a, &view) &&
        !str_eq(rotation_step(a, &named), s->server->certificates->rotation_step)) {
        error = "this server has not installed the cluster's keys yet";
    }
    const struct rotation_keys keys =
        rotation_make_keys(a, s->server->host, s->task, request.parts, &error);
    if (error == NULL) {
        error = read_hosts(s, s->record, &view);
    }
    if (error != NULL) {
        return route_unavailable(a, error);
    }
    const struct rotation_start start = rotation_start(a, &view, &request, &keys);
    if (start.refusal != NULL) {
        return route_refusal(a, (struct admit_refusal){409, start.refusal});
    }
    if (start.set != NULL) {
        error = sharing_propose(s->server->sharing, s->task, a, &shared, start.set);
        if (error == NULL) {
            error = stored_read_record(s);
        }
    }
    if (error == NULL && (start.set != NULL || request.left_behind[0] != NULL)) {
        error = write_progress(s, start.progress);
    }
    val_set_int(a, call->answer, "serial", start.progress.serial);
    val_set_bool(a, call->answer, "begun", start.set != NULL);
    val_set_str(a, call->answer, "note", start.note);
    return route_unavailable(a, error);
}
