/* supervisor.c - see supervisor.h. */
#include "cluster/host/act/supervisor.h"

#include <assert.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/wait.h>

#include "api/task/child.h"
#include "base/exit_note.h"
#include "base/mem.h"
#include "cluster/host/act/address.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/execute.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/supervise.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/members/act/check_in.h"
#include "cluster/system/server_user.h"
#include "cluster/system/store_files.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/systemd.h"
#include "node/kubelet/housekeeping/halt.h"

/* How long a child gets to stop before it is killed. It is longer than the server waits for open
 * requests. */
#define STOP_MS 70000u
/* The same for the node of a plain `server`, which has to fit into the server's own time to
 * stop. */
#define NODE_STOP_MS 15000u
#define WARN_MS 30000u
#define SIGNALED 128

static_assert(STOP_MS > (HALT_ORDINARY_S + HALT_CRITICAL_S + 2 * HALT_SLACK_S) * 1000,
              "the node has time to stop its pods");

struct supervisor {
    const struct host *host;
    struct supervisor_config config;
    struct supervision memory;
    struct child server, node; /* their watches are owned */
    struct broker *broker;     /* owned; does privileged work for the server */
    char *members;             /* owned; the server's --initial-cluster, or NULL */
    struct arena *state_arena; /* owned; NULL: the state has not been read */
    struct host_state state;
    struct host_check_in *check_in; /* NULL without `up` */
    uint64_t read_ms, warn_ms;
    bool has_ended;
    struct supervisor_end end;
};

/* What lasts for one step. That includes the client, so each step reads the credentials again,
 * which the server may have renewed. */
struct step {
    struct supervisor *s;
    struct arena *arena;
    struct supervise_input in;
    struct kube_client client;
    struct host_payload payload;
    struct membership_answer answer;
};

static void warn(struct supervisor *s, const char *message, const char *error)
{
    uint64_t now_ms = loop_now_ms(s->host->loop);
    if (now_ms >= s->warn_ms) {
        log_warn(s->host->log, message, F_STR("error", error));
        s->warn_ms = now_ms + WARN_MS;
    }
}

static void give_up(struct supervisor *s, int status, const char *reason)
{
    log_msg(s->host->log, LOG_ERROR, reason);
    exit_note_write(reason);
    s->end.status = status;
    s->has_ended = true;
}

/* Reaps the child if it has ended. Only a death by a signal goes into its exit record, because a
 * child that exits with an error writes that error into errors/ itself. */
static struct child_facts reap(struct arena *a, struct supervisor *s, struct child *child,
                               const char *name)
{
    int status = 0;
    if (child->pid == 0 || waitpid(child->pid, &status, WNOHANG) == 0) {
        return (struct child_facts){.runs = child->pid != 0};
    }
    child->pid = 0;
    child_watch_release(child->watch);
    if (WIFSIGNALED(status)) {
        /* The child is restarted even if it keeps ending. */
        (void)child_watch_note_end(child->watch, status);
    }
    status = WIFEXITED(status) ? WEXITSTATUS(status) : SIGNALED + WTERMSIG(status);
    if (child == &s->server && status == CHILD_EXIT_AGAIN &&
        child_start_server(a, s->host, s->members, &s->broker, child) == NULL) {
        return (struct child_facts){.runs = true};
    }
    log_warn(s->host->log, "a process has ended", F_STR("command", name), F_INT("status", status));
    return (struct child_facts){.has_ended = true, .status = status};
}

static void stop(const struct supervisor *s, struct child *child, int signal)
{
    if (child->pid == 0) {
        return;
    }
    child_watch_release(child->watch);
    (void)kill(child->pid, signal); /* it cannot fail for our own child */
    int status = task_reap(s->host->task, child->pid, s->config.only_node ? NODE_STOP_MS : STOP_MS);
    bool is_clean = status == 0 || status == W_EXITCODE(CHILD_EXIT_AGAIN, 0);
    if (!is_clean && signal == SIGTERM && !s->has_ended) {
        log_warn(s->host->log, "a process has not stopped cleanly", F_INT("wait-status", status));
    }
    child->pid = 0;
}

/* Only a failure of the first read is fatal. Later ones keep the last good state, because a file
 * that someone is editing must not stop a running host. */
static void read_state(struct supervisor *s)
{
    struct arena *a = xarena_create(0);
    struct host_state state = host_state_empty(a);
    const char *error = s->config.only_node ? NULL : host_state_load(a, s->host, &state);
    s->read_ms = loop_now_ms(s->host->loop);
    if (error != NULL) {
        if (s->state_arena == NULL) {
            give_up(s, 1, error);
        } else {
            warn(s, "cannot read the data directory", error);
        }
        arena_destroy(&a);
        return;
    }
    arena_destroy(&s->state_arena);
    s->state_arena = a;
    s->state = state;
}

static struct kube_client *client_of(struct step *t)
{
    const char *error =
        t->client.own == NULL ? cluster_connect(t->arena, t->s->host, &t->client) : NULL;
    if (error != NULL) {
        warn(t->s, "cannot call the servers", error);
    }
    return error == NULL ? &t->client : NULL;
}

