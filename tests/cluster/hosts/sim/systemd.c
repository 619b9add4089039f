/* systemd.c - the unit tools/systemd/pintle-kube-host.service, and systemctl. */
#include <sys/wait.h>

#include "api/task/child.h"
#include "cluster/host/act/service.h"
#include "cluster/host/action.h"
#include "node/kubelet/host/systemd.h"
#include "tests/cluster/hosts/sim/sim.h"
#include "tools/pintle/sd_notify.h"

#define RESTART_MS 2000u
#define LOOK_MS 100u

void unit_tick(struct sim_host *h)
{
    struct unit *u = &h->unit;
    if (u->main != NULL && u->main->has_ended) {
        u->is_wanted &= u->main->status != W_EXITCODE(HOST_EXIT_REMOVED, 0);
        u->restart_ms = u->is_stopping ? 0 : sim.now_ms + RESTART_MS;
        u->main = NULL;
        u->is_ready = u->is_stopping = false;
    }
    if (u->main == NULL && u->is_wanted && sim.now_ms >= u->restart_ms) {
        u->main = process_start(h, STRINGS("pintle-kube", "up", "--foreground"));
        u->main->parent = NULL;
    }
}

/* systemd completes a restart even if its caller is killed. */
static void stop(struct sim_host *h, bool restarts)
{
    struct unit *u = &h->unit;
    u->is_wanted = restarts;
    if (u->main != NULL && !u->is_stopping) {
        u->is_stopping = true;
        process_terminate(u->main);
    }
    while (u->is_stopping) {
        sim_sleep(LOOK_MS);
    }
}

static bool start(struct sim_host *h)
{
    struct unit *u = &h->unit;
    while (u->is_stopping) {
        sim_sleep(LOOK_MS);
    }
    unit_tick(h);
    u->is_wanted = true;
    u->restart_ms = 0;
    unit_tick(h);
    const struct process *p = u->main;
    for (uint64_t end_ms = sim.now_ms + SERVICE_WAIT_MS;
         !u->is_ready && !p->has_ended && sim.now_ms < end_ms;) {
        sim_sleep(LOOK_MS);
    }
    return u->is_ready;
}

bool unit_control(struct sim_host *h, const char *const *words)
{
    const char *verb = words[1];
    if (str_in(verb, STRINGS("cat", "reset-failed"))) {
        return true;
    }
    if (str_starts(verb, "is-")) {
        return str_eq(verb, "is-active") ? h->unit.is_ready : h->unit.is_enabled;
    }
    sim_effect();
    sim_trace(h, "systemctl %s", verb);
    if (str_in(verb, STRINGS("enable", "disable"))) {
        h->unit.is_enabled = str_eq(verb, "enable");
    }
    if (!str_eq(verb, "enable")) {
        sim.process->has_stopped_unit = true;
        stop(h, str_eq(verb, "restart"));
    }
    return str_in(verb, STRINGS("stop", "disable")) || start(h);
}

SIMULATE(task_run_program, enum err, struct task *task, const char *const *words,
         struct slice input, uint64_t timeout_ms, struct err_ctx *ec)
{
    ASSERT(str_eq(words[0], "systemctl"));
    return str_in(SERVICE_UNIT, words) && unit_control(sim.process->host, words)
               ? OK
               : err_set(ec, ERR_INVALID, "systemctl failed");
}

SIMULATE(sd_notify_ready, void, struct logger *log)
{
    sim.process->host->unit.is_ready = true;
}

SIMULATE(systemd_is_stopping, bool, struct task *task)
{
    return false;
}
