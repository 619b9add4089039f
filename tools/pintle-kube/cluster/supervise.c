/* supervise.c - `server` and `node` as children of `up`.
 *
 * Neither waits for the other, so pods keep their DNS and Services while the server restarts. This
 * process also does what a server cannot do while it runs: become a member, and follow a restore.
 */
#include <inttypes.h>
#include <limits.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <sys/wait.h>
#include <unistd.h>

#include "api/task/child.h"
#include "controllers/kubelet/host/address.h"
#include "controllers/kubelet/host/duty.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/call.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/keys.h"
#include "tools/pintle-kube/cluster/record.h"
#include "tools/pintle-kube/server.h"
#include "tools/pintle/sd_notify.h"

#define LOOK_MS 250u
#define FIRST_LOOK_MS 20u /* until the host is ready */
#define SURVEY_MS 3000u
#define PAUSE_FIRST_MS 100u
#define PAUSE_MAX_MS 5000u
#define STEADY_MS 60000u /* a child that has run this long is started again at once */
#define WARN_MS 30000u
#define STOP_MS 70000u /* beyond the server's wait for open requests; then a child is killed */

struct child {
    pid_t pid; /* 0: not running */
    uint64_t started_ms, due_ms, pause_ms;
};

struct supervisor {
    struct program *program;
    struct enrolment host;
    struct kube_client client; /* lasts for one look, since the server renews the credentials */
    struct child server, node;
    char address[INET6_ADDRSTRLEN]; /* that the server was started with */
    uint64_t survey_ms, warn_ms;
    bool ready, failed;
};

static pid_t spawn(const char *const *words)
{
    char room[PATH_MAX];
    pid_t pid = 0;
    int error = task_spawn(program_path(room), words, -1, -1, &pid);
    if (error != 0) {
        options_fail("cannot start `pintle-kube %s`: %s", words[1], strerror(error));
    }
    return pid;
}

pid_t supervise_spawn_node(struct arena *a, struct program *p, const struct val *saved_flags,
                           const char *flag)
{
    const struct val *given = home_node_flags(a, saved_flags);
    const char *address = val_str(saved_flags, "advertise-address");
    bool names_address = false;
    const char **words = xarena_calloc(a, given->len + 8, sizeof(*words));
    size_t n = 0;
    words[n++] = "pintle-kube";
    words[n++] = "node";
    words[n++] = str_printf(a, "--data-dir=%s", flag_text(p->flags, "data-dir"));
    words[n++] = str_printf(a, "--logging-format=%s", flag_text(p->flags, "logging-format"));
    words[n++] = str_printf(a, "--v=%" PRId64, flag_number(p->flags, "v"));
    VAL_EACH (word, given) {
        words[n++] = word->string;
        names_address = names_address || str_starts(word->string, "--node-ip");
    }
    if (!names_address && host_interface_of(a, address) != NULL) {
        words[n++] = str_printf(a, "--node-ip=%s", address);
    }
    words[n] = flag;
    return spawn(words);
}

static uint64_t now_ms(const struct supervisor *s)
{
    return loop_now_ms(s->program->loop);
}

static const char *end_with_us(struct arena *a)
{
    return str_printf(a, "--end-with=%d", getpid());
}

static void postpone(const struct supervisor *s, struct child *child)
{
    child->due_ms = now_ms(s) + node_back_off(&child->pause_ms, PAUSE_FIRST_MS, PAUSE_MAX_MS);
}

/* The exit status of a child that has ended since the last call, or -1. */
static int reap(struct supervisor *s, struct child *child, const char *name)
{
    int status = 0;
    if (child->pid == 0 || waitpid(child->pid, &status, WNOHANG) == 0) {
        return -1;
    }
    child->pid = 0;
    child->pause_ms = now_ms(s) > child->started_ms + STEADY_MS ? 0 : child->pause_ms;
    postpone(s, child);
    status = WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status);
    log_warn(s->program->log, "a process has ended", F_STR("command", name),
             F_INT("status", status));
    return status;
}

