/* diagnose_host.c - this host's phase, and any host's processes, disk, clock and certificates. */
#include <inttypes.h>

#include "base/shell_word.h"
#include "cluster/status/diagnose_internal.h"
#include "recovery/diagnosis/common.h"

/* A disk counts as full if less than 1 GiB and also less than a twentieth of it is free. */
#define DISK_FREE_MIN_BYTES (INT64_C(1) << 30)
#define DISK_FREE_MIN_SHARE 20

static void check_process(struct diagnoser *d, const char *name, const char *process,
                          const char *error)
{
    if (is_set(error) && !diagnosis_has(d, FAULT_STORE_LOST, name)) {
        bool is_stopped = str_eq(name, d->own) && !d->facts->own.runs;
        ADD_FAULT(
            d, FAULT_PROCESS_FAILS, name,
            str_printf(d->arena, "the %s has failed: %s", process, error),
            .steps = {{FIX_ACT, .hosts = STRINGS(name), .text = "remove the cause of this error"},
                      {is_stopped ? FIX_UP : FIX_NONE, .hosts = STRINGS(name)}});
    }
}

void diagnose_health(struct diagnoser *d, const char *name, const struct host_health *health)
{
    struct arena *a = d->arena;
    const char *const *host = STRINGS(name);
    /* If the server has a store although its volume is not mounted, it has rejoined as a new
     * member, and the volume holds the store of its former member. Mounting the volume would hide
     * the current store, so the fix is then to move that onto the volume. */
    bool has_store = !str_eq(name, d->own) || d->facts->own.state->has_store;
    const struct fix mount = {has_store ? FIX_MOVE_STORE : FIX_MOUNT, .hosts = host,
                              .text = health->unmounted};
    if (is_set(health->unmounted) && !diagnosis_has(d, FAULT_STORE_LOST, name)) {
        ADD_FAULT(d, FAULT_STORE_UNMOUNTED, name,
                  str_printf(a, "/etc/fstab has a volume for %s, but it is not mounted",
                             health->unmounted),
                  .steps = {{FIX_STOP, .hosts = host}, mount, {FIX_UP, .hosts = host}});
    }
    if (health->disk_free_bytes < DISK_FREE_MIN_BYTES &&
        health->disk_free_bytes < health->disk_bytes / DISK_FREE_MIN_SHARE) {
        ADD_FAULT(d, FAULT_DISK_FULL, name,
                  str_printf(a, "the disk of %s is full: %" PRId64 " of %" PRId64 " MiB are free",
                             health->disk, health->disk_free_bytes >> 20, health->disk_bytes >> 20),
                  .steps = {{FIX_FREE_DISK, .hosts = host, .text = health->disk}});
    }
    check_process(d, name, "server", health->server_error);
    check_process(d, name, "node", health->node_error);
    check_process(d, name, "service",
                  is_set(health->server_error) ? NULL : health->supervisor_error);
}

/* Nobody knows which of two clocks is right, so the fix sets both. */
void diagnose_clock(struct diagnoser *d, const char *name, const char *other, int64_t ahead_s)
{
    if (ahead_s > DIAGNOSE_CLOCK_MAX_S || ahead_s < -DIAGNOSE_CLOCK_MAX_S) {
        ADD_FAULT(d, FAULT_CLOCK_DIFFERS, name,
                  str_printf(d->arena, "its clock is %" PRIu64 " s %s that of %s",
                             ahead_s > 0 ? (uint64_t)ahead_s : -(uint64_t)ahead_s,
                             ahead_s > 0 ? "ahead of" : "behind", other),
                  .steps = {{FIX_SET_CLOCK, .hosts = STRINGS(name, other)}});
    }
}

/* Reports a certificate that expires soon. Certificates are renewed long before that, so the
 * renewal must be failing. */
