/* failover_pass.c - see failover_pass.h. */
#include "cluster/failover/act/failover_pass.h"

#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/object/meta.h"
#include "api/kube/object/node_address.h"
#include "api/kube/storage/view.h"
#include "base/mem.h"
#include "base/url.h"
#include "cluster/server/internal.h"
#include "cluster/system/prober.h"
#include "controllers/frame/action.h"

#define LEASE_NAMESPACE "kube-node-lease"
#define SERVER_PREFIX "server/" /* for a server's target; no Node's name has a slash */
/* With fewer nodes, one that is silent is over a third of them, so none is ever marked. */
#define NODES_MIN 3u
#define RETRY_MS 200u /* after an objection or a failed write */
#define WARN_MS 30000u

static const char *const pulse_names[N_PULSES] = {"unknown", "answering", "doubted", "silent"};
static const struct {
    const char *name, *message;
} steps[N_FAILOVER_STEPS] = {
    [FAILOVER_SUSPECT] = {"suspect", "a silent node leaves its Services"},
    [FAILOVER_LOSE] = {"lose", "the pods of a silent node are replaced"},
    [FAILOVER_CLEAR] = {"clear", "a node no longer counts as silent"},
    [FAILOVER_DROP_SERVER] = {"drop-server", "a silent server leaves the Service kubernetes"},
};

struct server_failover {
    struct host_server *server;
    struct kube_serve *serve;
    /* NULL after the stop; `leases` also while the built-in is off */
    struct kube_view *nodes, *leases;
    struct arena *record_arena; /* owned */
    const struct cluster_record *record;
    struct prober prober;
    struct failover core;
    struct periodic actor;
    uint32_t cursor;
    uint64_t warned_ms;
    struct gauge *node_gauges[N_PULSES], *held_gauge;
    struct counter *probes, *step_counters[N_FAILOVER_STEPS];
};

struct opinion {
    struct hearing *hearing;
    bool has_replied, abstains;
    struct dict unheard;
};

/* One round of asking the other servers which nodes are silent to them too. */
struct hearing {
    struct task *task;
    struct arena *arena;
    struct opinion opinions[RECORD_SERVERS_MAX];
    size_t n_servers, n_waiting;
    bool is_over;
};

static uint64_t now_of(const struct server_failover *f)
{
    return loop_now_ms(f->server->host->loop);
}

/* --- the targets --- */

/* Sets the address at which a node is probed. A Node without a Lease has no kubelet, so nothing is
 * sent to its address. */
static void aim_at_node(struct server_failover *f, const struct val *node, const struct val *lease)
{
    struct probed *to = prober_target(&f->prober, meta_name(node));
    prober_aim(&f->prober, to, lease != NULL ? val_str(node, "address") : "",
               val_int(node, "port"));
}

static struct val *project_node(void *arg, struct arena *a, struct val *node)
{
    (void)arg;
    struct val *kept = val_new_map(a);
    val_carry_all(a, kept, node, STRINGS("metadata", "spec.taints"));
    val_set_str(a, kept, "address", node_address_text(a, node));
    val_set_int(a, kept, "port", val_int(node, "status.daemonEndpoints.kubeletEndpoint.Port"));
    val_set_str(a, kept, "ready", val_str(meta_condition(node, "Ready"), "status"));
    return kept;
}

static void on_node(void *arg, const struct val *before, const struct val *after)
{
    struct server_failover *f = arg;
    if (before != NULL && !str_eq(meta_uid(before), meta_uid(after))) {
        prober_remove(&f->prober, meta_name(before));
    }
    if (after == NULL) {
        return;
    }
    bool is_new = dict_get(&f->prober.targets, slice_str(meta_name(after))) == NULL;
    struct failover_target *t = &prober_target(&f->prober, meta_name(after))->target;
    const struct val *lease =
        f->leases != NULL ? view_get(f->leases, LEASE_NAMESPACE, meta_name(after)) : NULL;
    aim_at_node(f, after, lease);
    if (is_new) {
        failover_see_lease(t, meta_revision(lease), now_of(f));
    }
    failover_see_node(t, silence_of(after), val_str_is(after, "ready", "Unknown"),
                      meta_revision(after), now_of(f));
}

