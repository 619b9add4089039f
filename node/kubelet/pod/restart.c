/* restart.c - whether a container runs again, and when. */
#include "base/back_off.h"
#include "base/log.h"
#include "node/kubelet/pod/step.h"

#define BACK_OFF_FORGET_US (600 * TIMESTAMP_SECOND) /* a run this long ends the back-off */
#define PULL_BACK_OFF_MAX_MS 300000u
#define CAUSE_SHOWN_MS 3000u /* the status shows a crash or a failed pull, then the back-off */

static bool rule_matches(const struct val *rule, int64_t exit_code)
{
    bool listed = false;
    VAL_EACH (value, val_at(rule, "exitCodes.values")) {
        listed |= val_int(value, "") == exit_code;
    }
    return listed == val_str_is(rule, "exitCodes.operator", "In");
}

const char *step_restart_rule(const struct slot *c)
{
    if (c->ended == NULL || val_str_is(c->ended, "reason", RESTARTING_ALL)) {
        return "";
    }
    VAL_EACH (rule, val_get(c->spec, "restartPolicyRules")) {
        if (rule_matches(rule, val_int(c->ended, "exitCode"))) {
            return val_str(rule, "action");
        }
    }
    return "";
}

const char *step_restart_policy(const struct step *s, const struct slot *c)
{
    if (c->role == ROLE_EPHEMERAL) {
        return "Never";
    }
    return val_str(val_has(c->spec, "restartPolicy") ? c->spec : val_get(s->pod, "spec"),
                   "restartPolicy");
}

bool step_has_failed(const struct step *s, const struct slot *c)
{
    /* A script may go on after the kernel has killed one of its commands. */
    return val_int(c->ended, "exitCode") != 0 ||
           (c->role == ROLE_INIT && val_str_is(c->ended, "reason", "OOMKilled") &&
            str_eq(step_restart_policy(s, c), "Always"));
}

bool step_policy_restarts(const struct step *s, const struct slot *c)
{
    const char *policy = step_restart_policy(s, c);
    bool failed = step_has_failed(s, c);
    if (c->role == ROLE_INIT && !failed) {
        return false;
    }
    return step_restart_rule(c)[0] != '\0' || str_eq(policy, "Always") ||
           (failed && str_eq(policy, "OnFailure"));
}

bool step_will_restart(const struct step *s, const struct slot *c)
{
    return step_policy_restarts(s, c) || c->memory->run.must_restart ||
           val_str_is(c->ended, "reason", RESTARTING_ALL);
}

bool step_can_restart_all(const struct step *s)
{
    EACH_SLOT (c, s) {
        if (val_find(val_get(c->spec, "restartPolicyRules"), "action", "RestartAllContainers")) {
            return true;
        }
    }
    return false;
}

bool step_is_finished(const struct step *s)
{
    if (s->memory->restarting_all) {
        return false;
    }
    bool all_over = true;
    EACH_SLOT (c, s) {
        bool over = c->ended != NULL && !step_will_restart(s, c);
        /* A new sandbox would have to repeat a container that may run only once. */
        bool stranded = !s->sandbox_usable && str_eq(step_restart_policy(s, c), "Never") &&
                        val_str_is(s->pod, "spec.restartPolicy", "Never");
        if (c->role == ROLE_INIT && over && (val_int(c->ended, "exitCode") != 0 || stranded)) {
            return true;
        }
        all_over &= over || c->role != ROLE_MAIN;
    }
    return all_over;
}

static void forget_failure(struct container_memory *c)
{
    step_keep_verdict(&c->failure, (struct pod_verdict){0});
    c->start_retry = (struct retry){0};
}

static void note_end(const struct step *s, const struct slot *c)
{
    struct container_memory *memory = c->memory;
    int64_t started_us = c->latest != NULL ? c->latest->started_us : 0;
    int64_t ended_us = c->latest != NULL ? c->latest->finished_us : s->host->wall_us;
    bool lasted = started_us > 0 && ended_us - started_us > BACK_OFF_FORGET_US;
    uint64_t next_ms =
        back_off_next(memory->back_off_ms, BACK_OFF_FIRST_MS, s->host->back_off_max_ms);
    memory->back_off_ms = memory->has_crashed && !lasted ? next_ms : 0;
    memory->has_crashed = true;
    memory->run.ended_ms = s->host->now_ms;
    memory->run.restart_at_ms = step_time_after(s, ended_us, memory->back_off_ms);
}

