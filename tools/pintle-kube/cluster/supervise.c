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
#include "api/task/periodic.h"
#include "controllers/kubelet/host/address.h"
#include "tools/cli/flags.h"
#include "tools/lib/host/call.h"
#include "tools/lib/host/flags_file.h"
#include "tools/lib/host/keys.h"
#include "tools/pintle-kube/cluster/commands.h"
#include "tools/pintle-kube/cluster/history.h"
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
    child->due_ms = now_ms(s) + task_back_off(&child->pause_ms, PAUSE_FIRST_MS, PAUSE_MAX_MS);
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
        options_check(cluster_connect(a, &s->program->host, &s->client));
    }
    return &s->client;
}

static void warn(struct supervisor *s, const char *message, const char *key, const char *text)
{
    if (now_ms(s) >= s->warn_ms) {
        log_warn(s->program->log, message, F_STR(key, text));
        s->warn_ms = now_ms(s) + WARN_MS;
    }
}

static bool has_other_servers(const struct supervisor *s, const struct val *record)
{
    return val_count(record, "servers") >
           (tree_record_server(record, s->host.name) != NULL ? 1u : 0u);
}

static bool has_leader(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const char *url = s->server.pid != 0 && datadir_has(a, &p->host, DATADIR_RECORD)
                          ? cluster_own_url(a, &p->host)
                          : NULL;
    return url != NULL &&
           val_bool(cluster_status_of(client_of(s, a), p->task, a, url), "hasLeader");
}

/* The statuses of the other servers that answer, each with its "url", and what counts of ours. */
static struct val *ask_servers(struct supervisor *s, struct arena *a, const struct val *copy)
{
    struct program *p = s->program;
    struct val *statuses = val_new_list(a);
    VAL_EACH (server, val_at(copy, "servers")) {
        const char *url = val_str(server, "url");
        struct val *status = val_str_is(server, "name", s->host.name) || p->stopping
                                 ? NULL
                                 : cluster_status_of(client_of(s, a), p->task, a, url);
        if (val_str_is(status, "record.id", val_str(copy, "id"))) {
            val_set_str(a, val_push(statuses, status), "url", url);
        }
    }
    struct val *own = val_push(statuses, val_new_map(a));
    bool serves = has_other_servers(s, copy) && has_leader(s, a);
    const char *fault = serves ? history_note_service(a, p) : NULL;
    if (fault != NULL) {
        warn(s, "cannot note that this server serves", "error", fault);
    }
    val_set_int(a, own, "record.epoch", val_int(copy, "epoch"));
    val_set_bool(a, own, "hasLeader", serves);
    if (datadir_has_store(a, &p->host)) {
        history_describe(a, p, own);
    }
    return statuses;
}

/* Of the other servers that have a leader, one with the newest record that this host may follow.
 * NULL when there is none, or when all are from before the last restore. */
static const char *survey(struct supervisor *s, struct arena *a, const struct val *copy,
                          const struct val **newest)
{
    const char *best = NULL;
    const struct val *statuses = ask_servers(s, a, copy);
    *newest = copy;
    VAL_EACH (status, statuses) {
        int64_t epoch = val_int(status, "record.epoch");
        if (!val_has(status, "url") || !val_bool(status, "hasLeader") ||
            epoch < val_int(*newest, "epoch")) {
            continue;
        }
        if (epoch == val_int(copy, "epoch") || history_yields(copy, statuses, status)) {
            best = val_str(status, "url");
            *newest = val_at(status, "record");
        } else {
            warn(s, "a server was restored while the others served, so the cluster is split", "fix",
                 HISTORY_FIX);
        }
    }
    return best;
}

/* The record of a restore that this server has to follow, or NULL. */
static const struct val *find_restore(struct supervisor *s, struct arena *a, const struct val *copy)
{
    const struct val *newest = NULL;
    (void)survey(s, a, copy, &newest); /* without a server, `newest` is the copy */
    return val_int(newest, "epoch") > val_int(copy, "epoch") ? newest : NULL;
}

