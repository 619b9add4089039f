/* diagnose_quorum.c - servers that do not serve, and whether the cluster has a majority.
 *
 * Counting the servers that answer cannot prove that the quorum is lost. The membership may have
 * changed since this host last heard of it, so any silent server may belong to a majority.
 */
#include "base/shell_word.h"
#include "base/string_list.h"
#include "cluster/status/diagnose_internal.h"

static bool runs(const struct diagnoser *d, const struct host_row *row)
{
    (void)d;
    return row->store == STORE_WAITING || row->store == STORE_NO_LEADER ||
           row->store >= STORE_LEARNER;
}

static bool waits(const struct diagnoser *d, const struct host_row *row)
{
    (void)d;
    return row->store == STORE_WAITING;
}

static bool waits_elsewhere(const struct diagnoser *d, const struct host_row *row)
{
    return waits(d, row) && !diagnosis_is_own(d, row);
}

static bool runs_and_votes(const struct diagnoser *d, const struct host_row *row)
{
    const struct store_member *member =
        d->members != NULL
            ? store_member_find(d->members->members, d->members->n_members, row->entry->member)
            : NULL;
    return runs(d, row) && (d->members == NULL || (member != NULL && !member->learner));
}

static bool is_unknown(const struct diagnoser *d, const struct host_row *row)
{
    return row->store == STORE_UNKNOWN && !diagnosis_is_gone(d, row);
}

static bool is_unknown_elsewhere(const struct diagnoser *d, const struct host_row *row)
{
    return is_unknown(d, row) && !diagnosis_is_own(d, row);
}

static bool is_unknown_here(const struct diagnoser *d, const struct host_row *row)
{
    return is_unknown(d, row) && diagnosis_is_own(d, row);
}

static bool is_stopped(const struct diagnoser *d, const struct host_row *row)
{
    return row->store == STORE_DOWN && !diagnosis_is_gone(d, row);
}

static bool is_stopped_elsewhere(const struct diagnoser *d, const struct host_row *row)
{
    return is_stopped(d, row) && !diagnosis_is_own(d, row);
}

static bool is_reached_directly(const struct diagnoser *d, const struct host_row *row)
{
    return row->probe != NULL && row->probe->outcome != CALL_SILENT &&
           (str_eq(row->probe->url, row->entry->url) ||
            str_eq(row->probe->url, str_or(d->facts->own.url, "")));
}

static struct fix connect_fix(const struct diagnoser *d)
{
    const char *url =
        d->members != NULL && d->members->n_members > 0 ? d->members->members[0].peer_url : "";
    const char *colon = strrchr(url, ':');
    return (struct fix){FIX_CONNECT, .hosts = diagnosis_servers(d, runs),
                        .text = colon != NULL ? colon + 1 : "2380"};
}

static struct fix peer_fix(const struct diagnoser *d, const char *const *hosts, const char *address)
{
    return (struct fix){
        FIX_COMMAND, hosts,
        .text = str_printf(d->arena, "pintle-kube up --peer %s", shell_word(d->arena, address))};
}

/* Reports that this server's address has changed while no quorum is in sight. It would have reached
 * any server that is still at its old address, so the silent ones may have moved too. The fix tells
 * one side the other's new address. */
static void check_address(struct diagnoser *d)
{
    const char *address = d->facts->own.new_address;
    const char *const *unknown = diagnosis_servers(d, is_unknown_elsewhere);
    if (d->serving == NULL && address != NULL && unknown[0] != NULL) {
        const char *text = str_printf(d->arena,
                                      "this server's address has changed to %s, which neither the "
                                      "other servers nor the workers know",
                                      address);
        ADD_FAULT(d, FAULT_ADDRESS_CHANGED, d->own, text, .steps = {peer_fix(d, unknown, address)},
                  .instead = peer_fix(d, STRINGS(d->own), "ADDRESS"),
                  .instead_for = "if they serve, and one of them is at ADDRESS");
    }
}

/* Adds the fault of a server that may be dead. If the cluster has a quorum, it also offers to
 * replace the server by a new host that joins under the same name. */
