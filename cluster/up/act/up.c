/* up.c - see up.h. */
#include "cluster/up/act/up.h"

#include "api/tls/pki.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/execute.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/act/supervisor.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/members/act/join.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/system/install.h"
#include "cluster/up/act/flags_file.h"
#include "cluster/up/act/health.h"

/* The timeout for cleaning up after a failed first start. It is short, because that node has no
 * pods, and its runtime may not answer at all. */
#define CLEANUP_MS 15000u
#define NOT_CLEANED "The node's cleanup has failed, so test pods or rules may stay until a reboot."
#define REPEAT "It is safe to run the same `up` again."

static bool is_spent(struct arena *a, const struct join_token *token,
                     const struct cluster_record *record)
{
    bool is_known = false;
    STRINGS_EACH (url, token->urls) {
        is_known =
            is_known || str_in(*url, record != NULL ? record_search_urls(a, record, NULL) : NULL);
    }
    return is_known || token->expires_s <= pki_now_s();
}

const char *up_observe(struct arena *a, const struct host *host, const struct join_token *token,
                       struct up_facts *facts)
{
    const struct host_state *state = facts->state;
    const char *error = NULL;
    if (token != NULL) {
        facts->request.token_role = token->role;
        facts->request.trusts_token = join_trusts(a, host, token, &error);
        facts->token_is_spent = is_spent(a, token, state->record);
    }
    facts->moves_pods = runtime_moves_pods(a, host);
    facts->runtime_change = runtime_plan_line(a, host, facts->by_service);
    facts->is_pending = datadir_find(a, host, DATADIR_PENDING, &error);
    if (facts->by_service && host_has_joined(state)) {
        facts->runs = service_is_running(a, host, &(int64_t){0});
        facts->is_active = facts->runs && service_is_active(a, host);
        facts->is_enabled = service_is_enabled(a, host);
        facts->is_healthy =
            health_check(a, host, &state->identity, state->runs_node, &(bool){0}) == NULL;
    }
    bool names_ranges =
        facts->requested.service_ranges != NULL || facts->requested.pod_ranges != NULL;
    facts->own_networks = networks_of_host(a);
    facts->cluster_networks = networks_of_cluster(
        a, state->record,
        names_ranges && facts->is_healthy ? cluster_ask(a, host, "GET", "/api/v1/nodes").object
                                          : NULL);
    return error;
}

/* The address goes only into this host's copy of the cluster record. The next record from the
 * cluster replaces that copy, so the address is dropped as soon as it is no longer needed. */
const char *up_save_peer(struct arena *a, const struct host *host, const char *address, bool is_dry)
{
    const char *error = NULL;
    struct cluster_record *copy = datadir_read_record(a, host, &error);
    const char *listed = record_urls(a, copy, NULL)[0];
    if (listed == NULL) {
        return str_or(error, "--peer: this host knows no cluster yet; use --join");
    }
    copy->peer = endpoint_parse(a, address, cluster_port_of(a, listed));
    if (copy->peer == NULL) {
        return str_printf(a, "--peer: %s is no address of another host", str_quote(a, address));
    }
    return is_dry ? NULL : record_save(a, datadir_path(a, host, DATADIR_RECORD), copy);
}

struct session {
    struct arena *arena;
    struct host *host;
    struct up_work *work;
    struct up_failure failure;
    int lock;
    bool holds_name;    /* the cluster may still have the name registered for this host's key */
    bool keeps_changes; /* the smoke test has failed, but there is to be no rollback */
    bool has_reverted;  /* the rollback has put the earlier programs back */

    /* The text of the flags, and the entries of the data directory and of store/, before the first
     * step. */
    struct slice earlier_flags;
    const char *const *earlier_files, *const *earlier_store;
};

/* Asks a server to let this host join. A failure need not end `up`: up_plan_joined goes on without
 * the token if the host has joined before. */
static const char *ask(struct session *s)
{
    struct join_call *call = &s->work->join;
    const char *error = join_ask(s->arena, s->host, call);
    s->failure.has_name = s->holds_name = call->answer != NULL;
    if (error == NULL && call->moved) {
        val_set_str(s->arena, s->work->flags, "advertise-address", call->address);
        s->host->config.addresses = str_split(s->arena, call->address, ',');
    }
    return error;
}

