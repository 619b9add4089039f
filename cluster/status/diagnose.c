/* diagnose.c - chooses the servers to probe, builds a row for each host, and calls the rules in
 * order. */
#include "base/string_list.h"
#include "cluster/status/diagnose_internal.h"

static const char *const fault_names[N_FAULT_KINDS] = {
    [FAULT_DISK_FAILS] = "disk-fails",
    [FAULT_FILE_UNREADABLE] = "file-unreadable",
    [FAULT_HOST_STOPPED] = "host-stopped",
    [FAULT_HOST_REMOVED] = "host-removed",
    [FAULT_HOST_CLONED] = "host-cloned",
    [FAULT_HOST_REJECTED] = "host-rejected",
    [FAULT_COMMAND_UNFINISHED] = "command-unfinished",
    [FAULT_STORE_LOST] = "store-lost",
    [FAULT_STORE_UNMOUNTED] = "store-unmounted",
    [FAULT_KEY_DAMAGED] = "key-damaged",
    [FAULT_PROCESS_FAILS] = "process-fails",
    [FAULT_DISK_FULL] = "disk-full",
    [FAULT_CLOCK_DIFFERS] = "clock-differs",
    [FAULT_CERTIFICATE_EXPIRES] = "certificate-expires",

    [FAULT_PROCESS_KEEPS_ENDING] = "process-keeps-ending",

    [FAULT_ADDRESS_CHANGED] = "address-changed",
    [FAULT_SERVER_SILENT] = "server-silent",
    [FAULT_SERVER_STOPPED] = "server-stopped",
    [FAULT_SERVER_REFUSES] = "server-refuses",
    [FAULT_SERVER_CUT_OFF] = "server-cut-off",
    [FAULT_SERVER_LEAVING] = "server-leaving",
    [FAULT_HOST_GONE] = "host-gone",
    [FAULT_MEMBER_UNREPORTED] = "member-unreported",
    [FAULT_TWO_VOTERS] = "two-voters",
    [FAULT_QUORUM_UNKNOWN] = "quorum-unknown",
    [FAULT_NO_QUORUM] = "no-quorum",
    [FAULT_QUORUM_LOST] = "quorum-lost",

    [FAULT_SPLIT] = "split",

    [FAULT_STORE_FULL] = "store-full",
    [FAULT_SERVER_OUTDATED] = "server-outdated",
    [FAULT_CHECK_FAILS] = "check-fails",
    [FAULT_CONTROLLERS_STALLED] = "controllers-stalled",
    [FAULT_SECRETS_UNREADABLE] = "secrets-unreadable",
    [FAULT_BACKUP_MISSED] = "backup-missed",
    [FAULT_NO_BACKUP] = "no-backup",
    [FAULT_BACKUP_SPACE] = "backup-space",
    [FAULT_NO_UNDO_LOG] = "no-undo-log",
    [FAULT_DNS_UNSERVED] = "dns-unserved",
    [FAULT_ROTATION_WAITS] = "rotation-waits",
    [FAULT_BUCKET_LAGS] = "bucket-lags",
    [FAULT_BUCKET_FAILS] = "bucket-fails",
    [FAULT_BUCKET_UNKNOWN] = "bucket-unknown",
    [FAULT_BUCKET_BACKUP_MISSED] = "bucket-backup-missed",
    [FAULT_SETTINGS_DIFFER] = "settings-differ",
    [FAULT_SETTINGS_WAIT] = "settings-wait",
    [FAULT_SETTINGS_STUCK] = "settings-stuck",
    [FAULT_EDIT_REFUSED] = "edit-refused",

    [FAULT_ENDPOINT_WRONG] = "endpoint-wrong",

    [FAULT_NODES_UNLISTED] = "nodes-unlisted",
    [FAULT_NODE_MISSING] = "node-missing",
    [FAULT_NODE_SILENT] = "node-silent",
    [FAULT_HOST_UNFIT] = "host-unfit",
    [FAULT_NODE_NOT_READY] = "node-not-ready",
    [FAULT_NODE_PRESSURE] = "node-pressure",
    [FAULT_NODE_NETWORK] = "node-network",
    [FAULT_POD_STUCK] = "pod-stuck",
    [FAULT_NODE_TAINTED] = "node-tainted",
    [FAULT_LEASES_BLOCKED] = "leases-blocked",
    [FAULT_VOLUME_MISSING] = "volume-missing",
    [FAULT_VOLUME_STRANDED] = "volume-stranded",
    [FAULT_API_UNAVAILABLE] = "api-unavailable",
};

const char *fault_kind_name(enum fault_kind kind)
{
    ASSERT(fault_names[kind] != NULL);
    return fault_names[kind];
}