static void add_dead(struct diagnoser *d, const struct host_row *row, struct fault fault)
{
    const char *const *server = STRINGS(d->serving_name);
    if (d->serving != NULL && row->entry != NULL && row->entry->enrolled &&
        !diagnosis_is_own(d, row)) {
        fault.instead = (struct fix){FIX_JOIN_SERVER, .names = server, .text = row->name};
        fault.instead_for = "to replace it with its own flags (such as --node-flag) after copying "
                            "any local volumes";
    }
    diagnosis_add(d, fault);
}

static void check_unknown(struct diagnoser *d, const struct host_row *row)
{
    struct arena *a = d->arena;
    const char *const *host = STRINGS(row->name);
    const struct fix if_gone = diagnosis_if_gone(d, row->name);
    enum call_outcome outcome = row->probe != NULL ? row->probe->outcome : CALL_SILENT;
    const char *error = row->probe == NULL         ? "its address is not known"
                        : outcome == CALL_ANSWERED ? "another server answers at its address"
                                                   : row->probe->error;
    if (outcome == CALL_SILENT || outcome == CALL_ANSWERED) {
        struct fault fault = {FAULT_SERVER_SILENT, row->name,
                              str_printf(a, "the server does not answer: %s", error),
                              .steps = {{FIX_BRING_BACK, .hosts = host}}, .if_gone = if_gone};
        if (diagnosis_is_own(d, row)) {
            fault.steps[0] =
                host_has_joined(d->facts->own.state)
                    ? (struct fix){FIX_RESTART, .hosts = host}
                    : (struct fix){FIX_ACT, host, .text = "restart the command `server`"};
            fault.if_gone.kind = FIX_NONE;
        }
        add_dead(d, row, fault);
        return;
    }
    struct fault fault = {FAULT_SERVER_REFUSES, row->name,
                          str_printf(a, "the server runs, but gives no report: %s", error),
                          .steps = {{FIX_STATUS, .hosts = host}}, .if_gone = if_gone};
    const char *const *both = STRINGS(row->name, d->own);
    if (diagnosis_is_own(d, row)) {
        bool starts = outcome == CALL_FAILED;
        fault.steps[0] = starts ? (struct fix){FIX_WAIT, .text = "it has started"}
                                : (struct fix){FIX_SET_CLOCK, .hosts = host};
        fault.steps[1] = (struct fix){starts ? FIX_NONE : FIX_RESTART, .hosts = host};
        fault.if_gone.kind = FIX_NONE;
    } else if (outcome == CALL_UNTRUSTED || outcome == CALL_UNAUTHORIZED) {
        fault.steps[1] = fault.steps[0];
        fault.steps[0] = (struct fix){FIX_SET_CLOCK, .hosts = both};
    }
    diagnosis_add(d, fault);
}

/* For another host, the advice is to run `status` there and not `up`. From here, a stopped host
 * looks like one that was reset, on which `up` would found a new cluster. */
static void check_stopped(struct diagnoser *d, const struct host_row *row)
{
    const char *const *host = STRINGS(row->name);
    struct fault fault = {FAULT_SERVER_STOPPED, row->name,
                          "the server does not answer: its host runs, but nothing listens there",
                          .steps = {{FIX_STATUS, .hosts = host}},
                          .if_gone = diagnosis_if_gone(d, row->name)};
    if (diagnosis_is_own(d, row)) {
        bool has_joined = host_has_joined(d->facts->own.state);
        if ((has_joined && !d->facts->own.runs) || diagnosis_has(d, FAULT_STORE_LOST, d->own) ||
            diagnosis_has(d, FAULT_PROCESS_FAILS, d->own)) {
            return;
        }
        fault.text = "the server does not answer: it has not started";
        fault.steps[0] =
            has_joined
                ? (struct fix){FIX_WAIT, .text = "it has; " DIAGNOSE_JOURNAL " shows its progress"}
                : (struct fix){FIX_ACT, .hosts = host, .text = "start the command `server`"};
        fault.if_gone.kind = FIX_NONE;
    }
    diagnosis_add(d, fault);
}