static void describe_server(struct step *t)
{
    struct arena *a = t->arena;
    const struct host *host = t->s->host;
    const struct cluster_record *record = t->in.state->record;
    const char *ranges =
        record != NULL ? record->service_ranges : str_or(host->config.requested.service_ranges, "");
    const char *started = t->s->memory.address;
    t->in.address = t->in.server.runs
                        ? host_own_address_after(a, host, started)
                        : host_own_address(a, host, ranges[strcspn(ranges, ":,")] == ':');
    t->in.address_is_gone = t->in.server.runs && !str_eq(t->in.address, started);
    t->in.peer_url = cluster_url_of(a, t->in.address, host->config.peer_port);
    t->in.member_name = str_or(host->config.member_name, t->in.state->identity.name);
}

/* A store that cannot be read may have any write. */
static void read_position(struct step *t)
{
    struct restore_content *content = xarena_calloc(t->arena, 1, sizeof(*content));
    const char *error = store_files_read_own(t->arena, t->s->host, content);
    if (error != NULL) {
        warn(t->s, "cannot tell whether this server has later writes than the recovery", error);
        content->position = (struct store_position){.term = INT64_MAX, .written = INT64_MAX};
    }
    t->in.position = &content->position;
}

static void make_calls(struct step *t, struct supervise_needs needs)
{
    const struct host *host = t->s->host;
    const struct host_state *state = t->in.state;
    if (needs.survey && host_knows_other_servers(state) && state->has_keys &&
        client_of(t) != NULL) {
        const struct survey survey =
            survey_servers(t->arena, host, &t->client, state->record, state->identity.name);
        t->in.probes = survey.probes;
        t->in.n_probes = survey.n;
    }
    const char *url = needs.own ? cluster_own_url(t->arena, host) : NULL;
    if (url != NULL && client_of(t) != NULL) {
        struct server_probe *own = xarena_alloc(t->arena, sizeof(*own));
        *own = cluster_probe(&t->client, host->task, t->arena, url);
        t->in.own = own;
    }
    t->in.surveyed = needs.survey;
    if (needs.survey) {
        describe_server(t);
    }
    if (needs.survey && supervise_needs_position(t->arena, &t->in)) {
        read_position(t);
    }
}

static const char *ask_membership(struct step *t, const char *url)
{
    struct arena *a = t->arena;
    const struct host *host = t->s->host;
    struct val *request = NULL;
    const char *error =
        credentials_request(a, host, t->in.state->identity.name, "server", "", &request);
    if (error != NULL) {
        return error;
    }
    val_set_str(a, request, "url", cluster_url_of(a, t->in.address, host->config.secure_port));
    val_set_str(a, request, "peerURL", t->in.peer_url);
    const struct api_reply reply =
        cluster_call(&t->client, host->task, a, STRINGS(url), "POST",
                     ROUTE_MEMBERS "?" ROUTE_NOTES_WRITES "=true", request);
    struct server_report *list = xarena_calloc(a, 1, sizeof(*list));
    /* The answer has the field "members" of a report, so it is decoded as one. */
    bool is_whole = shape_decode(a, report_shape, reply.object, list);
    t->answer =
        (struct membership_answer){call_outcome_of(reply), str_or(reply.error, "no members"),
                                   list->members, is_whole ? list->n_members : 0};
    t->payload.keys = val_at(reply.object, "keys");
    return NULL;
}

static const char *become_ready(struct step *t)
{
    const struct host *host = t->s->host;
    const char *error = flags_file_forget_cluster(t->arena, host);
    log_info(host->log, "this host is up", F_STR("name", t->in.state->identity.name),
             F_STR("next", host_is_server(t->in.state) ? "pintle-kube invite, pintle-kube status"
                                                       : "pintle-kube status"));
    if (t->s->config.is_up != NULL) {
        *t->s->config.is_up = true;
    }
    if (t->s->config.ready != NULL) {
        t->s->config.ready(host->log);
    }
    if (error != NULL) {
        warn(t->s, "cannot save the flags", error);
    }
    return NULL;
}

static const char *act(struct step *t, const struct host_action *action)
{
    struct supervisor *s = t->s;
    enum host_action_kind kind = action->kind;
    if (kind == HOST_START_NODE) {
        return child_start_node(t->arena, s->host, str_or(action->text, s->config.node_flag),
                                &s->node);
    }
    if (kind == HOST_START_SERVER) {
        free(s->members);
        s->members = action->text != NULL ? xstrdup(action->text) : NULL;
        return child_start_server(t->arena, s->host, s->members, &s->broker, &s->server);
    }
    if (kind == HOST_ASK_MEMBERSHIP || kind == HOST_READY) {
        return kind == HOST_READY ? become_ready(t) : ask_membership(t, action->text);
    }
    if (kind == HOST_STOP_NODE || kind == HOST_STOP_SERVER || kind == HOST_KILL_SERVER) {
        stop(s, kind == HOST_STOP_NODE ? &s->node : &s->server,
             kind == HOST_KILL_SERVER ? SIGKILL : SIGTERM);
    } else if (kind == HOST_WARN) {
        log_msg(s->host->log, LOG_WARN, action->text);
    } else if (kind == HOST_GIVE_UP) {
        give_up(s, (int)action->number, action->text);
    } else {
        return host_act(t->arena, s->host, action, &t->payload);
    }
    return NULL;
}

