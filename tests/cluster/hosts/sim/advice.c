/* advice.c - an operator who runs `status` on each host in turn, and types what it says.
 *
 * The operator knows only what anyone could see: which host has which name and address, which of
 * them were destroyed or given to another cluster, and where the backups are. */
#include "base/string_list.h"
#include "cluster/status/diagnose.h"
#include "tests/cluster/hosts/sim/sim.h"

#define ROUNDS_MAX 24u
#define SETTLE_MS 6000u
#define HOPS_MAX (2 * HOSTS)
#define PEER_ROUNDS 4u
#define UNDO_SETTINGS "up --unset=authorization-mode,audit-webhook-mode"

static struct diagnosis printed; /* by the last `status`; only its record and faults are valid */
static uint64_t repaired_ms;     /* when the network or a host's power was last repaired */

static unsigned n_rounds, repaired_round;

struct visit {
    struct sim_host *host;
    const struct cluster_record *record;
    const struct fault *fault;
    unsigned hops;
};

static const char *const *kept_list(const char *const *list)
{
    return list != NULL && list[0] != NULL
               ? str_split(sim.arena, str_join(sim.arena, list, "\n"), '\n')
               : NULL;
}

static void keep_fix(struct fix *fix)
{
    *fix = (struct fix){fix->kind, kept_list(fix->hosts), kept_list(fix->names),
                        .text = str_copy(sim.arena, str_or(fix->text, ""))};
}

/* It only watches, so that the operator need not parse sentences. */
SIMULATE(diagnose, struct diagnosis, struct arena *a, const struct cluster_facts *facts)
{
    const struct diagnosis found = REAL(diagnose)(a, facts);
    printed = (struct diagnosis){
        .record = record_copy(sim.arena, found.record),
        .n_faults = found.n_faults,
        .faults = arena_dup(sim.arena, found.faults, found.n_faults * sizeof(struct fault))};
    for (struct fault *f = printed.faults; f < printed.faults + printed.n_faults; f++) {
        sim_trace(sim.process->host, "FAULT %s %s: %s => %s", fault_kind_name(f->kind), f->host,
                  f->text, fault_fix_text(a, f));
        f->host = str_copy(sim.arena, f->host);
        f->text = str_copy(sim.arena, f->text);
        f->steps_for = str_copy(sim.arena, str_or(f->steps_for, ""));
        for (size_t i = 0; i < FIX_STEPS_MAX; i++) {
            keep_fix(&f->steps[i]);
        }
        keep_fix(&f->if_gone);
        keep_fix(&f->instead);
    }
    return found;
}

static bool is_of_cluster(const struct visit *v, const struct sim_host *h)
{
    const struct cluster_record *own = judge_state(h)->record;
    return own != NULL && v->record != NULL && str_eq(own->id, v->record->id);
}

static bool is_of_history(const struct visit *v, const struct sim_host *h)
{
    return is_of_cluster(v, h) && history_compare(judge_state(h)->record, v->record) == 0;
}

/* NULL: that host is gone. Of two with one name, the one in the visited history is meant. */
static struct sim_host *host_named(const struct visit *v, const char *name)
{
    const struct server_entry *entry = record_server(v->record, name);
    const struct host_state *own = judge_state(v->host);
    if (str_eq(name, "this host") ||
        (str_eq(name, own->identity.name) && (own->has_keys || entry == NULL))) {
        return v->host;
    }
    struct sim_host *best = host_at(name);
    int best_rank = 0;
    EACH_HOST (h) {
        const struct host_state *state = judge_state(h);
        int rank = 1 + 2 * (entry != NULL && host_at(entry->url) == h) + is_of_history(v, h);
        if (is_of_cluster(v, h) && str_eq(state->identity.name, name) && !state->is_clone &&
            (entry == NULL || state->has_keys) && rank > best_rank) {
            best = h;
            best_rank = rank;
        }
    }
    return best;
}

static struct sim_host *serving_host(const struct visit *v,
                                     bool (*fits)(const struct visit *v, const struct sim_host *h))
{
    EACH_HOST (h) {
        if (h->api != NULL && raft_has_leader(h) && fits(v, h)) {
            return h;
        }
    }
    return NULL;
}