void diagnose_expiry(struct diagnoser *d, const char *name, const char *what, int64_t until_s,
                     int64_t now_s, const char *error)
{
    const char *verdict = expiry_verdict(until_s, now_s);
    if (verdict != NULL) {
        const struct fault fault = {
            FAULT_CERTIFICATE_EXPIRES, name, str_printf(d->arena, "%s %s", what, verdict),
            .steps = {{FIX_ACT, .hosts = STRINGS(name),
                       .text = "check the clock, and fix what makes the renewal fail"},
                      {FIX_RESTART, .hosts = STRINGS(name)}}};
        diagnosis_add_failure(d, fault, error, "cannot renew");
    }
}

static size_t count_outcome(const struct cluster_facts *facts, enum call_outcome outcome)
{
    size_t n = 0;
    for (size_t i = 0; i < facts->n_probes; i++) {
        n += facts->probes[i].outcome == outcome;
    }
    return n;
}

static struct fix join_again(const struct diagnoser *d, const char *const *own)
{
    const struct host_state *state = d->facts->own.state;
    bool is_server = host_is_server(state) || state->has_keys;
    return (struct fix){.kind = is_server ? FIX_JOIN_SERVER : FIX_JOIN_WORKER, .hosts = own};
}

static struct fault removed(const struct diagnoser *d, const char *const *own)
{
    return (struct fault){
        FAULT_HOST_REMOVED,
        d->own,
        "this host was removed from its cluster, or replaced",
        .steps = {{FIX_RESET, .hosts = own}},
    };
}

static struct fault unfinished(const struct diagnoser *d, const char *command, struct fix fix)
{
    return (struct fault){FAULT_COMMAND_UNFINISHED, d->own,
                          str_printf(d->arena, "a %s on this host was cut short", command),
                          .steps = {fix}};
}

static struct fault unfinished_join(const struct diagnoser *d, const char *const *own)
{
    struct fault fault = unfinished(d, "join", join_again(d, own));
    fault.if_gone = (struct fix){FIX_RESET_FORCE, .hosts = own};
    fault.if_gone_means = "that is refused";
    return fault;
}

/* Repeating the reset needs no --force, and whoever reads the advice may not be the one who began
 * it. So warn that it drops the store. */
static struct fault unfinished_reset(const struct diagnoser *d, const char *const *own)
{
    struct fault fault = unfinished(d, "reset", (struct fix){FIX_RESET, .hosts = own});
    if (d->facts->own.state->has_store) {
        fault.text = str_printf(d->arena, "%s. Finishing it drops this host's store", fault.text);
    }
    return fault;
}

static bool do_others_serve(const struct cluster_facts *facts)
{
    bool serve = false;
    for (size_t i = 0; i < facts->n_probes; i++) {
        serve = serve || (facts->probes[i].report != NULL && facts->probes[i].report->has_leader);
    }
    return serve;
}

/* If other servers are serving, finishing the restore with --force would drop what they have
 * written since. The main fix is then to reset this host and join them. */
static struct fault unfinished_restore(const struct diagnoser *d, const char *const *own)
{
    bool from_store = d->facts->own.state->unfinished == TASK_RESTORE_STORE;
    const struct fix reset = {FIX_RESET_FORCE, .hosts = own};
    struct fault fault = unfinished(
        d, "restore", (struct fix){from_store ? FIX_RESTORE : FIX_RESTORE_AGAIN, .hosts = own});
    if (do_others_serve(d->facts)) {
        fault.instead =
            (struct fix){from_store ? FIX_RESTORE_FORCE : FIX_RESTORE_AGAIN, .hosts = own};
        fault.instead_for = "to drop what the other servers hold, which needs --force";
        fault.steps_for = "to keep the other servers' data and drop this one's";
        fault.steps[0] = reset;
        fault.steps[1] = join_again(d, own);
    } else {
        fault.if_gone = reset;
        fault.if_gone_means = "that is refused, or the file is gone";
    }
    return fault;
}

/* Whether this host's store belongs to a member that the cluster has since replaced. That happens
 * if the server started once without its volume, and rejoined as a new member. A mismatch does not
 * count if this host made the last restore, since the record's entry may then be the outdated
 * one. */