static const char *enrol(struct session *s, const struct host_plan *plan)
{
    const struct join_call *call = &s->work->join;
    struct host_payload payload = {.flags = s->work->flags,
                                   .keys = val_at(call->answer, "keys"),
                                   .request = call->request,
                                   .answer = call->answer,
                                   .lock = -1};
    const char *error = datadir_lock(s->arena, s->host, &payload.lock);
    if (error != NULL) {
        goto unlock;
    }
    error = host_execute(s->arena, s->host, plan, &payload, NULL);
    if (error != NULL) {
        goto unlock;
    }
    error = up_smoke_test_bind(s->arena, s->host, s->work->facts, s->work->plan);
unlock:
    file_close(payload.lock);
    if (error == NULL && call->answer != NULL) {
        log_info(s->host->log, "joined the cluster", F_STR("name", call->name),
                 F_STR("role", call->token->role));
    }
    return error;
}

/* Replaces the error of systemctl by the one that a process has recorded, if any. If there is none
 * and systemctl has used its whole timeout, the unit is merely not ready yet, so the failure is not
 * certain. */
static const char *explain_start(struct session *s, const char *error, uint64_t began_ms)
{
    const char *logged = health_last_error(s->arena, s->host);
    s->failure.is_certain =
        logged != NULL || loop_now_ms(s->host->loop) < began_ms + SERVICE_WAIT_MS;
    return error != NULL ? str_or(logged, error) : NULL;
}

static const char *start_unit(struct session *s, bool restarts, uint64_t began_ms)
{
    const char *error = runtime_follow_cluster(s->arena, s->host);
    return error != NULL ? error
                         : explain_start(s,
                                         restarts ? service_restart(s->arena, s->host)
                                                  : service_start(s->arena, s->host),
                                         began_ms);
}

static const char *verify(struct session *s)
{
    struct host_identity identity;
    const char *error = host_identity_load(s->arena, s->host, &identity);
    return error != NULL ? error
                         : health_await(s->arena, s->host, &identity, &s->failure.is_certain);
}

static const char *supervise(struct session *s)
{
    health_note_errors(s->arena, s->host, "up");
    const struct supervisor_end end = supervisor_run(s->host, s->work->supervisor);
    s->work->status = end.status;
    return end.failed ? str_or(health_last_error(s->arena, s->host), "the server has not started")
                      : NULL;
}

static const char *withdraw(struct session *s)
{
    struct arena *a = s->arena;
    const struct join_call *call = &s->work->join;
    struct kube_client client = {0};
    const char *error = credentials_keep(a, s->host, call->request, call->answer);
    error = error != NULL ? error : cluster_connect_node(a, s->host, &client);
    if (error == NULL) {
        error = cluster_call(&client, s->host->task, a, call->token->urls, "DELETE",
                             str_printf(a, ROUTE_HOSTS "%s", call->name), call->request)
                    .error;
    }
    kube_client_deinit(&client);
    s->holds_name = error != NULL;
    return error;
}

static const char *leave(struct session *s)
{
    const char *error = host_remove(s->arena, s->host, s->work->join.name, true);
    s->holds_name = error != NULL;
    return error;
}

static const char *drop_new(struct session *s, const char *name, const char *const *earlier)
{
    return str_in(basename(name), earlier) ? NULL : datadir_remove(s->arena, s->host, name);
}

/* Removes the files that this run of `up` has created. The store goes first, so that an interrupted
 * rollback leaves nothing that could serve. The host's key stays if the cluster may still have the
 * name registered for it, because only that key can join under the name again. */
static const char *drop_new_files(struct session *s)
{
    struct arena *a = s->arena;
    const char *error = NULL;
    STRINGS_EACH (name, file_list(a, datadir_path(a, s->host, "store"), &error)) {
        error = str_or(error, drop_new(s, path_join(a, "store", *name), s->earlier_store));
    }
    if (error != NULL) {
        return error;
    }
    /* A worker that failed to become a server had node/ before, and keeps all of it anyway. */
    bool keeps_key = s->holds_name && !host_has_joined(s->work->facts->state);
    const char *const *first = STRINGS("store", DATADIR_HOST, DATADIR_BACKUPS);
    STRINGS_EACH (name, string_list_concat(a, first, datadir_own_files)) {
        if (keeps_key && str_eq(*name, "node")) {
            continue;
        }
        error = drop_new(s, *name, s->earlier_files);
        if (error != NULL) {
            return error;
        }
    }
    STRINGS_EACH (name, keeps_key ? file_list(a, datadir_path(a, s->host, "node"), &error) : NULL) {
        if (error != NULL) {
            return error;
        }
        error = drop_new(s, path_join(a, "node", *name), STRINGS("host.key"));
    }
    return error;
}

