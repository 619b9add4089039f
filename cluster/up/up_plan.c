/* up_plan.c - see up_plan.h. */
#include "cluster/up/up_plan.h"

#include "base/string_list.h"
#include "cluster/up/kept_flags.h"

static void add(struct up_steps *out, enum up_step step, bool if_so)
{
    ASSERT(out->n_steps < UP_STEPS_MAX);
    if (if_so) {
        out->steps[out->n_steps++] = step;
    }
}

static bool has_cluster(const struct host_state *state)
{
    return state->has_store || state->record != NULL;
}

static bool is_promotion(const struct up_facts *facts, const struct up_plan *plan)
{
    return host_has_joined(facts->state) && plan->is_server && !host_is_server(facts->state);
}

static const char *const *diff_of(struct arena *a, const char *const *before,
                                  const char *const *after, enum flag_scope scope)
{
    return kept_flags_diff(a, kept_flags_of(a, before, scope), kept_flags_of(a, after, scope));
}

static const char *check_role(struct arena *a, const struct up_facts *facts)
{
    if (is_set(facts->bucket.setting.url)) {
        return "a worker has nothing to back up: give --backup-url on a server";
    }
    const char *word = kept_flags_of(a, facts->wanted, SCOPE_CLUSTER)[0];
    if (word != NULL) {
        return str_printf(a, "--%s changes the whole cluster: give it on a server",
                          kept_flag_name(a, word));
    }
    return facts->runs_node ? NULL : "a worker has to run pods";
}

static const char *check_ranges(struct arena *a, const struct up_facts *facts,
                                const struct cluster_record *before,
                                const struct cluster_record *after)
{
    return str_or(
        ranges_check_change(a, before, after, facts->runs_node ? facts->own_networks : NULL),
        ranges_check_change(a, before, after, facts->cluster_networks));
}

static const char *plan_founding(struct arena *a, const struct up_facts *facts,
                                 struct up_plan *plan)
{
    struct requested_settings requested = facts->requested;
    plan->avoided = ranges_choose(a, &requested, facts->own_networks);
    plan->flags = kept_flags_merge(
        a, plan->flags,
        STRINGS(str_printf(a, "--service-cluster-ip-range=%s", requested.service_ranges),
                str_printf(a, "--cluster-cidr=%s", requested.pod_ranges)));
    plan->changes = kept_flags_diff(a, facts->kept, plan->flags);
    if (plan->course == UP_START && plan->changes[0] == NULL) {
        return NULL;
    }
    struct cluster_record *record = requested_seed(a, &requested, (struct record_seed){.id = ""});
    const char *refusal = requested_apply(a, &requested, record);
    return refusal != NULL ? refusal : check_ranges(a, facts, NULL, record);
}

static void describe_record(struct arena *a, const struct cluster_record *before,
                            const struct cluster_record *after, struct up_plan *plan)
{
    const char *const rows[][3] = {
        {"range of Services", before->service_ranges, after->service_ranges},
        {"range of pods", before->pod_ranges, after->pod_ranges},
        {"endpoint", before->endpoint, after->endpoint},
        {"domain", before->domain, after->domain},
        {"names", before->names, after->names},
        {"bucket", str_or(bucket_setting_of(before).url, ""),
         str_or(bucket_setting_of(after).url, "")},
        {"recipients", str_or(bucket_setting_of(before).recipients, ""),
         str_or(bucket_setting_of(after).recipients, "")},
        {"retention of backups", before->backup_retention, after->backup_retention},
        {"built-ins", str_join(a, record_built_ins(a, before), ","),
         str_join(a, record_built_ins(a, after), ",")},
    };
    bool is_told = shape_equal(a, record_shape, before, after);
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (!str_eq(rows[i][1], rows[i][2])) {
            const char *line = str_printf(a, "change the cluster's %s from \"%s\" to \"%s\"",
                                          rows[i][0], rows[i][1], rows[i][2]);
            plan->changes = string_list_with(a, plan->changes, line);
            is_told = true;
        }
    }
    if (!is_told) {
        plan->changes = string_list_with(a, plan->changes, "change the cluster's settings");
    }
}