const char *store_role_name(enum store_role role)
{
    static const char *const names[] = {
        [STORE_NONE] = "",           [STORE_UNKNOWN] = "unknown",     [STORE_DOWN] = "down",
        [STORE_WAITING] = "waiting", [STORE_NO_LEADER] = "no leader", [STORE_SPLIT] = "split",
        [STORE_LEARNER] = "learner", [STORE_VOTER] = "voter",         [STORE_LEADER] = "leader",
    };
    return names[role];
}

bool diagnosis_lists(const struct diagnosis *diagnosis, const char *host)
{
    bool lists = false;
    for (size_t i = 0; i < diagnosis->n_hosts; i++) {
        lists = lists || str_eq(diagnosis->hosts[i].name, host);
    }
    return lists;
}

/* --- helpers for the rules --- */

static const char *const *copy_of(struct arena *a, const char *const *names)
{
    return names != NULL && names[0] != NULL ? str_split(a, str_join(a, names, "\n"), '\n') : NULL;
}

/* The data directories of other hosts are unknown here. */
static void complete_fix(const struct diagnoser *d, struct fix *fix)
{
    fix->hosts = copy_of(d->arena, fix->hosts);
    fix->names = copy_of(d->arena, fix->names);
    bool is_here = string_list_count(fix->hosts) == 1 && str_eq(fix->hosts[0], d->own);
    fix->data_dir_flag = is_here ? d->facts->own.data_dir_flag : NULL;
}

void diagnosis_add(struct diagnoser *d, struct fault fault)
{
    ASSERT(fault.steps[0].kind != FIX_NONE);
    if (d->hides_own && str_eq(str_or(fault.host, ""), d->own)) {
        return;
    }
    if (d->out.n_faults == d->faults_max) {
        d->faults_max = 2 * d->faults_max + 8;
        struct fault *more = xarena_calloc(d->arena, d->faults_max, sizeof(*more));
        for (size_t i = 0; i < d->out.n_faults; i++) {
            more[i] = d->out.faults[i];
        }
        d->out.faults = more;
    }
    fault.host = str_or(fault.host, "");
    for (size_t i = 0; i < FIX_STEPS_MAX; i++) {
        if (fault.steps[i].kind == FIX_STATUS && fault.kind != FAULT_SPLIT &&
            d->facts->gone != NULL && d->facts->gone[0] != NULL) {
            fault.steps[i] =
                (struct fix){FIX_STATUS_GONE, fault.steps[i].hosts, .names = d->facts->gone};
        }
        complete_fix(d, &fault.steps[i]);
    }
    complete_fix(d, &fault.if_gone);
    complete_fix(d, &fault.instead);
    d->out.faults[d->out.n_faults++] = fault;
}

void diagnosis_add_act(struct diagnoser *d, enum fault_kind kind, const char *host,
                       const char *text, const char *act)
{
    ADD_FAULT(d, kind, host, text, .steps = {{FIX_ACT, STRINGS(host), .text = act}});
}

void diagnosis_add_failure(struct diagnoser *d, struct fault fault, const char *error,
                           const char *logged)
{
    if (is_set(error)) {
        fault.text = str_printf(d->arena, "%s. The last error is: %s", fault.text, error);
    } else {
        fault.steps[0].text =
            str_printf(d->arena, "%s (`journalctl -u pintle-kube-host -g '%s'` shows any error)",
                       fault.steps[0].text, logged);
    }
    diagnosis_add(d, fault);
}

bool diagnosis_has(const struct diagnoser *d, enum fault_kind kind, const char *host)
{
    for (size_t i = 0; i < d->out.n_faults; i++) {
        const struct fault *fault = &d->out.faults[i];
        if (fault->kind == kind && (host == NULL || str_eq(fault->host, host))) {
            return true;
        }
    }
    return false;
}

const char *const *diagnosis_servers(const struct diagnoser *d,
                                     bool (*test)(const struct diagnoser *d,
                                                  const struct host_row *row))
{
    const char **names = xarena_calloc(d->arena, d->out.n_servers + 1, sizeof(*names));
    for (size_t i = 0, n = 0; i < d->out.n_servers; i++) {
        if (test(d, &d->out.hosts[i])) {
            names[n++] = d->out.hosts[i].name;
        }
    }
    return names;
}

/* A plain `server`, which runs without `up`, has no host name in its files. It is recognised by the
 * member id in its store. */
bool diagnosis_is_own(const struct diagnoser *d, const struct host_row *row)
{
    const struct host_state *state = d->facts->own.state;
    return str_eq(row->name, d->own) || (row->entry != NULL && is_set(state->store_member) &&
                                         str_eq(row->entry->member, state->store_member));
}

bool diagnosis_needs_leader(const struct diagnoser *d)
{
    const struct host_state *state = d->facts->own.state;
    return d->serving == NULL && d->facts->own.runs &&
           (state->served.is_former ||
            (host_phase_of(state) == PHASE_JOINING && !state->has_served));
}