static void on_lease(void *arg, const struct val *before, const struct val *after)
{
    struct server_failover *f = arg;
    const struct val *node = view_get(f->nodes, "", meta_name(after));
    if (node == NULL || !str_eq(meta_namespace(after), LEASE_NAMESPACE)) {
        return;
    }
    if (before == NULL) {
        aim_at_node(f, node, after);
    }
    if (!val_equal(val_at(before, "spec.renewTime"), val_at(after, "spec.renewTime"))) {
        failover_see_lease(&prober_target(&f->prober, meta_name(node))->target,
                           meta_revision(after), now_of(f));
    }
}

static const char *target_name(struct arena *a, const struct server_entry *server)
{
    return str_printf(a, SERVER_PREFIX "%s", server->name);
}

static bool is_other(const struct server_failover *f, const struct server_entry *server)
{
    return server->url[0] != '\0' && !str_eq(server->name, f->server->name);
}

void server_failover_follow(struct server_failover *f, const struct cluster_record *record)
{
    if (f == NULL || !f->core.is_on ||
        (f->record != NULL && f->record->generation == record->generation)) {
        return;
    }
    struct arena *a = xarena_create(0);
    for (size_t i = 0; f->record != NULL && i < f->record->n_servers; i++) {
        const struct server_entry *now = record_server(record, f->record->servers[i].name);
        if (now == NULL || !is_other(f, now)) {
            prober_remove(&f->prober, target_name(a, &f->record->servers[i]));
        }
    }
    for (size_t i = 0; i < record->n_servers; i++) {
        const struct server_entry *server = &record->servers[i];
        if (is_other(f, server)) {
            struct probed *to = prober_target(&f->prober, target_name(a, server));
            to->target.is_server = true;
            prober_aim(&f->prober, to, cluster_host_of(a, server->url),
                       cluster_port_of(a, server->url));
        }
    }
    f->record = record_copy(a, record);
    arena_destroy(&f->record_arena);
    f->record_arena = a;
}

/* --- probing --- */

/* Sends the probes that are due, and updates the survey and the metrics. Returns the time of the
 * next call. */
static uint64_t look(struct server_failover *f)
{
    uint64_t now_ms = now_of(f);
    uint64_t next_ms = now_ms + FAILOVER_PROBE_MS;
    f->core.leads = member_status(f->server->port->member).is_leader;
    if (!f->core.is_on) {
        return next_ms;
    }
    uint64_t n_before = f->prober.n_probes;
    if (f->prober.targets.n >= NODES_MIN || f->record->n_servers > 1) {
        next_ms = prober_pass(&f->prober, now_ms);
    } else {
        prober_rest(&f->prober);
    }
    failover_survey(&f->core, &f->prober.targets, now_ms);
    for (size_t i = 0; i < N_PULSES; i++) {
        gauge_set(f->node_gauges[i], (double)f->core.n_nodes[i]);
    }
    gauge_set(f->held_gauge, f->core.is_held);
    counter_add(f->probes, f->prober.n_probes - n_before);
    return next_ms;
}

static void warn(struct server_failover *f, const char *message, const char *reason)
{
    if (f->warned_ms == 0 || now_of(f) >= f->warned_ms + WARN_MS) {
        log_warn(f->server->host->log, message, F_STR("reason", reason));
        f->warned_ms = now_of(f);
    }
}

static void probe(struct task *task, void *arg)
{
    struct server_failover *f = arg;
    for (uint64_t pause_ms = 0; task_sleep(task, pause_ms);) {
        pause_ms = look(f) - now_of(f);
        DICT_EACH_VALUE (const struct probed, to, &f->prober.targets) {
            if (failover_step(&f->core, &to->target, now_of(f)) != FAILOVER_NOTHING) {
                periodic_wake(&f->actor);
                break;
            }
        }
        if (f->core.leads && f->core.outage_ms == now_of(f) && f->core.n_nodes[PULSE_SILENT] > 0) {
            warn(f, "quick failover takes no step", "over a third of the nodes is silent");
        }
    }
    view_close(&f->leases);
    view_close(&f->nodes);
    prober_rest(&f->prober);
}

/* --- the other servers --- */

