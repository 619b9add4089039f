/* execute.c - see execute.h. */
#include "cluster/host/act/execute.h"

#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/service.h"
#include "cluster/host/act/state_files.h"
#include "cluster/host/act/supervisor.h"
#include "cluster/keys/act/authority.h"
#include "cluster/keys/act/credentials.h"
#include "cluster/keys/act/keys.h"
#include "cluster/keys/act/set_aside.h"
#include "cluster/keys/rotation.h"
#include "cluster/members/act/join.h"
#include "cluster/runtime/act/registries.h"
#include "cluster/runtime/act/runtime_service.h"
#include "cluster/settings/act/settings.h"
#include "cluster/system/bucket.h"
#include "cluster/system/store_files.h"
#include "cluster/up/act/flags_file.h"

const char *const datadir_own_files[] = {
    DATADIR_RECORD,   "authority",    "pki",           "admin.kubeconfig",
    DATADIR_FLAGS,    DATADIR_SERVED, DATADIR_PENDING, DATADIR_ERRORS,
    DATADIR_UNPACKED, DATADIR_SHARED, BUCKET_KEYS_SUM, BUCKET_DOWNLOAD,
    DATADIR_LOCK,     "node",         REGISTRIES_KEPT, NULL};

static const char *save_flags(struct arena *a, const struct host *host,
                              const struct host_payload *payload)
{
    struct val *flags = val_clone(a, payload->flags);
    const char *error = settings_unpack(a, host, payload->attachment, flags);
    return error != NULL ? error : flags_file_save(a, host, flags);
}

static bool is_credential(const char *name)
{
    return strstr(name, "ca.") != NULL || str_starts(name, "ca-") || str_starts(name, "sa.") ||
           str_ends(name, ROTATION_SPARE_KEY) || strstr(name, "ca-spare") != NULL;
}

/* For `restore --copy`: saves the backup's keys, but keeps this host's new CAs and token key. With
 * the original's, an administrator of the copy could act in the original cluster. */
static const char *save_data_keys(struct arena *a, const struct host *host, const struct val *keys)
{
    struct val *mixed = NULL;
    const char *error = keys_pack(a, host, &mixed);
    VAL_EACH (file, error == NULL ? keys : NULL) {
        if (!is_credential(file->key)) {
            val_put(a, mixed, file->key, val_copy(a, file));
        }
    }
    if (error != NULL) {
        return error;
    }
    keys_drop_from_set(a, mixed, is_credential);
    return keys_unpack(a, host, mixed);
}

static const char *drop_certificate(struct arena *a, const struct host *host)
{
    const char *error = set_aside_of_node(a, host);
    error = error != NULL ? error : datadir_remove(a, host, DATADIR_IDENTITY);
    return error != NULL ? error : datadir_remove(a, host, DATADIR_KEY ".crt");
}

/* Whether `name` is the temporary file of one of our own. A crash during a write leaves
 * NAME.PID.tmp behind, which may hold a key. */
static bool is_temporary(struct arena *a, const char *name)
{
    const char *pid =
        str_ends(name, ".tmp") ? memrchr(name, '.', strlen(name) - strlen(".tmp")) : NULL;
    const char *stem = pid != NULL ? str_of_slice(a, slice_of(name, (size_t)(pid - name))) : "";
    return str_in(stem, datadir_own_files) ||
           str_in(stem, STRINGS(DATADIR_HOST, DATADIR_RESTORING));
}

static const char *drop_files(struct arena *a, const struct host *host)
{
    const char *error = set_aside_for_reset(a, host);
    STRINGS_EACH (name, file_list(a, datadir_path(a, host, ""), &error)) {
        if (error == NULL && (str_starts(*name, KEYS_REPLACED) || is_temporary(a, *name))) {
            error = datadir_remove(a, host, *name);
        }
    }
    if (error != NULL) {
        return error;
    }
    STRINGS_EACH (name, datadir_own_files) {
        error = datadir_remove(a, host, *name);
        if (error != NULL) {
            return error;
        }
    }
    return NULL;
}

/* Stops `up`, and then locks the data directory. The lock fails if a plain `server` uses the
 * directory, which only its operator can stop. */
static const char *stop_service(struct arena *a, const struct host *host, bool disables, int *lock)
{
    const char *error = service_stop(a, host, disables);
    return error != NULL ? error : datadir_lock(a, host, lock);
}

static const char *leave(struct arena *a, const struct host *host, bool *has_left)
{
    struct host_identity identity;
    const char *error = host_identity_load(a, host, &identity);
    if (error == NULL) {
        error = host_remove(a, host, identity.name, true);
    }
    *has_left = error == NULL;
    return error;
}

