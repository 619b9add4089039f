/* state_files.c - see state_files.h. */
#include "cluster/host/act/state_files.h"

#include <inttypes.h>

#include "api/kube/object/json.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/up/act/flags_file.h"
#include "node/kubelet/host/address.h"
#include "recovery/migrate/layout.h"
#include "wal/wal.h"

#define MACHINE_ID_BYTES 32u

/* The content of DATADIR_RESTORING for each task. A stored file may also be empty. */
static const char *const task_names[] = {
    [TASK_RESTORE] = "",          [TASK_RESTORE_FILE] = "file", [TASK_RESTORE_STORE] = "store",
    [TASK_RESTORE_COPY] = "copy", [TASK_RESET] = "reset",
};

static enum host_task task_of(struct arena *a, const struct host *host, const char **error)
{
    if (!datadir_find(a, host, DATADIR_RESTORING, error)) {
        return TASK_NONE;
    }
    const char *name = (const char *)datadir_read(a, host, DATADIR_RESTORING, error).data;
    if (*error != NULL) {
        /* Assume the worst case, in which neither the store nor the keys can be trusted. */
        return TASK_RESTORE_FILE;
    }
    for (enum host_task task = TASK_RESTORE; task <= TASK_RESET; task++) {
        if (str_eq(name, task_names[task])) {
            return task;
        }
    }
    return TASK_RESTORE;
}

static const char *store_member_of(struct arena *a, const struct host *host)
{
    struct wal_identity id;
    bool has_entries = false;
    struct err_ctx ec = {{0}};
    enum err e = wal_identity_of(vfs_real(), datadir_path(a, host, "store/" LAYOUT_WAL), &id,
                                 &has_entries, &ec);
    return e == OK ? str_printf(a, "%" PRIx64, id.member_id) : "";
}

/* Recovers a server's identity when host.json cannot be read. The record lists each server's name
 * beside the id of its member, and the store's log has that id. */
static struct host_identity identity_by_record(struct arena *a, const struct host_state *state)
{
    struct host_identity identity = host_state_empty(a).identity;
    const struct server_entry *entry = state->record != NULL && is_set(state->store_member)
                                           ? record_server_of(state->record, state->store_member)
                                           : NULL;
    if (entry != NULL && entry->enrolled) {
        identity.name = entry->name;
        identity.role = "server";
    }
    return identity;
}

static struct host_state read_state(struct arena *a, const struct host *host)
{
    struct host_state state = host_state_empty(a);
    const char **unread = state.unread;
    const char **other = &unread[STATE_OTHER];
    struct cluster_record *record = NULL;
    struct val *flags = NULL;
    unread[STATE_IDENTITY] = host_identity_load(a, host, &state.identity);
    unread[STATE_RECORD] = record_load(a, datadir_path(a, host, DATADIR_RECORD), &record);
    unread[STATE_FLAGS] = flags_file_load(a, host, &flags);
    const char *own =
        datadir_find(a, host, "authority/ca.crt", other) ? "authority/ca.crt" : DATADIR_CA;
    state.record = record;
    state.served = service_note_load(a, host, &unread[STATE_SERVED]);
    state.unfinished = task_of(a, host, &unread[STATE_TASK]);
    state.has_store = datadir_has_store(a, host);
    state.has_store_folder = datadir_find(a, host, "store", other);
    state.store_member = state.has_store ? store_member_of(a, host) : "";
    state.authority = str_or(pki_fingerprint(a, datadir_read(a, host, own, other)), "");
    state.has_keys = datadir_find(a, host, "authority/sa.key", other);
    state.has_served = datadir_find(a, host, "pki/issued-for", other);
    state.has_host_key = datadir_find(a, host, DATADIR_KEY ".key", other);
    state.has_credentials = datadir_find(a, host, DATADIR_CA, other);
    state.has_flags = datadir_find(a, host, DATADIR_FLAGS, other);
    state.runs_node = val_bool_or(flags, "node", unread[STATE_FLAGS] == NULL);
    state.node_has_run = datadir_find(a, host, DATADIR_NODE_TRACE, other);
    if (unread[STATE_IDENTITY] != NULL) {
        state.identity = identity_by_record(a, &state);
    }
    state.is_clone = host_has_joined(&state) && host_is_copy(a, host, &unread[STATE_MACHINE]);
    return state;
}