static bool has_former_store(const struct diagnoser *d)
{
    const char *member = d->facts->own.state->store_member;
    const struct server_entry *entry = record_server(d->out.record, d->own);
    return is_set(member) && entry != NULL && !str_eq(entry->member, member) &&
           !str_eq(d->out.record->history.by, d->own) &&
           history_compare(d->out.record, d->facts->own.state->record) == 0;
}

static struct fault store_lost(const struct diagnoser *d, const char *const *own,
                               struct fix if_gone)
{
    const struct own_facts *facts = &d->facts->own;
    const char *path = facts->health.unmounted;
    struct fix mount = {FIX_MOUNT, .hosts = own, .text = path};
    if (!is_set(path)) {
        mount = (struct fix){FIX_ACT, .hosts = own,
                             .text = "mount the volume with the store, or put it back"};
    }
    return (struct fault){
        FAULT_STORE_LOST,
        d->own,
        "this server has no store, and no other server can give it one",
        .steps = {mount, {facts->runs ? FIX_RESTART : FIX_UP, .hosts = own}},
        .if_gone = if_gone,
    };
}

static void add_clone(struct diagnoser *d)
{
    /* The host's name would be ambiguous, because the original has it too. */
    const char *const *here = STRINGS("this host");
    const char *text = "this host's data directory was made on another machine";
    if (d->facts->own.state->has_store && d->serving == NULL) {
        text = str_printf(d->arena,
                          "%s. No server serves, so its store may be the only copy of the "
                          "cluster: reset it only if the original still has its data",
                          text);
    }
    ADD_FAULT(d, FAULT_HOST_CLONED, d->own, text, .steps = {{FIX_RESET_FORCE, here}},
              .instead = {FIX_COMMAND, here, .text = "pintle-kube up --same-host"},
              .instead_for = "if it is the original on a new machine");
}

/* Adds the faults that follow from the host's phase. Returns whether the host is part of its
 * cluster. */
static bool check_phase(struct diagnoser *d)
{
    const struct host_state *state = d->facts->own.state;
    const char *const *own = STRINGS(d->own);

    switch (host_phase_of(state)) {
    case PHASE_REMOVED:
        diagnosis_add(d, removed(d, own));
        return false;
    case PHASE_CLONE:
        add_clone(d);
        return false;
    case PHASE_RESETTING:
        diagnosis_add(d, unfinished_reset(d, own));
        return false;
    case PHASE_RESTORING:
        diagnosis_add(d, unfinished_restore(d, own));
        return false;
    case PHASE_HALF_JOINED:
        diagnosis_add(d, unfinished_join(d, own));
        return false;
    case PHASE_FOUNDING:
    case PHASE_STORE_LOST:
        if (host_has_lost_store(state)) { /* The server refuses to start by this same test. */
            diagnosis_add(d, store_lost(d, own, (struct fix){FIX_RESTORE_FILE, .hosts = own}));
        }
        break;
    case PHASE_JOINING:
        if (d->serving == NULL && state->has_served && !str_in(d->own, d->facts->gone)) {
            diagnosis_add(d, store_lost(d, own, diagnosis_if_gone(d, d->own)));
        }
        break;
    case PHASE_SERVER:
        if (d->serving == NULL && has_former_store(d) && !str_in(d->own, d->facts->gone)) {
            struct fault fault = store_lost(d, own, diagnosis_if_gone(d, d->own));
            fault.text =
                "this server has the store of a former member, and no other server can give it one";
            diagnosis_add(d, fault);
        }
        break;
    case PHASE_WORKER:
        /* Only servers have the cluster's keys, so its promotion to a server was interrupted. */
        if (state->has_keys) {
            diagnosis_add(d, unfinished_join(d, own));
        } else if (d->serving == NULL && record_server(d->out.record, d->own) != NULL) {
            ADD_FAULT(d, FAULT_HOST_CLONED, d->own, "a server has this worker's name",
                      .steps = {{FIX_RESET_FORCE, .hosts = STRINGS("this host")}});
            return false;
        }
        break;
    case PHASE_EMPTY:
    case PHASE_PLAIN:
        break;
    }
    return true;
}