static const char *set_store_aside(struct arena *a, const struct host *host,
                                   struct host_payload *payload)
{
    const char *error = revocations_keep(a, host, &payload->revocations);
    return error != NULL ? error : store_files_set_aside(a, host, &payload->aside);
}

/* If only the log cannot be read here, the position is too early, and other servers keep their
 * data. Any other error also ends the recovery. */
static const char *refound_store(struct arena *a, const struct host *host, uint64_t bump,
                                 struct host_payload *payload)
{
    /* The log may end with a revocation that the file has yet to get. */
    const char *error = revocations_keep(a, host, &payload->revocations);
    payload->taken = payload->revocations.position;
    return error != NULL ? error
                         : store_files_refound(a, host, bump, &payload->aside, &payload->revision);
}

static const char *save_record(struct arena *a, const struct host *host,
                               const struct cluster_record *planned,
                               const struct host_payload *payload)
{
    struct cluster_record *record = record_copy(a, planned);
    if (is_set(payload->taken.history)) {
        history_take(record, payload->taken);
    }
    return record_save(a, datadir_path(a, host, DATADIR_RECORD), record);
}

const char *host_act(struct arena *a, const struct host *host, const struct host_action *action,
                     struct host_payload *payload)
{
    switch (action->kind) {
    case HOST_MARK:
        return host_task_save(a, host, action->task);
    case HOST_SAVE_IDENTITY:
        return host_identity_save(a, host, action->identity);
    case HOST_SAVE_RECORD:
        return save_record(a, host, action->record, payload);
    case HOST_SAVE_SERVED:
        return service_note_save(a, host, action->served);
    case HOST_SAVE_FLAGS:
        return save_flags(a, host, payload);
    case HOST_SAVE_CREDENTIALS:
        return credentials_keep(a, host, payload->request, payload->answer);
    case HOST_SAVE_KEYS:
        return keys_unpack(a, host, payload->keys);
    case HOST_SAVE_DATA_KEYS:
        return save_data_keys(a, host, payload->keys);
    case HOST_CREATE_KEYS:
        return authority_ensure(a, host,
                                (struct authority_options){
                                    .may_create = true, .replaces_lost = true, .is_for_up = true});
    case HOST_DROP_CERTIFICATE:
        return drop_certificate(a, host);
    case HOST_DROP_IDENTITY:
        return datadir_remove(a, host, DATADIR_HOST);
    case HOST_DROP_FILES:
        return drop_files(a, host);
    case HOST_STAGE_STORE:
        return store_files_stage(a, host, payload->store_file, payload->store_has_checksum,
                                 payload->compresses_store, action->number);
    case HOST_SET_STORE_ASIDE:
        return set_store_aside(a, host, payload);
    case HOST_INSTALL_STORE:
        return store_files_install(a, host);
    case HOST_REFOUND_STORE:
        return refound_store(a, host, action->number, payload);
    case HOST_DROP_STORE:
        return store_files_drop(a, host);
    case HOST_STOP_SERVICE:
    case HOST_DISABLE_SERVICE:
        return stop_service(a, host, action->kind == HOST_DISABLE_SERVICE, &payload->lock);
    case HOST_LEAVE:
        return leave(a, host, &payload->has_left);
    case HOST_DROP_BACKUPS:
        return host_drop_backups(a, host, payload->has_left, &payload->has_dropped_backups);
    case HOST_CLEAN_NODE:
        return child_clean_node(a, host, CHILD_CLEANUP_MS);
    case HOST_DROP_RUNTIME:
        return runtime_remove(a, host);
    case HOST_START_NODE:
    case HOST_STOP_NODE:
    case HOST_START_SERVER:
    case HOST_STOP_SERVER:
    case HOST_KILL_SERVER:
    case HOST_ASK_MEMBERSHIP:
    case HOST_READY:
    case HOST_WARN:
    case HOST_GIVE_UP:
        break;
    }
    return "only the supervisor can do that";
}

const char *host_execute(struct arena *a, const struct host *host, const struct host_plan *plan,
                         struct host_payload *payload, size_t *failed)
{
    for (size_t i = 0; i < plan->n_actions; i++) {
        const struct host_action *action = &plan->actions[i];
        const char *error = host_act(a, host, action, payload);
        if (error != NULL && action->may_fail) {
            log_warn(host->log, "going on after a failure",
                     F_STR("step", host_action_name(action->kind)), F_STR("error", error));
        } else if (error != NULL) {
            if (failed != NULL) {
                *failed = i;
            }
            return error;
        }
    }
    return plan->refusal;
}