static struct sim_host *spare_host(void)
{
    EACH_HOST (h) {
        if (h->is_on && host_phase_of(judge_state(h)) == PHASE_EMPTY && !judge_state(h)->has_keys) {
            return h;
        }
    }
    return NULL;
}

static void bring_back(const struct visit *v, struct sim_host *h)
{
    if (!hosts_connect(h, v->host)) {
        sim_trace(h, "is connected to %s again", v->host->label);
        h->side = v->host->side = 0;
        host_power_on(h);
        repaired_ms = sim.now_ms;
        repaired_round = n_rounds;
    }
}

/* --- fixes. Whether a command has succeeded is mostly of no concern: the next round shows it. --- */

static bool visit(struct sim_host *h, const char *const *gone, unsigned hops);

static void join(const struct visit *v, const struct fix *fix, struct sim_host *h, const char *name)
{
    struct sim_host *server =
        fix->names != NULL ? host_named(v, fix->names[0]) : serving_host(v, is_of_cluster);
    const char *more = str_eq(name, "this host")
                           ? ""
                           : str_printf(sim.arena, " --name=%.*s", (int)strcspn(name, " "), name);
    if (server != NULL) {
        h->side = server->side = 0; /* else `up` would say that it cannot get there */
    }
    if (server == NULL ||
        strstr(operator_join(h, server, fix->kind == FIX_JOIN_SERVER, more).output,
               "pintle-kube reset") != NULL) {
        operator_run(h, "reset --force");
    }
}

static void mount_store(struct sim_host *h, bool moves)
{
    if (disk_find(h, UNMOUNTED) != NULL) {
        unit_control(h, STRINGS("systemctl", "stop"));
        if (moves) {
            disk_put(h, UNMOUNTED, disk_find(h, DATA "/store"));
        }
        operator_mount(h, true);
    }
}

/* The first command in backquotes. A refusal may ask for --force. */
static bool type_command(struct sim_host *h, const char *text)
{
    const char *command = strchr(text, '`') + 1;
    const char *const *words = str_split(
        sim.arena, str_of_slice(sim.arena, slice_of(command, strcspn(command, "`"))), ' ');
    const char *last = words[string_list_count(words) - 1];
    if (str_eq(words[0], "systemctl")) {
        return unit_control(h, words);
    }
    if (str_eq(words[0], "kubectl")) {
        return operator_call(h, "DELETE",
                             str_printf(sim.arena, "/api/v1/%s/%s",
                                        str_starts(last, "pv/") ? "persistentvolumes" : "nodes",
                                        basename(last)),
                             "");
    }
    const struct outcome outcome = operator_run(h, "%s", str_join(sim.arena, words + 1, " "));
    return outcome.succeeded ||
           (str_eq(last, "reset") && strstr(outcome.output, "--force") != NULL &&
            operator_run(h, "reset --force").succeeded);
}

static bool restore_file(const struct visit *v, const struct fix *fix, struct sim_host *h)
{
    if (!operator_fetch_backup(h, v->record != NULL ? v->record->id : NULL)) {
        return operator_run(h, "reset --force").succeeded; /* nothing is left of that cluster */
    }
    return operator_run(h, "restore " BACKUP_FILE "%s%s%s",
                        judge_state(h)->unfinished == TASK_RESTORE_COPY ? " --copy" : "",
                        fix->names != NULL ? " --gone " : "", str_join(sim.arena, fix->names, ","))
        .succeeded;
}

/* `status` does not say that an `up` was killed, but the operator has seen it. */
static void repeat_up(struct sim_host *h)
{
    if (disk_find(h, DATA "/" DATADIR_PENDING) != NULL) {
        operator_run(h, "up");
    }
}

/* The operator reads the error, which may name a command. */
static void remove_cause(const struct visit *v, struct sim_host *h)
{
    const char *text = v->fault->text;
    if (strstr(text, "`pintle-kube restore`") != NULL) {
        if (strstr(operator_run(h, "restore").output, "pintle-kube reset") != NULL) {
            operator_run(h, "reset --force");
        }
    } else if (strstr(text, "holds another cluster") != NULL ||
               strstr(text, "although there is data") != NULL) {
        operator_run(h, "reset --force"); /* a volume has come back to a host that was reset */
    } else {
        repeat_up(h);
    }
}