const char *host_state_load(struct arena *a, const struct host *host, struct host_state *out)
{
    const struct host_state state = read_state(a, host);
    const char *error = host_unread_error(&state);
    if (error == NULL) {
        *out = state;
    }
    return error;
}

/* The state is read a second time before any file counts as unreadable, so that a transient error
 * does not change the plan. */
const char *host_state_salvage(struct arena *a, const struct host *host, struct host_state *out)
{
    if (host_state_load(a, host, out) == NULL) {
        return NULL;
    }
    const char *error = NULL;
    datadir_find(a, host, ".", &error);
    *out = error == NULL ? read_state(a, host) : host_state_empty(a);
    return error;
}

const char *host_identity_load(struct arena *a, const struct host *host, struct host_identity *out)
{
    const char *path = datadir_path(a, host, DATADIR_HOST);
    struct slice text = slice_str("");
    struct err_ctx ec = {{0}};
    const char *error = NULL;
    bool exists = datadir_find(a, host, DATADIR_HOST, &error);
    if (error != NULL) {
        return error;
    }
    if (exists && str_read_file(a, path, &text, &ec) != OK) {
        return str_copy(a, ec.text);
    }
    *out = (struct host_identity){0};
    ASSERT(shape_decode(a, host_identity_shape, kube_json_parse(a, text, NULL), out));
    return exists && out->name[0] == '\0' ? str_printf(a, "%s names no host", path) : NULL;
}

const char *host_identity_save(struct arena *a, const struct host *host,
                               const struct host_identity *identity)
{
    return datadir_write_json(a, host, DATADIR_HOST,
                              shape_encode(a, host_identity_shape, identity));
}

const char *host_task_save(struct arena *a, const struct host *host, enum host_task task)
{
    return task != TASK_NONE
               ? datadir_write(a, host, DATADIR_RESTORING, slice_str(task_names[task]))
               : datadir_remove(a, host, DATADIR_RESTORING);
}

struct service_note service_note_load(struct arena *a, const struct host *host, const char **error)
{
    struct service_note note = {0};
    ASSERT(shape_decode(a, service_note_shape,
                        kube_json_parse(a, datadir_read(a, host, DATADIR_SERVED, error), NULL),
                        &note));
    return note;
}

const char *service_note_save(struct arena *a, const struct host *host,
                              const struct service_note *note)
{
    return datadir_write_json(a, host, DATADIR_SERVED, shape_encode(a, service_note_shape, note));
}

/* The machine id, or "" if it would not outlast a reboot. With a read-only /etc, systemd makes up
 * an id at each boot, and keeps it in /run/machine-id. */
static const char *machine_id(struct arena *a, const char **error)
{
    const char *id = str_trim(a, file_read_text(a, "/etc/machine-id", error));
    bool lasts = strlen(id) == MACHINE_ID_BYTES &&
                 !str_eq(id, str_trim(a, file_read_text(a, "/run/machine-id", error)));
    return lasts ? id : "";
}

struct machine host_machine(struct arena *a, const char **error)
{
    const char *address = host_is_connected(a, false)  ? host_address(a, false)
                          : host_is_connected(a, true) ? host_address(a, true)
                                                       : "";
    return (struct machine){.id = machine_id(a, error), .address = address};
}

struct identity identity_load(struct arena *a, const struct host *host, const char **error)
{
    struct identity identity = {0};
    const struct val *tree =
        kube_json_parse(a, datadir_read(a, host, DATADIR_IDENTITY, error), NULL);
    ASSERT(shape_decode(a, identity_shape, tree, &identity));
    return identity;
}

const char *identity_save(struct arena *a, const struct host *host, const struct identity *identity)
{
    struct slice text = slice_str(
        str_printf(a, "%s\n", kube_json_text(a, shape_encode(a, identity_shape, identity))));
    return datadir_update(a, host, DATADIR_IDENTITY, text);
}

bool host_is_copy(struct arena *a, const struct host *host, const char **error)
{
    const struct identity identity = identity_load(a, host, error);
    return identity_is_copy(&identity, host_machine(a, error));
}