static void stop(struct supervisor *s, struct child *child)
{
    if (child->pid != 0) {
        (void)kill(child->pid, SIGTERM); /* it is our child */
        int status = task_reap(s->program->task, child->pid, STOP_MS);
        if (status != 0 && s->program->exit_status == 0) {
            log_warn(s->program->log, "a process has not stopped cleanly",
                     F_INT("wait-status", status));
        }
        child->pid = 0;
    }
}

static void give_up(struct supervisor *s, int status, const char *reason)
{
    log_msg(s->program->log, LOG_ERROR, reason);
    s->program->exit_status = status;
    program_stop(s->program);
}

static struct kube_client *client_of(struct supervisor *s, struct arena *a)
{
    if (s->client.loop == NULL) {
        cluster_connect(a, s->program, &s->client);
    }
    return &s->client;
}

/* Of the other servers that have a leader, one with the newest record. NULL when there is none, or
 * when all are from before the last restore. */
static const char *survey(struct supervisor *s, struct arena *a, const struct val *copy,
                          const struct val **newest)
{
    const char *best = NULL;
    *newest = copy;
    VAL_EACH (server, val_at(copy, "servers")) {
        const char *url = val_str(server, "url");
        const struct val *status =
            val_str_is(server, "name", s->host.name) || s->program->stopping
                ? NULL
                : cluster_status_of(client_of(s, a), s->program->task, a, url);
        const struct val *record = val_at(status, "record");
        if (val_bool(status, "hasLeader") && val_str_is(record, "id", val_str(copy, "id")) &&
            val_int(record, "epoch") >= val_int(*newest, "epoch")) {
            best = url;
            *newest = record;
        }
    }
    return best;
}

static bool has_other_servers(const struct supervisor *s, const struct val *record)
{
    return val_count(record, "servers") > (record_server(record, s->host.name) != NULL ? 1u : 0u);
}

/* Returns --initial-cluster for a new learner, or NULL. Members are matched by their URLs.
 * The keys come along, since a restore may have brought back earlier ones. */
static const char *become_member(struct supervisor *s, struct arena *a, const struct val *copy)
{
    struct program *p = s->program;
    const struct val *newest = NULL;
    const char *url = survey(s, a, copy, &newest);
    const char *peer_url = plane_peer_url(a, p, s->address);
    struct node_reply reply = {
        .fault = "no other server has a leader; if all are lost, run `pintle-kube restore`"};
    if (url != NULL && !str_in(s->address, STRINGS("127.0.0.1", "::1"))) {
        join_follow_record(a, p, newest);
        struct val *request = credentials_request(a, p, s->host.name, "server", "");
        val_set_str(a, request, "url",
                    cluster_url_of(a, s->address, flag_number(p->flags, "secure-port")));
        val_set_str(a, request, "peerURL", peer_url);
        reply =
            cluster_call(client_of(s, a), p->task, a, STRINGS(url), "POST", ROUTE_MEMBERS, request);
    }
    if (reply.code / 100 == 4) {
        give_up(s, reply.code == 410 ? HOME_EXIT_REMOVED : 1, reply.fault);
    } else if (reply.fault != NULL && now_ms(s) >= s->warn_ms) {
        log_warn(p->log, "this server has no store, and waits to be let in",
                 F_STR("reason", reply.fault));
        s->warn_ms = now_ms(s) + WARN_MS;
    }
    options_check(reply.object != NULL ? keys_unpack(a, p, val_at(reply.object, "keys")) : NULL);
    const char *own =
        option_text(p->flags, "name") != NULL ? option_text(p->flags, "name") : s->host.name;
    const char *list = NULL;
    VAL_EACH (member, val_at(reply.object, "members")) {
        const char *name = val_str_is(member, "peerURL", peer_url) ? own : val_str(member, "id");
        list = str_printf(a, "%s%s=%s",
                          list != NULL ? str_printf(a, "%s,", list) : "--initial-cluster=", name,
                          val_str(member, "peerURL"));
    }
    return list;
}