struct kube_status *route_unheard(struct server_pass *s, struct route_call *call)
{
    struct server_failover *f = s->server->failover;
    if (f == NULL || !f->core.is_on || f->nodes == NULL) {
        return kube_no_such_path(s->arena);
    }
    if (!view_ready(f->nodes)) {
        return route_unavailable(s->arena, "the server is starting");
    }
    struct val *names = val_add(call->answer, "unheard", val_new_list(s->arena));
    DICT_EACH_VALUE (const struct probed, to, &f->prober.targets) {
        if (!failover_objects(&to->target, now_of(f))) {
            val_push(names, val_new_str(s->arena, to->name));
        }
    }
    return NULL;
}

/* Takes another server's answer to ROUTE_UNHEARD. A server with the built-in off
 * answers 404. That counts as a reply without objections. */
static void on_opinion(void *arg, const struct fetch_result *result)
{
    struct opinion *opinion = arg;
    struct hearing *h = opinion->hearing;
    opinion->abstains = result->status == 404;
    opinion->has_replied = opinion->abstains || (result->err == OK && result->status == 200);
    if (opinion->has_replied && !opinion->abstains) {
        const struct val *word = kube_json_parse(h->arena, result->body, NULL);
        opinion->unheard = dict_of_elements(h->arena, val_get(word, "unheard"), "");
    }
    h->is_over = --h->n_waiting == 0;
    task_wake(h->task);
}

static void ask_other_servers(struct server_failover *f, struct hearing *h)
{
    static const struct fetch_callbacks callbacks = {.done = on_opinion};
    struct kube_client *client = server_client(f->server);
    h->n_servers = 1;
    for (size_t i = 0; i < f->record->n_servers; i++) {
        const struct server_entry *server = &f->record->servers[i];
        if (!is_other(f, server)) {
            continue;
        }
        h->n_servers++;
        const struct probed *to = prober_target(&f->prober, target_name(h->arena, server));
        if (client != NULL && failover_asks(&to->target, now_of(f))) {
            const struct kube_call call = {
                .server = server->url, .path = ROUTE_UNHEARD, .timeout_ms = FAILOVER_QUERY_MS};
            h->opinions[i].hearing = h;
            h->n_waiting++;
            (void)kube_client_start(client, &call, &callbacks, &h->opinions[i]);
        }
    }
    if (h->n_waiting > 0) {
        task_await(h->task, &h->is_over);
    }
}

static struct failover_testimony testimony_on(const struct hearing *h, const char *name)
{
    struct failover_testimony testimony = {.n_servers = h->n_servers};
    for (const struct opinion *o = h->opinions; o < h->opinions + ARRAY_LEN(h->opinions); o++) {
        testimony.n_replies += o->has_replied;
        testimony.n_objections +=
            o->has_replied && !o->abstains && dict_get(&o->unheard, slice_str(name)) == NULL;
    }
    return testimony;
}

/* --- the steps --- */

/* Returns NULL, or the error. A conflict is no error, since the next pass sees the newer Node. */
static const char *take_step(struct server_failover *f, struct task *task, struct arena *a,
                             const char *name, enum failover_step step)
{
    struct probed *to = prober_target(&f->prober, name);
    if (step == FAILOVER_DROP_SERVER) {
        const char *error = kube_housekeeping_drop_server(kube_serve_housekeeping(f->serve), task,
                                                          a, str_copy(a, to->address.ip));
        to = dict_get(&f->prober.targets, slice_str(name));
        if (error != NULL || to == NULL) {
            return error;
        }
        to->target.is_dropped = true;
    } else {
        const struct val *patch =
            silence_patch(a, view_get(f->nodes, "", name), failover_mark_of(step));
        const struct kube_call call = {.method = "PATCH",
                                       .path = kube_path_of(a, KUBE_RESOURCE(nodes), "", name),
                                       .content_type = ACTION_MERGE_PATCH,
                                       .body = slice_str(kube_json_text(a, patch)),
                                       .timeout_ms = KUBE_CLIENT_CALL_MS};
        struct val *reply = NULL;
        int code = kube_client_wait(&f->server->api, task, &call, a, &reply);
        if (code != 200) {
            return code == 404 || code == 409 ? NULL : val_str(reply, "message");
        }
    }
    counter_add(f->step_counters[step], 1);
    log_info(f->server->host->log, steps[step].message, F_STR("name", name));
    return NULL;
}

/* Takes the steps that are due. Each write suspends the task, so each step is decided afresh just
 * before it. Targets are visited round robin across passes, so one whose write hangs does not
 * starve the others. */