/* Fills plan->changes for a host that does not found a cluster, and returns a refusal or NULL. A
 * flag of SCOPE_CLUSTER counts as a change only if applying it changes the cluster record. */
static const char *plan_changes(struct arena *a, const struct up_facts *facts, struct up_plan *plan)
{
    const struct cluster_record *before = facts->state->record;
    bool asks_cluster = diff_of(a, facts->kept, facts->wanted, SCOPE_CLUSTER)[0] != NULL;
    plan->changes = before != NULL ? diff_of(a, facts->kept, facts->wanted, SCOPE_HOST)
                                   : kept_flags_diff(a, facts->kept, facts->wanted);
    if (!plan->is_server) {
        bool is_new = plan->course != UP_START || asks_cluster || plan->changes[0] != NULL;
        return is_new ? check_role(a, facts) : NULL;
    }
    if (before == NULL) {
        return NULL;
    }
    struct cluster_record after = *before;
    bucket_setting_apply(&after, &facts->bucket, facts->request.name);
    const char *refusal = asks_cluster ? requested_apply(a, &facts->requested, &after) : NULL;
    refusal = refusal != NULL ? refusal : check_ranges(a, facts, before, &after);
    if (refusal == NULL && facts->runs_node && str_in("--node=false", facts->kept)) {
        refusal = ranges_check_host(a, &after, facts->own_networks);
    }
    describe_record(a, before, &after, plan);
    return refusal;
}

/* Adds the steps for a host that has already joined. With systemd, new flags are saved while the
 * host still runs, and one restart of the unit follows. systemd finishes that restart even if `up`
 * is killed, whereas "stop, save, start" could leave the host stopped. */
static void add_start(const struct up_facts *facts, bool changes, struct up_steps *out)
{
    if (!facts->by_service) {
        add(out, UP_LOCK, true);
        add(out, UP_SAVE_FLAGS, changes);
        add(out, UP_SUPERVISE, true);
        return;
    }
    bool restarts = changes || facts->is_pending || facts->install.effect >= INSTALL_FIRST ||
                    (facts->is_healthy && !facts->is_active);
    add(out, UP_NOTE_FLAGS, changes && !facts->is_pending);
    add(out, UP_SAVE_FLAGS, changes);
    add(out, UP_RESTART_UNIT, restarts && facts->is_active);
    add(out, UP_STOP, restarts && !facts->is_active);
    add(out, UP_START_UNIT, !facts->is_active || !facts->is_enabled || !facts->runs);
    add(out, UP_VERIFY, restarts || !facts->is_healthy || facts->runtime_change != NULL);
}

static void add_enrol(const struct up_facts *facts, struct up_steps *out)
{
    add(out, UP_STOP, facts->by_service);
    add(out, UP_LOCK, true);
    add(out, UP_ENROL, true);
    add(out, UP_UNLOCK, facts->by_service);
    add(out, facts->by_service ? UP_START_UNIT : UP_SUPERVISE, true);
    add(out, UP_VERIFY, facts->by_service);
}