/* Whether this stopped server has been removed from the cluster. A worker learns that from
 * CALL_REMOVED. A server calls with the administrator's certificate, which stays valid, so its
 * removal has to be inferred from the record and the list of members. */
static bool is_former_server(const struct diagnoser *d)
{
    const struct host_state *state = d->facts->own.state;
    return d->serving != NULL && host_is_server(state) && is_set(state->store_member) &&
           !d->facts->own.runs && history_compare(state->record, d->out.record) == 0 &&
           record_server(d->out.record, d->own) == NULL &&
           store_member_find(d->members->members, d->members->n_members, state->store_member) ==
               NULL;
}

/* Adds a fault and returns false if the servers that have answered reject this host's
 * credentials. */
static bool check_acceptance(struct diagnoser *d)
{
    const struct cluster_facts *facts = d->facts;
    const char *const *own = STRINGS(d->own);
    bool is_alone =
        d->serving == NULL || history_compare(facts->own.state->record, d->out.record) != 0;
    if ((is_alone && count_outcome(facts, CALL_REMOVED) > 0) || is_former_server(d)) {
        diagnosis_add(d, removed(d, own));
        return false;
    }
    const struct host_row *refusing = NULL;
    for (const struct host_row *row = d->out.hosts; row < d->out.hosts + d->out.n_servers; row++) {
        if (row->probe != NULL && row->probe->outcome == CALL_UNAUTHORIZED &&
            !diagnosis_is_own(d, row)) {
            refusing = row;
        }
    }
    if (refusing == NULL || count_outcome(facts, CALL_ANSWERED) > 0) {
        return true;
    }
    ADD_FAULT(
        d, FAULT_HOST_REJECTED, d->own,
        str_printf(d->arena, "the server %s refuses this host's certificate: %s", refusing->name,
                   refusing->probe->error),
        .steps = {{FIX_SET_CLOCK, .hosts = STRINGS(d->own, refusing->name)}, join_again(d, own)});
    return false;
}

/* Adds a fault for a damaged key or certificate. Returns false if no call has succeeded, because
 * the damage may be why, and the other rules would blame the servers. */
static bool check_keys(struct diagnoser *d)
{
    const struct key_damage damage = d->facts->own.damage;
    const char *const *own = STRINGS(d->own);
    struct fault fault = {FAULT_KEY_DAMAGED, d->own, damage.text,
                          .steps = {{FIX_ACT, own}, {FIX_RESTART, own}}};
    switch (damage.kind) {
    case DAMAGE_NONE:
        return true;
    case DAMAGE_CERTIFICATE:
        fault.steps[0] = fault.steps[1];
        fault.steps[1] = (struct fix){FIX_WAIT, .text = "a server has issued it again"};
        break;
    case DAMAGE_TRUST:
        if (count_outcome(d->facts, CALL_UNAUTHORIZED) > 0) {
            /* A server has passed verification with this CA and then refused the host. So the CA is
             * right and the host's certificate is wrong, which check_acceptance reports. */
            return true;
        }
        fault.steps[0].text = "replace it with a server's authority/ca.crt";
        break;
    case DAMAGE_HOST_KEY:
        fault.steps[0] = (struct fix){FIX_REMOVE, .names = own};
        fault.steps[1] = join_again(d, own);
        fault.instead = (struct fix){FIX_ACT, .text = "put a copy back, and restart the service"};
        fault.instead_for = "to keep the Node and its pods";
        break;
    case DAMAGE_AUTHORITY:
        fault.steps[0].text = "put a copy from another server in its place";
        fault.if_gone = (struct fix){FIX_COMMAND, own, .text = "pintle-kube restore FILE"};
        fault.if_gone_means = "only an earlier backup has it, and the later writes may be lost";
        break;
    }
    diagnosis_add(d, fault);
    return count_outcome(d->facts, CALL_ANSWERED) > 0;
}