bool diagnosis_is_gone(const struct diagnoser *d, const struct host_row *row)
{
    return row->store <= STORE_DOWN && (str_in(row->name, d->facts->gone) ||
                                        (diagnosis_is_own(d, row) && diagnosis_needs_leader(d)));
}

struct fix diagnosis_if_gone(const struct diagnoser *d, const char *name)
{
    struct arena *a = d->arena;
    if (d->serving != NULL) {
        return (struct fix){FIX_REMOVE, .hosts = copy_of(a, STRINGS(d->serving_name)),
                            .names = copy_of(a, STRINGS(name))};
    }
    return (struct fix){FIX_STATUS_GONE, .hosts = copy_of(a, STRINGS(d->own)),
                        .names = string_list_with(a, d->facts->gone, name)};
}

/* --- whom to ask --- */

static const struct server_probe *probe_at(const struct cluster_facts *facts, const char *url)
{
    for (size_t i = 0; is_set(url) && i < facts->n_probes; i++) {
        if (str_eq(facts->probes[i].url, url)) {
            return &facts->probes[i];
        }
    }
    return NULL;
}

/* A host with an interrupted restore does call the servers if it has its keys, because the advice
 * for it depends on whether the other servers are still serving. */
bool diagnose_may_call(const struct host_state *state)
{
    enum host_phase phase = host_phase_of(state);
    if (phase == PHASE_HALF_JOINED && state->unread[STATE_IDENTITY] != NULL) {
        return true; /* host.json exists but cannot be read, so the join did finish */
    }
    return phase == PHASE_RESTORING ? state->has_served && state->has_keys
                                    : phase != PHASE_RESETTING && phase != PHASE_HALF_JOINED;
}

const char *const *diagnose_unasked(struct arena *a, const struct cluster_facts *facts)
{
    const char **urls = xarena_calloc(a, DIAGNOSE_PROBES_MAX + 1, sizeof(*urls));
    const char *const *listed = record_urls(a, diagnose_record(a, facts), facts->own.url);
    size_t n = 0;
    STRINGS_EACH (url, string_list_union(a, listed, facts->own.urls)) {
        if (facts->n_probes + n < DIAGNOSE_PROBES_MAX && is_set(*url) &&
            probe_at(facts, *url) == NULL) {
            urls[n++] = *url;
        }
    }
    return urls;
}

static bool is_of(const struct server_probe *probe, const struct cluster_record *record)
{
    return probe != NULL && probe->report != NULL && record != NULL &&
           str_eq(probe->report->record.id, record->id);
}

static bool shares_history(const struct server_probe *probe, const struct cluster_record *record)
{
    return is_of(probe, record) && history_compare(&probe->report->record, record) == 0;
}

/* The leader itself is preferred, because a follower may not have noticed yet that the leader is
 * gone. */
const struct server_probe *diagnose_serving(struct arena *a, const struct cluster_facts *facts)
{
    const struct cluster_record *record = diagnose_record(a, facts);
    const struct server_probe *best = NULL;
    for (const struct server_probe *p = facts->probes; p < facts->probes + facts->n_probes; p++) {
        if (shares_history(p, record) && p->report->has_leader &&
            (best == NULL || (p->report->leads && !best->report->leads))) {
            best = p;
        }
    }
    return best;
}

/* --- rows --- */

/* Returns the probe for a server of the record. Addresses can change, so it looks first for a
 * report with the server's member id, and only then for the probe of its URL. */
static const struct server_probe *probe_of(const struct diagnoser *d,
                                           const struct server_entry *entry)
{
    const struct cluster_facts *facts = d->facts;
    for (const struct server_probe *p = facts->probes; p < facts->probes + facts->n_probes; p++) {
        if (shares_history(p, d->out.record) && str_eq(p->report->member, entry->member)) {
            return p;
        }
    }
    bool is_here = !is_set(entry->url) || (str_eq(entry->name, d->own) && is_set(facts->own.url));
    /* For this host, use its current URL, since the one in the record may be out of date. */
    return probe_at(facts, is_here ? facts->own.url : entry->url);
}