static void apply_on(const struct visit *v, const struct fix *fix, struct sim_host *h,
                     const char *name)
{
    enum fix_kind kind = fix->kind;
    if (!h->is_on || kind == FIX_BRING_BACK || kind == FIX_CONNECT) {
        bring_back(v, h);
    } else if (kind == FIX_STATUS || kind == FIX_STATUS_GONE) {
        if (v->hops < HOPS_MAX && kind == FIX_STATUS_GONE) { /* else its turn comes anyway */
            sim.n_changes++;
            visit(h, fix->names, v->hops + 1);
        }
    } else if (kind == FIX_JOIN_SERVER || kind == FIX_JOIN_WORKER) {
        join(v, fix, h, name);
    } else if (kind == FIX_RESTORE_FILE || kind == FIX_RESTORE_AGAIN) {
        restore_file(v, fix, h);
    } else if (kind == FIX_SET_CLOCK) {
        h->clock_ahead_s = 0;
    } else if (kind == FIX_MOUNT || kind == FIX_MOVE_STORE) {
        mount_store(h, kind == FIX_MOVE_STORE);
    } else if (v->fault->kind == FAULT_VOLUME_MISSING) {
        disk_put(h, str_printf(sim.arena, VOLUMES "/%s", name), inode_create(true));
    } else if (kind == FIX_ACT) {
        remove_cause(v, h);
    } else if (kind != FIX_WAIT) {
        type_command(h, fault_fix_text(sim.arena, &(struct fault){.steps = {*fix}}));
    }
}

/* The hosts are looked up first, because a reset takes their names. */
static void apply(const struct visit *v, const struct fix *steps, size_t n_steps)
{
    static unsigned n_added;
    struct sim_host *hosts[FIX_STEPS_MAX][RECORD_SERVERS_MAX] = {{0}};
    for (size_t i = 0; i < n_steps; i++) {
        STRINGS_EACH (name, steps[i].hosts) {
            hosts[i][name - steps[i].hosts] = host_named(v, *name);
        }
    }
    for (size_t i = 0; i < n_steps && steps[i].kind != FIX_NONE; i++) {
        if (v->fault->kind == FAULT_TWO_VOTERS) {
            join(v, &steps[i], spare_host(), str_printf(sim.arena, "new%u", ++n_added));
        } else if (steps[i].hosts == NULL) {
            apply_on(v, &steps[i], v->host, "this host");
        }
        STRINGS_EACH (name, steps[i].hosts) {
            if (hosts[i][name - steps[i].hosts] != NULL) {
                apply_on(v, &steps[i], hosts[i][name - steps[i].hosts], *name);
            }
        }
    }
}

/* --- choices --- */

static bool has_tried_peers(const struct visit *v)
{
    return n_rounds >= repaired_round + PEER_ROUNDS && serving_host(v, is_of_history) == NULL;
}

/* A host that is within reach is lost too if it stays in another history, or if it has moved and
 * `up --peer` has brought no majority. */
static bool is_gone(const struct visit *v, const char *name)
{
    const struct sim_host *h = host_named(v, name);
    if (h != NULL && h->is_on && host_phase_of(judge_state(h)) == PHASE_JOINING &&
        disk_find(h, UNMOUNTED) == NULL && v->hops > 0) {
        return true; /* `status` there has said that its store is lost */
    }
    if (h == NULL || h == v->host || !hosts_connect(h, v->host) ||
        sim.now_ms < repaired_ms + 3 * SETTLE_MS) {
        return h == NULL;
    }
    const struct server_entry *entry = record_server(v->record, name);
    return !is_of_history(v, h) ||
           (entry != NULL && host_at(entry->url) != h && has_tried_peers(v));
}

/* Whether all that the fix names is lost for good. */
static bool needs_what_is_gone(const struct visit *v)
{
    const struct fault *f = v->fault;
    if (f->kind == FAULT_STORE_LOST) {
        return disk_find(v->host, UNMOUNTED) == NULL || judge_state(v->host)->has_store;
    }
    if (f->kind == FAULT_VOLUME_STRANDED) {
        return f->steps[0].kind == FIX_ACT;
    }
    if (f->host[0] != '\0') {
        return is_gone(v, f->host);
    }
    bool is_about_links = f->kind == FAULT_NO_QUORUM && f->if_gone_means != NULL;
    bool holds = is_about_links ? sim.now_ms >= repaired_ms + 60000 : f->steps[0].hosts != NULL;
    STRINGS_EACH (name, f->steps[0].hosts) {
        const struct sim_host *h = host_named(v, *name);
        holds &= is_about_links ? h == NULL || hosts_connect(h, v->host) : is_gone(v, *name);
    }
    return holds;
}