static uint64_t act(void *arg, struct task *task, struct arena *a)
{
    struct server_failover *f = arg;
    struct hearing *hearing = NULL;
    uint64_t end_ms = now_of(f) + (uint64_t)2 * FAILOVER_QUERY_MS;
    uint64_t looked_ms = 0;
    for (uint32_t n = 0; f->nodes != NULL && n < f->prober.targets.n && now_of(f) < end_ms;) {
        if (now_of(f) >= looked_ms + PROBER_PASS_MS) {
            (void)look(f);
            looked_ms = now_of(f);
        }
        const struct probed *to =
            dict_value_at(&f->prober.targets, f->cursor % f->prober.targets.n);
        enum failover_step step = failover_step(&f->core, &to->target, now_of(f));
        bool needs_agreement = step != FAILOVER_NOTHING && step != FAILOVER_CLEAR;
        if (needs_agreement && hearing == NULL) {
            hearing = xarena_calloc(a, 1, sizeof(*hearing));
            hearing->task = task;
            hearing->arena = a;
            ask_other_servers(f, hearing);
            continue;
        }
        n++;
        f->cursor++;
        if (needs_agreement ? failover_is_agreed(testimony_on(hearing, to->name))
                            : step == FAILOVER_CLEAR) {
            const char *error = take_step(f, task, a, str_copy(a, to->name), step);
            if (error != NULL) {
                warn(f, "a step of quick failover has failed", error);
            }
        }
    }
    (void)task_sleep(task, RETRY_MS);
    return PERIODIC_WHEN_WOKEN;
}

static void create_metrics(struct server_failover *f, struct arena *a, struct metrics *metrics)
{
    for (size_t i = 0; i < N_PULSES; i++) {
        f->node_gauges[i] = metrics_gauge(metrics, "pintle_failover_nodes",
                                          "Nodes by what this server's probes show.",
                                          str_printf(a, "state=\"%s\"", pulse_names[i]));
    }
    f->held_gauge = metrics_gauge(metrics, "pintle_failover_held",
                                  "1 while too few nodes answer for quick failover to act.", NULL);
    f->probes = metrics_counter(metrics, "pintle_failover_probes_total",
                                "Connections that were tried to see whether a host runs.", NULL);
}

void server_failover_start(struct host_server *server, struct kube_serve *serve,
                           struct metrics *metrics)
{
    static const char *const node_paths[] = {"spec.taints", "status.addresses", "status.conditions",
                                             "status.daemonEndpoints", NULL};
    static const char *const lease_paths[] = {"spec.renewTime", NULL};
    if (!server->under_up) {
        return;
    }
    struct arena *a = server->host->arena;
    struct server_failover *f = server->failover = xcalloc(1, sizeof(*f));
    f->server = server;
    f->serve = serve;
    f->core.is_on = record_has(server->settings, FAILOVER_FEATURE);
    for (size_t i = FAILOVER_SUSPECT; i < N_FAILOVER_STEPS; i++) {
        f->step_counters[i] = metrics_counter(metrics, "pintle_failover_steps_total",
                                              "Steps of quick failover that this server has taken.",
                                              str_printf(a, "step=\"%s\"", steps[i].name));
    }
    const struct view_config nodes = {.resource = KUBE_RESOURCE(nodes),
                                      .paths = node_paths,
                                      .containing = f->core.is_on ? NULL : SILENCE_TAINT,
                                      .project = project_node,
                                      .changed = on_node,
                                      .arg = f};
    f->nodes = view_open(kube_serve_storage(serve), &nodes);
    if (f->core.is_on) {
        const struct view_config leases = {.resource = KUBE_RESOURCE(leases),
                                           .paths = lease_paths,
                                           .containing = LEASE_NAMESPACE,
                                           .changed = on_lease,
                                           .arg = f};
        f->leases = view_open(kube_serve_storage(serve), &leases);
        create_metrics(f, a, metrics);
    }
    server_failover_follow(f, server->settings);
    periodic_start(&f->actor, server->host->tasks, act, f);
    task_start(server->host->tasks, probe, f);
}

void server_failover_destroy(struct server_failover **failover)
{
    struct server_failover *f = *failover;
    if (f != NULL) {
        prober_deinit(&f->prober);
        arena_destroy(&f->record_arena);
        free(f);
        *failover = NULL;
    }
}