struct up_plan up_plan(struct arena *a, const struct up_facts *facts)
{
    const struct host_state *state = facts->state;
    const char *role = facts->request.token_role;
    struct up_plan plan = {
        .steps.host_plan = first_up_plan(a, state, &facts->request),
        .course = first_up_course(state, &facts->request),
        .is_server = role != NULL ? str_eq(role, "server")
                                  : !host_has_joined(state) || host_is_server(state),
        .flags = facts->wanted,
    };
    if (plan.course == UP_JOIN && facts->is_healthy && facts->token_is_spent &&
        !is_promotion(facts, &plan)) {
        plan.course = UP_START;
    }
    bool founds = role == NULL && plan.is_server && !has_cluster(state);
    plan.steps.refusal = plan.steps.host_plan.refusal != NULL ? plan.steps.host_plan.refusal
                         : founds                             ? plan_founding(a, facts, &plan)
                                                              : plan_changes(a, facts, &plan);
    plan.steps.refusal = str_or(facts->install.refusal, plan.steps.refusal);
    if (plan.steps.refusal != NULL) {
        return plan;
    }
    bool changes = plan.changes[0] != NULL;
    bool is_first = !host_has_joined(state);
    plan.checks_server = plan.is_server && (is_first || changes || is_promotion(facts, &plan));
    const char *lines = str_join(a, plan.changes, "\n");
    bool changes_node = strstr(lines, " --node=") != NULL || strstr(lines, " --node-flag=") != NULL;
    plan.checks_node = facts->runs_node && (is_first || changes_node);
    plan.gives_up_node = !facts->runs_node && host_may_have_pods(state);
    add(&plan.steps, UP_INSTALL, facts->install.effect != INSTALL_NOTHING);
    add(&plan.steps, UP_RUNTIME, facts->runtime_change != NULL);
    switch (plan.course) {
    case UP_START:
        add_start(facts, changes, &plan.steps);
        break;
    case UP_FOUND:
    case UP_ADOPT:
        add_enrol(facts, &plan.steps);
        break;
    case UP_JOIN:
        add(&plan.steps, UP_LOCK, !facts->by_service);
        add(&plan.steps, UP_ASK, true);
        break;
    }
    return plan;
}

struct up_steps up_plan_joined(struct arena *a, const struct up_facts *facts,
                               const struct up_plan *plan, const struct cluster_record *record,
                               const char *error)
{
    struct up_steps out = {0};
    if (record == NULL) {
        if (host_has_joined(facts->state) && !is_promotion(facts, plan)) {
            add_start(facts, plan->changes[0] != NULL, &out);
        } else {
            out.refusal = error;
        }
        return out;
    }
    struct cluster_record changed = *record;
    out.host_plan = first_up_joined(a, facts->state, &facts->request, record);
    out.refusal = out.host_plan.refusal;
    if (out.refusal == NULL && plan->is_server) {
        out.refusal = requested_apply(a, &facts->requested, &changed);
    }
    if (out.refusal == NULL && facts->runs_node && !host_has_joined(facts->state) &&
        !facts->state->has_store) {
        out.refusal = ranges_check_host(a, &changed, facts->own_networks);
    }
    if (out.refusal == NULL) {
        add_enrol(facts, &out);
    }
    return out;
}

static bool has_begun(struct up_failure failure, enum up_step step)
{
    return (failure.begun & (1u << step)) != 0;
}

/* Rolls back a host's first `up`. A new server leaves the cluster before it is stopped, because the
 * other servers may need its vote to commit its removal. */
static void undo_first(const struct up_facts *facts, struct up_failure failure,
                       struct up_steps *out)
{
    bool is_enrolled = has_begun(failure, UP_ENROL);
    bool has_run = has_begun(failure, UP_START_UNIT) || has_begun(failure, UP_SUPERVISE);
    add(out, has_run ? UP_LEAVE : UP_WITHDRAW, failure.has_name);
    add(out, UP_DISABLE, has_begun(failure, UP_START_UNIT));
    add(out, UP_CLEAN_NODE, has_run && facts->runs_node);
    add(out, UP_DROP_NEW_FILES, has_run || is_enrolled || has_begun(failure, UP_ASK));
    add(out, UP_RESTORE_FLAGS, is_enrolled || has_begun(failure, UP_SAVE_FLAGS));
    add(out, UP_DROP_RUNTIME,
        has_begun(failure, UP_RUNTIME) ||
            (has_run && host_has_joined(facts->state) && facts->runs_node));
    add(out, UP_RESTORE_PROGRAMS, has_begun(failure, UP_INSTALL));
}