/* Returns --initial-cluster for a new learner, or NULL. Members are matched by their URLs.
 * The keys come along, since a restore may have brought back earlier ones. */
static const char *become_member(struct supervisor *s, struct arena *a, const struct val *copy)
{
    struct program *p = s->program;
    const struct val *newest = NULL;
    const char *url = survey(s, a, copy, &newest);
    const char *peer_url = plane_peer_url(a, p, s->address);
    struct api_reply reply = {
        .fault = "no other server has a leader; if all are lost, run `pintle-kube restore`"};
    if (url != NULL && !str_in(s->address, STRINGS("127.0.0.1", "::1"))) {
        join_follow_record(a, p, newest);
        struct val *request = request_or_fail(a, p, s->host.name, "server", "");
        val_set_str(a, request, "url",
                    cluster_url_of(a, s->address, flag_number(p->flags, "secure-port")));
        val_set_str(a, request, "peerURL", peer_url);
        reply =
            cluster_call(client_of(s, a), p->task, a, STRINGS(url), "POST", ROUTE_MEMBERS, request);
    }
    if (reply.code / 100 == 4) {
        give_up(s, reply.code == 410 ? HOME_EXIT_REMOVED : 1, reply.fault);
    } else if (reply.fault != NULL) {
        warn(s, "this server has no store, and waits to be let in", "reason", reply.fault);
    }
    options_check(reply.object != NULL ? keys_unpack(a, &p->host, val_at(reply.object, "keys"))
                                       : NULL);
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

/* Servers that return together must not form a majority before they have looked for a restore. */
static void look_before_first_start(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const struct val *restored =
        datadir_has_store(a, &p->host) && datadir_has(a, &p->host, "authority/sa.key")
            ? find_restore(s, a, home_record(a, p))
            : NULL;
    if (restored != NULL) {
        join_follow_record(a, p, restored);
    }
}

static void start_server(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    if (s->server.started_ms == 0) {
        look_before_first_start(s, a);
    }
    const struct val *copy = home_record(a, p);
    (void)snprintf(s->address, sizeof(s->address), "%s", plane_own_address(a, p, copy));
    bool joins = !datadir_has_store(a, &p->host) && has_other_servers(s, copy);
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
    s->survey_ms = now_ms(s) + (datadir_has_store(a, &p->host) && s->ready ? 0 : SURVEY_MS);
}

static void watch_server(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    const struct val *copy = home_record(a, p);
    const struct val *restored = NULL;
    const char *address = plane_own_address(a, p, copy);
    if (!str_eq(address, s->address) && !str_eq(host_address_after(a, s->address), s->address)) {
        log_warn(p->log, "this host's address has changed", F_STR("address", address));
        stop(s, &s->server);
    } else if ((restored = find_restore(s, a, copy)) != NULL) {
        (void)kill(s->server.pid, SIGKILL); /* each further write to the old data would be lost */
        (void)task_reap(p->task, s->server.pid, STOP_MS);
        s->server.pid = 0;
        join_follow_record(a, p, restored);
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
               (datadir_has_store(a, &s->program->host) || s->server.pause_ms == PAUSE_MAX_MS ||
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
    if (s->node.pid == 0 && now_ms(s) >= s->node.due_ms &&
        datadir_has(a, &p->host, DATADIR_RECORD)) {
        s->node.pid = supervise_spawn_node(a, p, home_flags(a, p), end_with_us(a));
        s->node.started_ms = now_ms(s);
    }
}

static void look_for_readiness(struct supervisor *s, struct arena *a)
{
    struct program *p = s->program;
    s->ready = !s->host.is_server || has_leader(s, a);
    if (!s->ready) {
        return;
    }
    options_check(flags_file_forget_cluster(a, &p->host));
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