static const char *restore_flags(struct session *s)
{
    const char *error = s->earlier_flags.len > 0
                            ? datadir_write(s->arena, s->host, DATADIR_FLAGS, s->earlier_flags)
                            : datadir_remove(s->arena, s->host, DATADIR_FLAGS);
    return error != NULL ? error : datadir_remove(s->arena, s->host, DATADIR_PENDING);
}

static const char *do_step(struct session *s, const struct up_steps *steps, enum up_step step)
{
    struct arena *a = s->arena;
    const struct host *host = s->host;
    const struct host_state *state = s->work->facts->state;
    uint64_t began_ms = loop_now_ms(host->loop);
    switch (step) {
    case UP_ASK:
        return ask(s);
    case UP_INSTALL:
        return install_apply(a, host, &s->work->facts->install);
    case UP_RUNTIME:
        return runtime_prepare(a, host, s->work->facts->by_service);
    case UP_DROP_RUNTIME:
        runtime_conclude(a, host);
        return NULL;
    case UP_RESTORE_PROGRAMS:
        s->has_reverted = true;
        return install_revert(a, host, &s->work->facts->install);
    case UP_NOTE_FLAGS:
        return datadir_write(a, host, DATADIR_PENDING, s->earlier_flags);
    case UP_SAVE_FLAGS:
        return flags_file_save(a, host, s->work->flags);
    case UP_STOP:
    case UP_DISABLE:
        return service_stop(a, host, step == UP_DISABLE);
    case UP_LOCK:
        return s->lock >= 0 ? NULL : service_lock(a, host, &s->lock);
    case UP_ENROL:
        return enrol(s, &steps->host_plan);
    case UP_UNLOCK:
        file_close(s->lock);
        s->lock = -1;
        return NULL;
    case UP_START_UNIT:
    case UP_RESTART_UNIT:
        return start_unit(s, step == UP_RESTART_UNIT, began_ms);
    case UP_VERIFY:
        return verify(s);
    case UP_SUPERVISE:
        return supervise(s);
    case UP_WITHDRAW:
        return withdraw(s);
    case UP_LEAVE:
        return leave(s);
    case UP_CLEAN_NODE:
        return child_clean_node(a, host, CLEANUP_MS);
    case UP_DROP_NEW_FILES:
        return drop_new_files(s);
    case UP_RESTORE_IDENTITY:
        return host_has_joined(state) ? host_identity_save(a, host, &state->identity)
                                      : datadir_remove(a, host, DATADIR_HOST);
    case UP_RESTORE_FLAGS:
        return restore_flags(s);
    }
    return NULL;
}

static const char *do_steps(struct session *s, const struct up_steps *steps)
{
    const char *error = steps->refusal;
    for (size_t i = 0; error == NULL && i < steps->n_steps; i++) {
        s->failure.begun |= 1u << steps->steps[i];
        s->failure.is_certain = true;
        error = do_step(s, steps, steps->steps[i]);
    }
    return error;
}

/* Rolls back after a failure, if the plan allows it. Returns sentences for the operator on the
 * state that the host is left in. */
static const char *undo(struct session *s)
{
    struct arena *a = s->arena;
    const struct up_facts *facts = s->work->facts;
    if (s->keeps_changes) {
        return "The service runs, with the flags as given. " REPEAT;
    }
    s->failure.has_store = datadir_has_store(a, s->host);
    const struct up_failure failure = s->failure;
    const struct up_steps steps = up_plan_undo(facts, s->work->plan, failure);
    const char *remarks = "";
    if (steps.n_steps == 0) {
        bool keeps_trying = !failure.is_certain || (failure.begun & (1u << UP_VERIFY)) != 0;
        return facts->by_service && keeps_trying
                   ? "The service keeps trying, with the flags as given. " REPEAT
                   : "";
    }
    for (size_t i = 0; i < steps.n_steps; i++) {
        const char *error = do_step(s, &steps, steps.steps[i]);
        if (error != NULL && !up_undo_goes_on(steps.steps[i], failure)) {
            return str_printf(a, "Putting the earlier state back has failed too: %s. " REPEAT,
                              error);
        }
        if (error != NULL && steps.steps[i] == UP_CLEAN_NODE) {
            remarks = str_printf(a, "%s " NOT_CLEANED, remarks);
        } else if (error != NULL) {
            remarks = str_printf(a, " The cluster still has the name %s for it: %s.",
                                 s->work->join.name, error);
        }
    }
    const struct cluster_record *now = datadir_record(a, s->host);
    const struct cluster_record *before = now != NULL ? facts->state->record : NULL;
    if (before != NULL && history_compare(before, now) != 0) {
        return "This host has its earlier flags, but has followed a restore. If it had a store, "
               "that is in store/member.*.";
    }
    if (before != NULL && (!record_same_settings(before, now) ||
                           !str_eq(before->backup_retention, now->backup_retention))) {
        remarks = " The cluster has taken its new settings, and keeps them.";
    }
    return str_printf(a, "This host is as it was before.%s", remarks);
}