static void check_disk(struct diagnoser *d)
{
    struct arena *a = d->arena;
    const struct own_facts *own = &d->facts->own;
    const char *what = NULL;
    switch (own->disk.kind) {
    case DISK_WORKS:
        return;
    case DISK_READ_ONLY:
        what = "is read-only, as it often becomes after an error";
        break;
    case DISK_BROKEN:
        what = str_printf(a, "fails a write: %s", own->disk.error);
        break;
    case DISK_STALLED:
        what =
            str_printf(a, "has stalled: a write has not ended within %d s", DIAGNOSE_WRITE_MAX_S);
        break;
    }
    const char *act =
        "find the cause with `dmesg`, and repair or replace the disk; see \"A failing "
        "disk\" in docs/kubernetes/troubleshoot.md";
    if (own->backups != NULL && d->out.n_servers <= 1) {
        act = str_printf(a, "first copy the scheduled backups in %s to another host. Then %s",
                         own->backups, act);
    }
    diagnosis_add_act(d, FAULT_DISK_FAILS, d->own,
                      str_printf(a, "the disk of %s %s", own->disk.path, what), act);
}

/* A server writes its copy of the record again from its store. Other hosts get one by joining. */
static void add_damaged_record(struct diagnoser *d)
{
    const struct own_facts *facts = &d->facts->own;
    const char *const *own = STRINGS(d->own);
    const char *removal =
        str_printf(d->arena, "rm -f %s", shell_word(d->arena, facts->damaged_record));
    const struct fix start = {facts->runs ? FIX_RESTART : FIX_UP, .hosts = own};
    ADD_FAULT(d, FAULT_FILE_UNREADABLE, d->own, facts->state->unread[STATE_RECORD],
              .steps = {{FIX_COMMAND, own, .text = removal},
                        facts->state->has_store ? start : join_again(d, own)});
}

/* Adds a fault for each state file that could not be read. Returns whether all were read. */
static bool check_files(struct diagnoser *d)
{
    const struct host_state *state = d->facts->own.state;
    for (size_t i = 0; i < N_STATE_FILES; i++) {
        if (i == STATE_RECORD && d->facts->own.damaged_record != NULL &&
            state->unfinished == TASK_NONE && host_has_joined(state)) {
            add_damaged_record(d);
        } else if (state->unread[i] != NULL) {
            diagnosis_add_act(d, FAULT_FILE_UNREADABLE, d->own, state->unread[i],
                              "repair that file, or put a copy back; see \"An unreadable file\" in "
                              "docs/kubernetes/troubleshoot.md");
        }
    }
    return host_unread_error(state) == NULL;
}

bool diagnose_own_host(struct diagnoser *d)
{
    const struct own_facts *own = &d->facts->own;
    check_disk(d);
    bool is_state_known = check_files(d);
    d->hides_own = d->out.n_faults > 0;
    /* The host's state is incomplete. Go on only if the cluster has a quorum, because the advice
     * for a lost quorum would depend on that state. */
    if (!is_state_known) {
        return d->serving != NULL;
    }
    if (!check_phase(d) || !check_keys(d) || !check_acceptance(d)) {
        return false;
    }
    diagnose_health(d, d->own, &own->health);
    diagnose_exits(d, d->own, &own->health, own->now_s);
    bool has_start = diagnosis_has(d, FAULT_STORE_LOST, d->own) ||
                     diagnosis_has(d, FAULT_STORE_UNMOUNTED, d->own) ||
                     diagnosis_has(d, FAULT_PROCESS_FAILS, d->own);
    if (host_has_joined(own->state) && !own->runs && !has_start) {
        ADD_FAULT(d, FAULT_HOST_STOPPED, d->own, "Pintle does not run on this host",
                  .steps = {{FIX_UP, .hosts = STRINGS(d->own)}});
    }
    if (own->state->runs_node && own->runs) {
        diagnose_expiry(d, d->own, "the node's certificate", own->node_expiry_s, own->now_s, NULL);
    }
    return true;
}
