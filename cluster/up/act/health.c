/* health.c - see health.h. */
#include "cluster/up/act/health.h"

#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/timestamp.h"
#include "base/crash.h"
#include "base/exit_note.h"
#include "base/files.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/act/supervisor.h"

#define POLL_MS 100u
#define POLL_MS_MAX 1000u
#define LEASES "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/"
#define NODE_NOTE DATADIR_ERRORS "/node"

static const char *const commands[] = {"server", "node", "up", NULL};

static const char *note_path(struct arena *a, const struct host *host, const char *command)
{
    return datadir_path(a, host, path_join(a, DATADIR_ERRORS, command));
}

void health_keep_crashes(struct arena *a, const struct host *host, const char *command)
{
    /* A failure is ignored, because errors also go to the log. */
    (void)mkdir(datadir_path(a, host, DATADIR_ERRORS), 0700);
    crash_keep_in(note_path(a, host, str_printf(a, "%s.crash-reports.txt", command)));
}

void health_note_errors(struct arena *a, const struct host *host, const char *command)
{
    health_keep_crashes(a, host, command);
    STRINGS_EACH (other, str_eq(command, "up") ? commands : NULL) {
        (void)unlink(note_path(a, host, *other));
        (void)unlink(note_path(a, host, str_printf(a, "%s" EXIT_NOTE_WAITING, *other)));
    }
    exit_note_open(note_path(a, host, command));
}

static const char *error_of(struct arena *a, const struct host *host, const char *command)
{
    const char *error = NULL;
    const char *text = file_read_text(a, note_path(a, host, command), &error);
    return text[0] == '\0'         ? error
           : str_eq(command, "up") ? text
                                   : str_printf(a, "the %s has failed: %s", command, text);
}

const char *health_last_error(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    STRINGS_EACH (command, commands) {
        error = error != NULL ? error : error_of(a, host, *command);
    }
    return error;
}

static const char *check_server(struct arena *a, const struct host *host,
                                struct kube_client *client)
{
    const struct server_probe probe =
        cluster_probe(client, host->task, a, cluster_own_url(a, host));
    return probe.report == NULL ? str_printf(a, "the server does not answer: %s", probe.error)
           : !probe.report->has_leader ? "the server waits for a majority"
                                       : NULL;
}

/* Checks that the node's Lease has not expired, and was renewed after `since_us`, when the
 * supervisor started. An earlier renewal would come from the previous run. If `since_us` is in the
 * future, the clock has been set back, and that comparison is skipped. */
static const char *check_node(struct arena *a, const struct host *host, struct kube_client *client,
                              const char *name, int64_t since_us, bool *is_certain)
{
    if (str_in("--register-node=false", host->config.node_flags)) {
        return NULL;
    }
    const struct api_reply lease = cluster_call(client, host->task, a, cluster_urls(a, host), "GET",
                                                str_printf(a, LEASES "%s", name), NULL);
    if (call_outcome_of(lease) == CALL_REMOVED) {
        *is_certain = true;
        return "this host was removed or replaced; join it again with a new token";
    }
    if (lease.object == NULL && lease.code != 404) {
        return str_printf(a, "the node's Lease cannot be read: %s", lease.error);
    }
    int64_t now_us = (int64_t)(clock_wall_ns(clock_real()) / 1000u);
    int64_t renewed_us = timestamp_at(lease.object, "spec.renewTime");
    bool is_fresh = lease.object != NULL && (renewed_us >= since_us || since_us > now_us) &&
                    (now_us - renewed_us) / TIMESTAMP_SECOND <
                        val_int(lease.object, "spec.leaseDurationSeconds");
    const char *unread = NULL; /* ignored: the node's reason only adds detail to the error */
    const char *reason = file_read_text(a, note_path(a, host, "node" EXIT_NOTE_WAITING), &unread);
    return is_fresh ? NULL
                    : str_printf(a, "the node has not reported%s%s",
                                 reason[0] != '\0' ? ", and waits for " : "", reason);
}

/* Returns an error if this host is a copy of another, such as a cloned VM. A copy has the same node
 * name, so it would mistake the original's Lease for a sign of its own health. */
static const char *copy_error(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    bool is_copy = host_is_copy(a, host, &error);
    return error == NULL && is_copy ? "this host is a copy of another one. " PRESENCE_COPY_FIX
                                    : error;
}

const char *health_check(struct arena *a, const struct host *host,
                         const struct host_identity *identity, bool runs_node, bool *is_certain)
{
    int64_t since_us = 0;
    if (!service_is_running(a, host, &since_us)) {
        return "the service does not run";
    }
    const char *error = copy_error(a, host);
    if (identity_load(a, host, &error).moved || error != NULL) {
        return str_or(error, "no server has accepted this machine yet");
    }
    struct kube_client client = {0};
    error = cluster_connect(a, host, &client);
    if (error == NULL && str_eq(identity->role, "server")) {
        error = check_server(a, host, &client);
    }
    if (error == NULL && runs_node) {
        /* A node may renew its Lease and then still fail, for example to open a port. So also
         * require the file NODE_NOTE, which shows that its start has finished. */
        bool has_started = since_us == 0 || datadir_has(a, host, NODE_NOTE);
        error = str_or(error_of(a, host, "node"),
                       check_node(a, host, &client, identity->name, since_us, is_certain));
        error = error == NULL && !has_started ? "the node is still starting" : error;
    } else if (error == NULL && datadir_has(a, host, DATADIR_NODE_TRACE)) {
        error = "the pods of the former node have not been removed";
    }
    kube_client_deinit(&client);
    return error;
}

/* The pause between two checks grows with the time that a check took. On a slow host, frequent
 * checks would take CPU time from the server that is starting. */
static uint64_t pause_after(uint64_t question_ms)
{
    uint64_t pause_ms = 2 * question_ms;
    return pause_ms < POLL_MS ? POLL_MS : pause_ms < POLL_MS_MAX ? pause_ms : POLL_MS_MAX;
}

/* An error that the node recorded earlier may have been fixed since. It is removed first, so that
 * only the node's next attempt to start decides. */
const char *health_await(struct arena *a, const struct host *host,
                         const struct host_identity *identity, bool *is_certain)
{
    if (error_of(a, host, "node") != NULL) {
        /* If this fails, the old error is reported. */
        (void)unlink(datadir_path(a, host, NODE_NOTE));
    }
    bool cleans = !host->config.runs_node && datadir_has(a, host, DATADIR_NODE_TRACE);
    uint64_t end_ms = loop_now_ms(host->loop) + (cleans ? CHILD_CLEANUP_MS : HEALTH_WAIT_MS);
    const char *error = NULL;
    for (bool goes_on = true; goes_on;) {
        struct arena *scratch = xarena_create(0);
        uint64_t began_ms = loop_now_ms(host->loop);
        error = str_or(error_of(scratch, host, "node"), copy_error(scratch, host));
        *is_certain = error != NULL;
        if (error == NULL) {
            error = health_check(scratch, host, identity, host->config.runs_node, is_certain);
        }
        goes_on = error != NULL && !*is_certain && loop_now_ms(host->loop) < end_ms &&
                  !task_await_for(host->task, host->stopping,
                                  pause_after(loop_now_ms(host->loop) - began_ms));
        if (error != NULL && !goes_on) {
            error =
                *is_certain ? str_copy(a, error) : str_printf(a, "%s; see " SERVICE_JOURNAL, error);
        }
        arena_destroy(&scratch);
    }
    return error;
}