static void undo_change(const struct up_facts *facts, const struct up_plan *plan,
                        struct up_failure failure, struct up_steps *out)
{
    bool changes_role = has_begun(failure, UP_ENROL) &&
                        (!host_has_joined(facts->state) || is_promotion(facts, plan));
    bool lacked_store = !facts->state->has_store;
    if (changes_role && lacked_store && failure.has_store) {
        return; /* The host has become a member of the store, and `up` cannot undo that. */
    }
    bool keeps_running =
        (facts->runs || facts->is_pending) && facts->install.effect != INSTALL_FIRST;
    if (facts->by_service && (changes_role || !keeps_running)) {
        add(out, facts->is_enabled ? UP_STOP : UP_DISABLE, true);
    }
    add(out, UP_RESTORE_IDENTITY, changes_role);
    add(out, UP_DROP_NEW_FILES, changes_role && lacked_store);
    add(out, UP_RESTORE_FLAGS, true);
    add(out, UP_DROP_RUNTIME, has_begun(failure, UP_RUNTIME));
    add(out, UP_RESTORE_PROGRAMS, has_begun(failure, UP_INSTALL));
    bool was_disturbed = has_begun(failure, UP_STOP) || has_begun(failure, UP_RESTART_UNIT) ||
                         has_begun(failure, UP_START_UNIT);
    add(out, UP_RESTART_UNIT, facts->by_service && keeps_running && was_disturbed);
}

struct up_steps up_plan_undo(const struct up_facts *facts, const struct up_plan *plan,
                             struct up_failure failure)
{
    struct up_steps out = {0};
    const struct host_state *state = facts->state;
    bool has_started = has_begun(failure, UP_RESTART_UNIT) || has_begun(failure, UP_START_UNIT) ||
                       has_begun(failure, UP_SUPERVISE);
    bool has_changed = has_begun(failure, UP_ENROL) || has_begun(failure, UP_SAVE_FLAGS) ||
                       has_begun(failure, UP_INSTALL) || (facts->is_pending && has_started);
    if (!failure.is_certain && plan->course == UP_JOIN && plan->is_server && !state->has_store) {
        /* A joining server has only timed out. It may still be receiving a large store, so let it
         * go on. */
        return out;
    }
    if (plan->gives_up_node && has_begun(failure, UP_VERIFY)) {
        /* The host was giving up its node, and the service has started with the new flags. Keep
         * them: a node that cannot even clean up its pods would not work if it were brought
         * back. */
        return out;
    }
    bool still_founds = plan->course == UP_START && plan->is_server &&
                        /* Whether this run continues a first `up` that was killed before it had
                         * founded the cluster. */
                        (facts->by_service || has_changed);
    if (!has_cluster(state) && (!host_has_joined(state) || still_founds)) {
        undo_first(facts, failure, &out);
    } else if (has_changed && (failure.is_certain || facts->is_healthy)) {
        undo_change(facts, plan, failure, &out);
    } else {
        add(&out, UP_START_UNIT, has_begun(failure, UP_STOP) && facts->runs && !has_started);
    }
    return out;
}

/* If a server with a store fails to leave, the rollback stops before it removes that store. The
 * cluster still has the server as a member, and may need it for a quorum. */
bool up_undo_goes_on(enum up_step step, struct up_failure failure)
{
    return step == UP_WITHDRAW || step == UP_CLEAN_NODE || (step == UP_LEAVE && !failure.has_store);
}

const char *up_step_text(enum up_step step)
{
    static const char *const texts[UP_RESTORE_FLAGS + 1] = {
        [UP_ASK] = "join the cluster, and start the host",
        [UP_STOP] = "stop the service, if it runs",
        [UP_START_UNIT] = "enable and start the service",
        [UP_RESTART_UNIT] = "restart the service; pods keep running",
        [UP_SUPERVISE] = "run the host here, until it is stopped",
    };
    return texts[step];
}