static void check_server(struct diagnoser *d, const struct host_row *row, bool is_behind_nat)
{
    bool serves = d->serving != NULL;
    if (row->entry->leaving && serves) {
        ADD_FAULT(d, FAULT_SERVER_LEAVING, row->name, "the server is being removed",
                  .steps = {{FIX_WAIT, .text = "it has gone, or the removal is given up"}});
    } else if (is_unknown(d, row) && !is_behind_nat) {
        check_unknown(d, row);
    } else if (is_stopped(d, row)) {
        check_stopped(d, row);
    } else if ((row->store == STORE_NO_LEADER || row->store == STORE_WAITING) && serves &&
               !diagnosis_has(d, FAULT_DISK_FULL, row->name)) {
        bool is_waiting = row->store == STORE_WAITING;
        ADD_FAULT(d, FAULT_SERVER_CUT_OFF, row->name,
                  is_waiting
                      ? "the server waits for the others: it is starting, or cut off from them"
                      : "the server knows no leader: it is rejoining, or cut off from the others",
                  .steps = {connect_fix(d),
                            {is_waiting && !diagnosis_is_own(d, row) ? FIX_STATUS : FIX_NONE,
                             STRINGS(row->name)}});
    }
}

static void count_voters(struct diagnoser *d)
{
    for (size_t i = 0; d->members != NULL && i < d->members->n_members; i++) {
        const struct store_member *member = &d->members->members[i];
        const struct server_entry *entry = record_server_of(d->out.record, member->id);
        d->out.n_voters += !member->learner;
        d->out.n_voters_up += !member->learner && entry != NULL &&
                              d->out.hosts[entry - d->out.record->servers].store >= STORE_LEARNER;
        if (entry == NULL && d->serving != NULL) {
            ADD_FAULT(d, FAULT_MEMBER_UNREPORTED, member->name,
                      str_printf(d->arena, "the member at %s has not reported", member->peer_url),
                      .steps = {{FIX_ACT, .text = "start it"}});
        }
    }
    if (d->out.n_voters == 2 && d->serving != NULL) {
        ADD_FAULT(d, FAULT_TWO_VOTERS, "",
                  "the cluster has two voters, and stops when either fails",
                  .steps = {{FIX_JOIN_SERVER, .names = STRINGS(d->serving_name)}});
    }
}

/* Returns the running server that is best to restore from: the one that reports the highest commit
 * index. Without reports it is this host, or else any that runs. Returns NULL if none runs. */
static const char *best_survivor(const struct diagnoser *d)
{
    const struct host_row *best = NULL;
    int64_t best_rank = -1;
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_servers; row++) {
        int64_t rank = row->report != NULL && row->report->committed_index > 0
                           ? row->report->committed_index
                           : diagnosis_is_own(d, row);
        if (runs(d, row) && rank > best_rank) {
            best = row;
            best_rank = rank;
        }
    }
    return best != NULL ? best->name : NULL;
}

static bool serves_other_side(const struct diagnoser *d, const struct host_row *row)
{
    (void)d;
    return row->store == STORE_SPLIT && row->probe->report->has_leader;
}

/* The fix that restores on survivor[0], or from a backup file if that is NULL. All other servers of
 * this history go into --gone, including those that still run, because they would otherwise keep
 * their data and not follow the restore (cluster/restore/history.h). */
static struct fix restore_on(const struct diagnoser *d, const char *const *survivor)
{
    struct fix fix = {survivor[0] != NULL ? FIX_RESTORE : FIX_RESTORE_FILE, .hosts = survivor};
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_servers; row++) {
        if (row->store != STORE_SPLIT && !str_in(row->name, survivor)) {
            fix.names = string_list_with(d->arena, fix.names, row->name);
        }
    }
    return fix;
}