/* A server that the visited host does not know at its present address. */
static const struct sim_host *moved_server(const struct visit *v)
{
    const struct sim_host *found = NULL;
    EACH_HOST (h) {
        const struct server_entry *entry = record_server(v->record, judge_state(h)->identity.name);
        if (h != v->host && h->member != NULL && is_of_history(v, h) &&
            (entry == NULL || host_at(entry->url) != h) && (found == NULL || raft_has_leader(h))) {
            found = h;
        }
    }
    return found;
}

static void follow(const struct visit *v)
{
    const struct fault *f = v->fault;
    sim.trusts_advice = strstr(f->steps_for, "drop") == NULL && strstr(f->text, "drop") == NULL;
    if (f->kind == FAULT_QUORUM_UNKNOWN && moved_server(v) != NULL && !has_tried_peers(v)) {
        bring_back(v, &sim.hosts[moved_server(v) - sim.hosts]);
        operator_run(v->host, "up --peer %s", moved_server(v)->address);
        apply(v, f->steps, FIX_STEPS_MAX);
    } else if (f->kind == FAULT_QUORUM_LOST && f->instead.kind != FIX_NONE &&
               serving_host(v, is_of_cluster) != NULL) {
        apply(v, &f->instead, 1);
    } else if (f->if_gone.kind != FIX_NONE && needs_what_is_gone(v)) {
        apply(v, &f->if_gone, 1);
    } else {
        apply(v, f->steps, FIX_STEPS_MAX);
    }
    const struct host_state *state = judge_state(v->host);
    if (f->kind == FAULT_COMMAND_UNFINISHED &&
        (state->unfinished != TASK_NONE || host_phase_of(state) == PHASE_HALF_JOINED ||
         (state->has_keys && !host_is_server(state)))) {
        apply(v, &f->if_gone, 1);
    }
}

/* The model of the store makes no scheduled backups. */
static bool can_be_mended(const struct diagnosis *report, enum fault_kind kind)
{
    return kind == FAULT_TWO_VOTERS ? report->n_faults == 1 && spare_host() != NULL
                                    : kind != FAULT_BACKUP_MISSED;
}

/* Follows the fixes of one report, until a command has made it stale. Returns whether it had none. */
static bool visit(struct sim_host *h, const char *const *gone, unsigned hops)
{
    printed = (struct diagnosis){0};
    if (host_phase_of(judge_state(h)) != PHASE_EMPTY) {
        operator_run(h, "status%s%s", gone != NULL ? " --gone " : "",
                     str_join(sim.arena, gone, ","));
    }
    const struct diagnosis report = printed;
    bool is_clean = true;
    for (size_t i = 0, n_changes = sim.n_changes; i < report.n_faults && sim.n_changes == n_changes;
         i++) {
        if (can_be_mended(&report, report.faults[i].kind)) {
            follow(&(struct visit){h, report.record, &report.faults[i], hops});
            is_clean = false;
        }
    }
    if (!is_clean && api_is_broken(h) && raft_has_leader(h)) {
        operator_run(h, UNDO_SETTINGS);
    }
    return is_clean;
}

void advice_follow(void)
{
    sim.follows_advice = true;
    repaired_ms = sim.now_ms;
    for (;; n_rounds++) {
        bool is_clean = true;
        sim_sleep(SETTLE_MS);
        EACH_HOST (h) {
            is_clean &= visit(h, NULL, 0);
        }
        sim_require(is_clean || n_rounds < ROUNDS_MAX, NULL,
                    "the advice of `status` leaves no fault");
        bool is_well = is_clean;
        for (struct sim_host *h = sim.hosts; is_clean && h < sim.hosts + HOSTS; h++) {
            const char *flaw = h->is_on ? judge_flaw(h) : "each host is on";
            if (flaw != NULL) {
                sim_require(n_rounds < ROUNDS_MAX, h, "without a fault, %s", flaw);
                is_well = false;
                repeat_up(h);
            }
            host_power_on(h); /* nobody has missed it */
        }
        if (is_well) {
            return;
        }
    }
}