static void start_server(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const struct val *copy = home_record(a, p);
    (void)snprintf(s->address, sizeof(s->address), "%s", plane_own_address(a, p, copy));
    bool joins = !home_has_store(a, p) && has_other_servers(s, copy);
    const char *members = joins ? become_member(s, a, copy) : NULL;
    if (joins && members == NULL) {
        s->server.due_ms = now_ms(s) + LOOK_MS;
        return;
    }
    /* Without `members`, the list ends there. */
    s->server.pid = spawn(STRINGS("pintle-kube", "server", "--node=false", end_with_us(a),
                                  str_printf(a, "--data-dir=%s", flag_text(p->flags, "data-dir")),
                                  members, "--initial-cluster-state=existing"));
    s->server.started_ms = now_ms(s);
    s->survey_ms = now_ms(s) + (home_has_store(a, p) && s->ready ? 0 : SURVEY_MS);
}

static void watch_server(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const struct val *copy = home_record(a, p);
    const struct val *newest = NULL;
    const char *address = plane_own_address(a, p, copy);
    if (!str_eq(address, s->address) && !str_eq(host_address_after(a, s->address), s->address)) {
        log_warn(p->log, "this host's address has changed", F_STR("address", address));
        stop(s, &s->server);
    } else if (survey(s, a, copy, &newest) != NULL &&
               val_int(newest, "epoch") > val_int(copy, "epoch")) {
        (void)kill(s->server.pid, SIGKILL); /* each further write to the old data would be lost */
        (void)task_reap(p->task, s->server.pid, STOP_MS);
        s->server.pid = 0;
        join_follow_record(a, p, newest);
    }
    s->survey_ms = now_ms(s) + SURVEY_MS;
}

/* Only a mistake in the flags or in the directory ends the first start of a member at once. */
static void tend_server(struct supervisor *s, struct arena *a)
{
    int status = reap(s, &s->server, "server");
    if (status == HOME_EXIT_REMOVED) {
        give_up(s, status,
                "this server was removed from its cluster; `pintle-kube reset` cleans the host");
    } else if (status > 0 && status < 128 && !s->ready &&
               (home_has_store(a, s->program) || s->server.pause_ms == PAUSE_MAX_MS ||
                !has_other_servers(s, home_record(a, s->program)))) {
        s->failed = true;
        give_up(s, status, "the server has not started");
    } else if (s->server.pid == 0 && now_ms(s) >= s->server.due_ms) {
        start_server(s, a);
    } else if (s->server.pid != 0 && now_ms(s) >= s->survey_ms) {
        watch_server(s, a);
    }
}

static void tend_node(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    (void)reap(s, &s->node, "node");
    if (s->node.pid == 0 && now_ms(s) >= s->node.due_ms && home_has(a, p, HOME_RECORD)) {
        s->node.pid = supervise_spawn_node(a, p, home_flags(a, p), end_with_us(a));
        s->node.started_ms = now_ms(s);
    }
}

static void look_for_readiness(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const char *url =
        s->server.pid != 0 && home_has(a, p, HOME_RECORD) ? cluster_own_url(a, p) : NULL;
    s->ready =
        !s->host.is_server ||
        (url != NULL && val_bool(cluster_status_of(client_of(s, a), p->task, a, url), "hasLeader"));
    if (!s->ready) {
        return;
    }
    struct val *saved = home_flags(a, p);
    STRINGS_EACH (name, up_cluster_flags) {
        val_remove(saved, *name);
    }
    home_save_flags(a, p, saved);
    log_info(p->log, "this host is up", F_STR("name", s->host.name),
             F_STR("next", s->host.is_server ? "pintle-kube invite, pintle-kube status"
                                             : "pintle-kube status"));
    sd_notify_ready(p->log);
}

bool supervise_host(struct program *p)
{
    struct supervisor s = {.program = p, .host = home_enrolment(p->arena, p)};
    do {
        struct arena *a = xarena_create(0);
        if (option_on(p->flags, "node")) {
            tend_node(&s, a);
        }
        if (s.host.is_server) {
            tend_server(&s, a);
        }
        if (!s.ready && !p->stopping) {
            look_for_readiness(&s, a);
        }
        kube_client_deinit(&s.client);
        s.client = (struct kube_client){0};
        arena_destroy(&a);
    } while (!task_await_for(
        p->task, &p->stopping,
        s.ready || now_ms(&s) > s.server.started_ms + SURVEY_MS ? LOOK_MS : FIRST_LOOK_MS));
    stop(&s, &s.server);
    stop(&s, &s.node);
    return !s.failed;
}