static void add_lost_quorum(struct diagnoser *d)
{
    const char *const *survivor = STRINGS(best_survivor(d));
    const char *const *own = STRINGS(d->own);
    enum fix_kind join = host_is_server(d->facts->own.state) ? FIX_JOIN_SERVER : FIX_JOIN_WORKER;
    struct fault fault = {FAULT_QUORUM_LOST,
                          .text = "the cluster has no quorum, and no server is left",
                          .steps = {restore_on(d, survivor)}, .instead = {join, .hosts = own},
                          .instead_for = "if it has moved, or was restored elsewhere"};
    if (diagnosis_servers(d, serves_other_side)[0] != NULL) {
        /* The other side of a split is serving, and FAULT_SPLIT has the fix. Another restore would
         * make a third side. */
        return;
    }
    if (survivor[0] != NULL && str_in(survivor[0], diagnosis_servers(d, waits_elsewhere)) &&
        diagnosis_has(d, FAULT_SPLIT, NULL)) {
        fault = (struct fault){FAULT_NO_QUORUM,
                               .text = "this side of the split has no quorum, and the server that "
                                       "is left may be on the other side",
                               .steps = {{FIX_STATUS, .hosts = survivor}}};
    } else if (survivor[0] != NULL) {
        fault = (struct fault){FAULT_QUORUM_LOST,
                               .text = "the cluster has no quorum, and cannot regain it. Writes "
                                       "that the survivor has not received are lost",
                               .steps = {restore_on(d, survivor)}};
    }
    diagnosis_add(d, fault);
}

/* Whether this host has restored a backup in which it was not a server, and its server has not
 * started yet. The record then has no entry for it, although it is the restored store's only
 * member. That member would have a quorum as soon as it ran, so if a store already runs here
 * without one, it is not the restored store. */
static bool is_unlisted_restorer(const struct diagnoser *d)
{
    const struct host_state *state = d->facts->own.state;
    bool store_runs = false;
    for (size_t i = 0; i < d->facts->n_probes; i++) {
        store_runs = store_runs || (d->facts->checks[i].store_listens &&
                                    str_eq(d->facts->probes[i].url, str_or(d->facts->own.url, "")));
    }
    return !store_runs && host_is_server(state) && state->has_store && !state->served.is_former &&
           d->members == NULL && str_eq(str_or(d->out.record->history.by, ""), d->own) &&
           record_server(d->out.record, d->own) == NULL;
}

/* The fix that runs `status` on `hosts`. If this host is waiting for a leader to add it, it cannot
 * vote, and the other hosts cannot see that. So it adds its own name to --gone. Otherwise `status`
 * on two such hosts would each point to the other. */
static struct fix status_on(const struct diagnoser *d, const char *const *hosts)
{
    const char *const *gone = d->facts->gone;
    return diagnosis_needs_leader(d) && !str_in(d->own, gone)
               ? (struct fix){FIX_STATUS_GONE, hosts,
                              .names = string_list_with(d->arena, gone, d->own)}
               : (struct fix){FIX_STATUS, .hosts = hosts};
}

static void check_majority(struct diagnoser *d)
{
    struct arena *a = d->arena;
    const char *const *unknown = diagnosis_servers(d, is_unknown_elsewhere);
    const char *const *stopped = diagnosis_servers(d, is_stopped_elsewhere);
    const char *const *survivor = STRINGS(best_survivor(d));
    size_t n_voters = d->members != NULL ? d->out.n_voters : d->out.n_servers;
    struct fault fault = {FAULT_NO_QUORUM, .text = "the cluster has no quorum"};
    bool is_known = diagnosis_servers(d, is_unknown)[0] == NULL;
    d->out.quorum = is_known ? QUORUM_NO : QUORUM_UNKNOWN;
    if (is_unlisted_restorer(d)) {
        fault.steps[0] =
            (struct fix){FIX_WAIT, .text = "this host's restored server runs; " DIAGNOSE_JOURNAL
                                           " shows its progress"};
    } else if (string_list_count(diagnosis_servers(d, runs_and_votes)) > n_voters / 2) {
        fault.text = "the cluster has no quorum, although most of its servers run";
        fault.steps[0] = n_voters > 1 && !diagnosis_has(d, FAULT_DISK_FULL, NULL)
                             ? connect_fix(d)
                             : (struct fix){FIX_WAIT, .text = "they have started, and can write"};
        /* A waiting server gives no report, so it was counted as a voter although it may be a
         * learner or a former member. The majority may therefore never form, and the fix needs a
         * fallback. */
        if ((string_list_count(d->facts->gone) > 0 || n_voters == 1) && is_known &&
            stopped[0] == NULL && diagnosis_servers(d, waits)[0] != NULL) {
            fault.if_gone = restore_on(d, survivor);
        } else if (diagnosis_needs_leader(d) && !str_in(d->own, d->facts->gone)) {
            fault.if_gone = status_on(d, survivor);
        }
        if (fault.if_gone.kind != FIX_NONE) {
            fault.if_gone_means = "they reach each other, and still have none after a minute";
        }
    } else if (unknown[0] != NULL) {
        fault.kind = FAULT_QUORUM_UNKNOWN;
        fault.text =
            "it is unknown whether the cluster has no quorum, or only this host is cut off";
        fault.steps[0] = (struct fix){FIX_BRING_BACK, .hosts = unknown};
        fault.if_gone = diagnosis_if_gone(d, str_join(a, unknown, ","));
        fault.instead = peer_fix(d, string_list_with(a, NULL, d->own), "ADDRESS");
        fault.instead_for = "if a server has moved to ADDRESS";
    } else if (stopped[0] != NULL) {
        fault.steps[0] = status_on(d, stopped);
        fault.if_gone = diagnosis_if_gone(d, str_join(a, stopped, ","));
    } else if (diagnosis_servers(d, is_unknown_here)[0] != NULL) {
        fault.kind = FAULT_QUORUM_UNKNOWN;
        fault.text = "it is unknown whether the cluster has a quorum";
        fault.steps[0] = (struct fix){FIX_WAIT, .text = "this host's server answers; see above"};
    } else if (diagnosis_servers(d, is_stopped)[0] != NULL) {
        fault.steps[0] = (struct fix){FIX_WAIT, .text = "this host's server runs; see above"};
    } else {
        add_lost_quorum(d);
        return;
    }
    diagnosis_add(d, fault);
}