static enum store_role role_of(const struct diagnoser *d, const struct host_row *row)
{
    const struct server_report *report = row->report;
    if (report != NULL) {
        const struct store_member *member =
            store_member_find(d->members->members, d->members->n_members, report->member);
        return !report->has_leader                 ? STORE_NO_LEADER
               : report->leads                     ? STORE_LEADER
               : member != NULL && member->learner ? STORE_LEARNER
                                                   : STORE_VOTER;
    }
    if (is_of(row->probe, d->out.record) && !shares_history(row->probe, d->out.record)) {
        return STORE_SPLIT;
    }
    const struct own_facts *own = &d->facts->own;
    if (row->probe != NULL && probe_may_await_quorum(row->probe)) {
        /* If this host has taken over the address of another server, the open peer port there is
         * its own, and must not make that server look alive too. */
        bool is_displaced = str_eq(row->probe->url, str_or(own->url, "")) &&
                            !diagnosis_is_own(d, row) && is_set(own->state->store_member) &&
                            record_server_of(d->out.record, own->state->store_member) != NULL;
        return row->checks->store_listens && !is_displaced ? STORE_WAITING
               : row->probe->is_starting                   ? STORE_UNKNOWN
                                                           : STORE_DOWN;
    }
    bool is_stopped = diagnosis_is_own(d, row) && host_has_joined(own->state) && !own->runs;
    return is_stopped ? STORE_DOWN : STORE_UNKNOWN;
}

static void add_server_rows(struct diagnoser *d)
{
    const struct cluster_record *record = d->out.record;
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        struct host_row *row = &d->out.hosts[d->out.n_hosts++];
        row->entry = &record->servers[i];
        row->name = row->entry->name;
        row->probe = probe_of(d, row->entry);
        row->checks = row->probe != NULL ? &d->facts->checks[row->probe - d->facts->probes] : NULL;
        if (shares_history(row->probe, record) &&
            str_eq(row->probe->report->member, row->entry->member)) {
            row->report = row->probe->report;
            d->members = d->members != NULL ? d->members : row->report;
        }
        row->store = role_of(d, row);
        if (row->store >= STORE_LEARNER && (d->serving_name == NULL || diagnosis_is_own(d, row))) {
            d->serving_name = row->name;
        }
    }
    d->out.n_servers = d->out.n_hosts;
}

static void add_node_rows(struct diagnoser *d)
{
    const struct cluster_facts *facts = d->facts;
    bool are_known = d->serving != NULL && !is_set(facts->nodes_error);
    for (size_t i = 0; !are_known && i < d->out.n_servers; i++) {
        d->out.hosts[i].node_state = is_set(d->out.record->pod_ranges) ? "unknown" : NULL;
    }
    for (size_t i = 0; are_known && i < facts->n_nodes; i++) {
        const struct server_entry *entry = record_server(d->out.record, facts->nodes[i].name);
        struct host_row *row =
            &d->out.hosts[entry != NULL ? (size_t)(entry - d->out.record->servers)
                                        : d->out.n_hosts++];
        row->name = facts->nodes[i].name;
        row->node = &facts->nodes[i];
        row->node_state = row->node->readiness != NODE_READY                   ? "NotReady"
                          : node_is_overdue(row->node) || row->node->is_silent ? "unknown"
                                                                               : "Ready";
    }
}

struct diagnosis diagnose(struct arena *a, const struct cluster_facts *facts)
{
    const char *name = facts->own.state->identity.name;
    struct diagnoser d = {
        .arena = a,
        .facts = facts,
        .own = is_set(name) ? name : "this host",
        .serving = diagnose_serving(a, facts),
        .out.record = diagnose_record(a, facts),
        .out.unchecked = facts->unchecked,
        .out.hosts = xarena_calloc(a, RECORD_SERVERS_MAX + facts->n_nodes, sizeof(struct host_row)),
    };
    d.members = d.serving != NULL ? d.serving->report : NULL;
    d.out.quorum = d.serving != NULL ? QUORUM_YES : QUORUM_UNKNOWN;
    add_server_rows(&d);
    add_node_rows(&d);
    if (!diagnose_own_host(&d)) {
        return d.out;
    }
    if (d.serving == NULL && d.out.n_servers == 0 && d.out.n_faults == 0) {
        ADD_FAULT(&d, FAULT_QUORUM_UNKNOWN, .text = "this host knows no server of its cluster yet",
                  .steps = {{FIX_WAIT, .text = "a server has started; " DIAGNOSE_JOURNAL
                                               " shows its progress"}});
    }
    if (d.out.record == NULL) {
        return d.out;
    }
    diagnose_histories(&d);
    for (const struct host_row *row = d.out.hosts; row < d.out.hosts + d.out.n_servers; row++) {
        if (row->report != NULL && !diagnosis_is_own(&d, row)) {
            diagnose_health(&d, row->name, &row->report->health);
            diagnose_exits(&d, row->name, &row->report->health, row->report->time_s);
        }
    }
    for (size_t i = 0; i < d.out.n_servers; i++) {
        if (d.out.hosts[i].report != NULL) {
            diagnose_server(&d, &d.out.hosts[i]);
        }
    }
    diagnose_quorum(&d);
    diagnose_bucket(&d);
    diagnose_settings(&d);
    diagnose_endpoint(&d);
    diagnose_nodes(&d);
    diagnose_services(&d);
    diagnose_apis(&d);
    diagnose_rotation(&d);
    diagnose_dns(&d);
    return d.out;
}
