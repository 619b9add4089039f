/* diagnose_settings.c - what all servers share: the settings, the cluster's name, and the keys. */
#include "base/shell_word.h"
#include "cluster/keys/rotation.h"
#include "cluster/status/diagnose_internal.h"

#define ENCRYPTION "encryption-provider-config"

/* Append the names of the flags that `x` has and `y` has not, or has with another digest. */
static const char *add_differences(struct arena *a, const char *names, const struct files_report *x,
                                   const struct files_report *y)
{
    STRINGS_EACH (line, x->flags) {
        const char *name = str_printf(a, "--%.*s", (int)strcspn(*line, "="), *line);
        if (!str_in(*line, y->flags) && !str_in(name, str_split(a, names, ' '))) {
            names = names[0] != '\0' ? str_printf(a, "%s %s", names, name) : name;
        }
    }
    return names;
}

static void compare(struct diagnoser *d, const struct host_row *first, const struct host_row *row)
{
    struct arena *a = d->arena;
    const struct files_report *x = &first->report->files;
    const struct files_report *y = &row->report->files;
    if (x->shares_settings || y->shares_settings || !str_eq(x->key, y->key) ||
        str_eq(x->settings, y->settings)) {
        return;
    }
    const char *names = add_differences(a, add_differences(a, "", x, y), y, x);
    const struct fix share = {FIX_COMMAND, STRINGS(first->name),
                              .text = "pintle-kube up --share-settings"};
    const struct fix align = {FIX_ACT, STRINGS(first->name, row->name),
                              .text = "give the servers the same values and files, with the "
                                      "encryption keys of all, and restart them"};
    bool can_share = first->entry->enrolled && row->entry->enrolled &&
                     !str_in("--" ENCRYPTION, str_split(a, names, ' '));
    struct fault fault = {FAULT_SETTINGS_DIFFER, row->name,
                          str_printf(a, "the server differs from %s in %s", first->name, names),
                          .steps = {align}};
    if (can_share) {
        fault.steps[0] = share;
        fault.instead = align;
    }
    diagnosis_add(d, fault);
}

static void check_server(struct diagnoser *d, const struct host_row *row)
{
    const struct files_report *files = &row->report->files;
    if (is_set(files->refused_edit)) {
        diagnosis_add_act(
            d, FAULT_EDIT_REFUSED, row->name,
            str_printf(d->arena, "an edited file is not in effect: %s", files->refused_edit),
            "correct the file, or undo the edit");
    }
    if (is_set(files->error)) {
        diagnosis_add_act(
            d, FAULT_SETTINGS_STUCK, row->name,
            str_printf(d->arena, "a change of the settings cannot go on: %s", files->error),
            "remove the cause; the server keeps trying");
    }
}

/* Reports a server without a report that holds up a change. Each stage of a change of encryption
 * keys waits for all servers, and the restarts for new settings wait for the holder of the restart
 * lock. */
static void check_absent(struct diagnoser *d, const struct host_row *row, bool changes_keys)
{
    bool has_lock = str_eq(str_or(d->out.record->files.restarting, ""), row->name);
    if (row->probe != NULL && (has_lock || changes_keys)) {
        ADD_FAULT(d, FAULT_SETTINGS_WAIT, row->name,
                  has_lock ? "the server has not come back from its restart for new "
                             "settings, and the others wait for it"
                           : "the change of the encryption keys waits for this server",
                  .steps = {{FIX_BRING_BACK, STRINGS(row->name)}},
                  .if_gone = diagnosis_if_gone(d, row->name));
    }
}

void diagnose_settings(struct diagnoser *d)
{
    const struct host_row *end = d->out.hosts + d->out.n_servers;
    const struct host_row *first = NULL;
    bool shares = false;
    bool changes_keys = false;
    for (const struct host_row *row = d->out.hosts; row < end; row++) {
        if (row->report != NULL && is_set(row->report->files.settings)) {
            first = first != NULL ? first : row;
            shares = shares || row->report->files.shares_settings;
            changes_keys = changes_keys || is_set(row->report->files.encryption);
            compare(d, first, row);
            check_server(d, row);
        }
    }
    for (const struct host_row *row = d->out.hosts; shares && row < end; row++) {
        if (row->report == NULL) {
            check_absent(d, row, changes_keys);
        }
    }
}

/* Returns why the cluster's endpoint is certainly wrong, or NULL. Silence is no proof, because many
 * NATs do not let the hosts behind them reach their public address. */
static const char *objection(const struct diagnoser *d, const struct server_probe *probe)
{
    if (probe->report != NULL) {
        const char *id = probe->report->record.id;
        return is_set(id) && !str_eq(id, d->out.record->id) ? "another cluster answers" : NULL;
    }
    bool is_certain = probe->outcome == CALL_PORT_CLOSED || probe->outcome == CALL_UNTRUSTED ||
                      probe->is_unresolved;
    return is_certain ? probe->error : NULL;
}

void diagnose_endpoint(struct diagnoser *d)
{
    const char *endpoint = d->serving != NULL ? str_or(d->out.record->endpoint, "") : "";
    for (size_t i = 0; i < d->facts->n_probes && is_set(endpoint); i++) {
        const struct server_probe *probe = &d->facts->probes[i];
        const char *reason = str_eq(probe->url, endpoint) ? objection(d, probe) : NULL;
        if (reason != NULL) {
            ADD_FAULT(
                d, FAULT_ENDPOINT_WRONG, "",
                str_printf(d->arena, "the endpoint %s leads to no server: %s", endpoint, reason),
                .steps = {
                    {FIX_ACT,
                     .text = "point that name at a server that runs, or give another --endpoint"}});
        }
    }
}

/* A key rotation in progress is a fault only if it is held up by more than its own rewriting of
 * objects. */
void diagnose_rotation(struct diagnoser *d)
{
    struct arena *a = d->arena;
    const struct rotation_progress *progress = &d->out.record->rotation;
    if (d->serving == NULL || !is_set(progress->reason) ||
        str_eq(progress->reason, ROTATION_REWRITES)) {
        return;
    }
    const char *name = str_or(progress->waits_for, "");
    const char *const *host = STRINGS(name);
    const char *const *server = STRINGS(d->serving_name);
    struct fault fault = {
        FAULT_ROTATION_WAITS,
        name,
        str_printf(a, "the rotation of the keys is held up: %s",
                   rotation_describe_wait(a, progress)),
        .steps = {{FIX_ACT, .text = "remove that cause; the rotation then goes on by itself"}},
    };
    bool is_server = record_server(d->out.record, name) != NULL;
    if (is_set(name) && (!is_server || str_eq(progress->reason, ROTATION_SILENT))) {
        fault.steps[0] = (struct fix){FIX_BRING_BACK, .hosts = host};
        fault.if_gone = diagnosis_if_gone(d, name);
    }
    if (is_set(name) && !is_server) {
        fault.instead = (struct fix){
            FIX_COMMAND, .hosts = server,
            .text = str_printf(a, "pintle-kube rotate --leave-behind %s", shell_word(a, name))};
        fault.instead_for = "to go on without it";
    }
    diagnosis_add(d, fault);
}