/* Reports that the cluster serves and this host runs, but its server is not among those that
 * answered. The checks of the rows can miss that, because the record may have no entry for this
 * server: it may be waiting to be added, or another host may have its name. */
static void check_own_server(struct diagnoser *d)
{
    const struct own_facts *own = &d->facts->own;
    bool is_told = d->serving == NULL || !host_is_server(own->state) || !own->runs;
    for (size_t i = 0; i < d->out.n_faults; i++) {
        is_told = is_told || str_eq(d->out.faults[i].host, d->own);
    }
    for (size_t i = 0; i < d->out.n_servers; i++) {
        const struct server_report *report = d->out.hosts[i].report;
        is_told = is_told || (report != NULL && own->state->has_store &&
                              (is_set(own->state->store_member)
                                   ? str_eq(report->member, own->state->store_member)
                                   : diagnosis_is_own(d, &d->out.hosts[i])));
    }
    const struct server_entry *entry = record_server(d->out.record, d->own);
    const struct host_row *namesake =
        entry != NULL ? &d->out.hosts[entry - d->out.record->servers] : NULL;
    if (!is_told && namesake != NULL && namesake->report != NULL) {
        ADD_FAULT(d, FAULT_HOST_CLONED, d->own,
                  str_printf(d->arena, "another host serves under this name, at %s", entry->url),
                  .steps = {{FIX_RESET_FORCE, .hosts = STRINGS("this host")}});
    } else if (!is_told) {
        ADD_FAULT(d, FAULT_SERVER_STOPPED, d->own, "this host's server is no member of the store",
                  .steps = {{FIX_WAIT, .text = "it has been let in; " DIAGNOSE_JOURNAL
                                               " shows its progress"}});
    }
}

void diagnose_quorum(struct diagnoser *d)
{
    /* A host behind a NAT reaches the cluster only through its endpoint, so it is no fault that the
     * servers' own addresses are silent. */
    bool is_behind_nat = d->serving != NULL && diagnosis_servers(d, is_reached_directly)[0] == NULL;
    check_address(d);
    for (size_t i = 0; i < d->out.n_servers; i++) {
        check_server(d, &d->out.hosts[i], is_behind_nat);
    }
    for (size_t i = 0; d->serving != NULL && i < d->out.n_hosts; i++) {
        const struct host_row *row = &d->out.hosts[i];
        if (diagnosis_is_gone(d, row)) {
            add_dead(d, row,
                     (struct fault){FAULT_HOST_GONE, row->name,
                                    "the host is gone, but still part of the cluster",
                                    .steps = {diagnosis_if_gone(d, row->name)}});
        }
    }
    check_own_server(d);
    count_voters(d);
    if (d->serving == NULL && d->out.n_servers > 0) {
        check_majority(d);
    }
}
