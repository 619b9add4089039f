/* diagnose_history.c - split brain after a restore: servers that belong to another history than
 * this host (cluster/restore/history.h). Unless one side will follow the other by itself, the
 * operator has to choose whose data to keep. */
#include "base/timestamp.h"
#include "cluster/status/diagnose_internal.h"

#define KEEP_THIS "to keep this side's data and drop the other's"
#define KEEP_THAT "to keep that side's data and drop this one's"

const struct cluster_record *diagnose_record(struct arena *a, const struct cluster_facts *facts)
{
    const struct host_state *state = facts->own.state;
    const struct cluster_record *record = state->record;
    if (record == NULL) {
        return NULL;
    }
    const char *server = host_is_server(state) || state->has_store ? state->identity.name : NULL;
    const struct history_choice choice = history_choose(
        a, &(struct history_view){record, server, facts->probes, facts->n_probes, &state->served});
    record = choice.moves ? &choice.best->report->record : record;
    for (size_t i = 0; i < facts->n_probes; i++) {
        const struct server_report *report = facts->probes[i].report;
        if (report != NULL && history_compare(&report->record, record) == 0 &&
            record_is_newer(&report->record, record)) {
            record = &report->record;
        }
    }
    return record;
}

/* Whether the server of this report will move to a later history by itself. It decides from the
 * servers that its own record lists, so only their probes are used. */
static bool will_follow(const struct diagnoser *d, const struct server_report *report)
{
    const struct server_entry *entry = record_server_of(&report->record, report->member);
    const char *const *urls = record_urls(d->arena, &report->record, NULL);
    struct server_probe *probes = xarena_calloc(d->arena, d->facts->n_probes, sizeof(*probes));
    struct history_view view = {&report->record, entry != NULL ? entry->name : "", probes, 0,
                                &report->served};
    for (size_t i = 0; i < d->facts->n_probes; i++) {
        if (str_in(d->facts->probes[i].url, urls)) {
            probes[view.n_probes++] = d->facts->probes[i];
        }
    }
    return history_choose(d->arena, &view).moves;
}

/* The name that a server of another history has in its own record. The URL is added if that name
 * means a different host on this side. */
static const char *name_there(const struct diagnoser *d, const struct host_row *row)
{
    const struct server_report *report = row->probe->report;
    const struct server_entry *entry = record_server_of(&report->record, report->member);
    const char *name = entry != NULL ? entry->name : row->name;
    bool is_ambiguous = !str_eq(name, row->name) &&
                        (record_server(d->out.record, name) != NULL || str_eq(name, d->own));
    return is_ambiguous ? str_printf(d->arena, "%s at %s", name, row->probe->url) : name;
}

static const char *describe_side(struct arena *a, const struct cluster_record *record,
                                 const struct service_note *note, bool serves)
{
    int64_t written_s = service_note_for(a, note, record).written_s;
    char when[TIMESTAMP_BYTES] = "unknown";
    if (written_s > 0 && written_s < INT64_MAX / 1000000) {
        (void)timestamp_format(written_s * 1000000, TIMESTAMP_SECONDS, when);
    }
    return str_printf(a, "%s (last write: %s)", serves ? "serves" : "shows no quorum",
                      history_holds_only(record, record->history.digest) ? "none since its restore"
                                                                         : when);
}

/* Adds the fault for a server on the other side of a split. The main fix resets the losing host and
 * joins it to a side that has a leader. The alternative keeps the losing host's data instead, with
 * `restore --force`, which needs no leader. */
static void check_split(struct diagnoser *d, const struct host_row *row)
{
    struct arena *a = d->arena;
    const struct host_state *state = d->facts->own.state;
    const struct server_report *report = row->probe->report;
    bool serves = d->serving != NULL;
    const char *const *there = STRINGS(name_there(d, row));
    const char *const *here = STRINGS(serves ? d->serving_name : d->own);
    const char *text =
        str_printf(a, "the server %s. That side %s; this side %s",
                   history_compare(&report->record, d->out.record) < 0
                       ? "still has the cluster from before the restore"
                       : "was restored, and is a cluster of its own",
                   describe_side(a, &report->record, &report->served, report->has_leader),
                   describe_side(a, d->out.record,
                                 serves ? &d->serving->report->served : &state->served, serves));
    bool is_earlier = history_compare(&report->record, d->out.record) < 0;
    const char *lacks = is_earlier
                            ? history_lacks(a, &report->record, &report->served, d->out.record)
                            : history_lacks(a, d->out.record, &state->served, &report->record);
    if (lacks != NULL) {
        text = str_printf(a, "%s. %s side has later %s than the restore", text,
                          is_earlier ? "That" : "This", lacks);
    }
    struct fault fault = {FAULT_SPLIT, row->name, text, .steps = {{FIX_STATUS, .hosts = there}}};
    if (will_follow(d, report)) {
        fault.steps[0] = (struct fix){FIX_WAIT, .text = "it has followed the restore"};
    } else if (serves || report->has_leader) {
        const char *const *dropped = serves ? there : here;
        fault.steps_for = serves ? KEEP_THIS : KEEP_THAT;
        fault.steps[0] = (struct fix){FIX_RESET_FORCE, .hosts = dropped};
        fault.steps[1] =
            (struct fix){serves || host_is_server(state) ? FIX_JOIN_SERVER : FIX_JOIN_WORKER,
                         dropped, .names = serves ? here : there};
        fault.instead_for = serves ? KEEP_THAT : KEEP_THIS;
        fault.instead = (struct fix){serves || state->has_store ? FIX_RESTORE_FORCE : FIX_NONE,
                                     .hosts = dropped};
    }
    diagnosis_add(d, fault);
}

/* The second loop covers a serving server of the other side that has no row, because it answers at
 * an address which the record lacks, such as one from `up --peer`. */
void diagnose_histories(struct diagnoser *d)
{
    for (size_t i = 0; i < d->out.n_servers; i++) {
        if (d->out.hosts[i].store == STORE_SPLIT) {
            check_split(d, &d->out.hosts[i]);
        }
    }
    for (size_t i = 0; d->serving == NULL && i < d->facts->n_probes; i++) {
        const struct server_probe *p = &d->facts->probes[i];
        if (p->report != NULL && p->report->has_leader && !diagnosis_has(d, FAULT_SPLIT, NULL) &&
            str_eq(p->report->record.id, d->out.record->id)) {
            check_split(d, &(struct host_row){.name = p->url, .probe = p});
        }
    }
}