static bool crash_back_off_is_over(struct step *s, struct slot *c)
{
    struct run_memory *run = &c->memory->run;
    if (run->ended_ms == 0) {
        note_end(s, c);
    }
    bool over = step_is_due(s, run->restart_at_ms);
    if (!over && !run->back_off_told) {
        run->back_off_told = true;
        step_event(s, c, "Warning", "BackOff", "Back-off restarting failed container %s in pod %s",
                   c->name, pod_title(s->a, s->pod));
    }
    if (run->back_off_told && step_is_due(s, run->ended_ms + CAUSE_SHOWN_MS) &&
        (!over || c->waiting.reason == NULL)) {
        char pause[32];
        go_duration_format((int64_t)c->memory->back_off_ms * 1000000, pause, sizeof(pause));
        c->waiting.reason = "CrashLoopBackOff";
        c->waiting.message = str_printf(s->a, "back-off %s restarting failed container=%s pod=%s",
                                        pause, c->name, pod_title(s->a, s->pod));
    }
    return over;
}

static void show_pull_back_off(struct step *s, const struct slot *c)
{
    struct container_memory *memory = c->memory;
    uint64_t failed_ms = memory->start_retry.at_ms - memory->start_retry.pause_ms;
    if (!step_start_failed_with(memory, POD_PULL_ERROR) ||
        !step_is_due(s, failed_ms + CAUSE_SHOWN_MS)) {
        return;
    }
    const char *text = str_printf(s->a, "Back-off pulling image \"%s\"", val_str(c->spec, "image"));
    step_event(s, c, "Normal", "BackOff", "%s", text);
    step_event(s, c, "Warning", "Failed", "Error: ImagePullBackOff");
    text = str_printf(s->a, "%s: " POD_PULL_ERROR ": %s", text, memory->failure.message);
    step_keep_verdict(&memory->failure, (struct pod_verdict){"ImagePullBackOff", text});
}

bool step_may_start(struct step *s, struct slot *c)
{
    struct container_memory *memory = c->memory;
    struct container_size size = step_size_of(s, c->spec);
    uint64_t definition =
        step_key(val_str(c->spec, "image")) ^ val_hash(size.own) ^ 3 * val_hash(size.inherited);
    if (memory->definition != definition && s->memory->starting != (size_t)(c - s->slots) + 1) {
        memory->definition = definition;
        memory->has_crashed = false;
        memory->run.restart_at_ms = 0;
        forget_failure(memory);
    }
    show_pull_back_off(s, c);
    c->waiting = (struct pod_verdict){memory->failure.reason, memory->failure.message};
    bool crashed = c->ended != NULL && step_will_restart(s, c);
    return (!crashed || crash_back_off_is_over(s, c)) && step_is_due(s, memory->start_retry.at_ms);
}

void step_start_done(struct container_memory *c, uint64_t now_ms, struct pod_outcome outcome)
{
    if (outcome.error == NULL) {
        forget_failure(c);
        return;
    }
    bool pull = !outcome.undecided && str_eq(outcome.reason, POD_PULL_ERROR);
    step_retry_later(&c->start_retry, now_ms, pull ? BACK_OFF_FIRST_MS : RETRY_FIRST_MS,
                     pull ? PULL_BACK_OFF_MAX_MS : RETRY_MAX_MS);
    step_keep_verdict(&c->failure, (struct pod_verdict){outcome.undecided ? NULL : outcome.reason,
                                                        outcome.error});
}

void pod_machine_retry_starts(struct pod_machine *m)
{
    m->memory->retries[POD_RUN_SANDBOX].at_ms = 0;
    for (size_t i = 0; i < m->memory->n_containers; i++) {
        m->memory->containers[i].start_retry = (struct retry){0};
    }
}