/* Runs the smoke test after the steps. If they have failed with `error`, it only adds possible
 * causes to that. `undoes` is the result of up_smoke_test_undoes. A host whose pods did not work
 * before keeps its changes after a failed test, since they may be part of the fix. */
static const char *run_smoke_test(struct session *s, const char *error, uint64_t began_ms,
                                  bool undoes)
{
    struct up_work *work = s->work;
    if (error != NULL) {
        bool has_started = (s->failure.begun & (1u << UP_START_UNIT | 1u << UP_RESTART_UNIT)) != 0;
        return has_started || (s->failure.begun & (1u << UP_VERIFY)) != 0
                   ? up_smoke_test_explain(s->arena, s->host, error, work->findings)
                   : error;
    }
    if (!work->facts->by_service || !work->facts->runs_node) {
        return NULL;
    }
    error = up_smoke_test_bind(s->arena, s->host, work->facts, work->plan);
    if (error == NULL) {
        error = up_smoke_test_await(s->arena, s->host, began_ms, &work->findings);
    }
    s->failure.is_certain = true;
    s->keeps_changes = !undoes;
    return error;
}

const char *up_apply(struct arena *a, struct host *host, struct up_work *work)
{
    const struct up_facts *facts = work->facts;
    const char *error = NULL;
    struct session s = {
        .arena = a,
        .host = host,
        .work = work,
        .failure.is_certain = true,
        .lock = -1,
        .earlier_flags =
            datadir_read(a, host, facts->is_pending ? DATADIR_PENDING : DATADIR_FLAGS, &error),
        .earlier_files = file_list(a, datadir_path(a, host, ""), &error),
        .earlier_store = file_list(a, datadir_path(a, host, "store"), &error),
    };
    if (error != NULL) {
        /* Without the full lists, a rollback would take existing files for new ones, and remove
         * them. */
        return error;
    }
    bool undoes = up_smoke_test_undoes(a, host, facts, work->plan);
    /* Taken after up_smoke_test_undoes, so that the round which it ran is too old to count as the
     * smoke test. */
    uint64_t began_ms = loop_now_ms(host->loop);
    error = do_steps(&s, &work->plan->steps);
    const char *join_error = NULL; /* kept because it may be the cause of a later failure */
    if ((s.failure.begun & (1u << UP_ASK)) != 0) {
        const struct up_steps rest = up_plan_joined(a, facts, work->plan, work->join.record, error);
        if (error != NULL && rest.refusal == NULL) {
            join_error = error;
            log_warn(host->log, "going on without the token, since this host has joined before",
                     F_STR("error", error));
        }
        error = do_steps(&s, &rest);
    }
    error = run_smoke_test(&s, error, began_ms, undoes);
    if (error != NULL && *host->stopping && facts->by_service) {
        return "interrupted, so the outcome is unknown. " REPEAT;
    }
    if (error != NULL && join_error != NULL) {
        error = str_printf(a, "%s\nBefore that, the join had failed: %s", error, join_error);
    }
    if (error == NULL && facts->by_service) {
        runtime_conclude(a, host);
    }
    const char *outcome = error != NULL ? undo(&s) : "";
    if ((s.failure.begun & (1u << UP_INSTALL)) != 0 && !s.has_reverted) {
        install_settle(a, &facts->install);
    }
    return outcome[0] != '\0' ? str_printf(a, "%s\n%s", error, outcome) : error;
}