/* Returns whether the plan was carried out to its end. Any action may change files, so it makes the
 * next step read the state again. */
static bool execute(struct step *t, const struct host_plan *plan)
{
    struct supervisor *s = t->s;
    for (size_t i = 0; i < plan->n_actions; i++) {
        const char *error = act(t, &plan->actions[i]);
        s->read_ms = 0;
        if (error != NULL && plan->actions[i].may_fail) {
            warn(s, str_printf(t->arena, "%s has failed", host_action_name(plan->actions[i].kind)),
                 error);
        } else if (error != NULL) {
            give_up(s, 1, error);
            return false;
        }
    }
    return true;
}

/* Takes from the check-in task whether this host may use its name. systemd waits for the unit to
 * become ready without a time limit, so a host that was removed or is a clone reports readiness
 * too. */
static void read_standing(struct supervisor *s, struct supervise_input *in)
{
    if (s->config.only_node || !host_has_joined(&s->state) || s->state.unfinished != TASK_NONE) {
        return;
    }
    if (s->check_in == NULL) {
        s->check_in = check_in_start(s->host, s->state.identity.name, host_is_server(&s->state));
    }
    enum standing standing = check_in_standing(s->check_in);
    in->waits = standing == STANDING_WAITS;
    s->state.is_clone = standing == STANDING_COPY;
    s->state.is_removed = standing == STANDING_REMOVED;
    if ((s->state.is_clone || s->state.is_removed) && !s->memory.is_shut_out &&
        s->config.ready != NULL) {
        s->config.ready(s->host->log);
    }
}

static void step(struct supervisor *s, struct arena *a)
{
    const struct host *host = s->host;
    struct step t = {.s = s, .arena = a};
    t.in = (struct supervise_input){.state = &s->state,
                                    .now_ms = loop_now_ms(host->loop) + 1,
                                    .wants_node = host->config.runs_node,
                                    .only_node = s->config.only_node,
                                    .server = reap(a, s, &s->server, "server"),
                                    .node = reap(a, s, &s->node, "node")};
    bool is_stale = s->state_arena == NULL || !s->memory.ready || s->read_ms == 0 ||
                    t.in.node.has_ended || t.in.now_ms >= s->read_ms + SUPERVISE_SURVEY_MS ||
                    supervise_needs(&s->memory, &t.in).survey;
    if (is_stale && (s->state_arena == NULL || !s->config.only_node)) {
        read_state(s);
    }
    if (s->has_ended) {
        return;
    }
    read_standing(s, &t.in);
    make_calls(&t, supervise_needs(&s->memory, &t.in));
    t.in.now_ms = loop_now_ms(host->loop) + 1;
    struct host_plan plan =
        *host->stopping ? (struct host_plan){0} : supervise_step(a, &s->memory, &t.in);
    if (execute(&t, &plan) && host_plan_has(&plan, HOST_ASK_MEMBERSHIP)) {
        t.in.node.runs = s->node.pid != 0; /* the first plan may have started the node */
        plan = supervise_admitted(a, &s->memory, &t.in, &t.answer);
        (void)execute(&t, &plan); /* after a failure, execute has called give_up */
    }
    kube_client_deinit(&t.client);
}

struct supervisor_end supervisor_run(const struct host *host, struct supervisor_config config)
{
    struct supervisor s = {.host = host,
                           .config = config,
                           .server.watch = child_watch_open(host, "server"),
                           .node.watch = child_watch_open(host, "node")};
    do {
        struct arena *a = xarena_create(0);
        step(&s, a);
        arena_destroy(&a);
        /* `up` mostly sleeps, so it returns what its start and its calls have used. With
         * `only_node`, this process is an API server, which reuses its memory. */
        if (!config.only_node) {
            task_pool_trim(host->tasks);
            malloc_trim(0);
        }
    } while (!s.has_ended &&
             !task_await_for(host->task, host->stopping,
                             supervise_pause_ms(&s.memory, loop_now_ms(host->loop))));
    if (s.node.pid != 0 && s.server.pid != 0 && systemd_is_stopping(host->task)) {
        /* The machine is shutting down. The node goes first, because its pods may need the API
         * until they have stopped. */
        stop(&s, &s.node, SIGTERM);
    }
    stop(&s, &s.server, SIGTERM);
    stop(&s, &s.node, SIGTERM);
    if (s.broker != NULL) {
        server_user_tidy(host->arena, host);
    }
    broker_close(host->task, &s.broker);
    child_watch_close(&s.server.watch);
    child_watch_close(&s.node.watch);
    free(s.members);
    check_in_stop(s.check_in);
    arena_destroy(&s.state_arena);
    s.end.failed = s.memory.failed;
    return s.end;
}
