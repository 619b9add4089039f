/* restore.c - see restore.h. */
#include "cluster/restore/act/restore.h"

#include <unistd.h>

#include "api/age/age.h"
#include "api/kube/object/json.h"
#include "api/kube/object/words.h"
#include "api/tls/pki.h"
#include "base/files.h"
#include "cluster/host/act/call.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/state_files.h"
#include "cluster/keys/act/keys.h"
#include "cluster/record/requested.h"
#include "cluster/settings/act/shared.h"
#include "cluster/system/server_user.h"
#include "cluster/system/store_files.h"
#include "cluster/up/act/flags_file.h"
#include "recovery/backup/attachment.h"
#include "recovery/backup/label.h"

/* Flags in the backup that a new host does not take over. They describe the original host, or name
 * a file whose content is now in authority/, or a bucket, which the record has too. */
static const char *const local_flags[] = {
    "name",       "advertise-address", "bind-address",       "encryption-provider-config",
    "backup-url", "backup-recipients", "backup-unencrypted", "share-bucket",
    NULL};

static void drop_words(struct arena *a, struct val *flags, const char *name,
                       const char *const *prefixes)
{
    struct val *kept = val_new_list(a);
    STRINGS_EACH (word, flags_file_words(a, val_get(flags, name))) {
        bool stays = true;
        STRINGS_EACH (prefix, prefixes) {
            stays = stays && !str_starts(*word, *prefix);
        }
        if (stays) {
            val_push(kept, val_new_str(a, *word));
        }
    }
    val_put(a, flags, name, kept->len > 0 ? kept : NULL);
}

/* The flags that a new host takes from the backup. A copy gets `node: false`, so that none of the
 * original's pods starts. */
static struct val *restored_flags(struct arena *a, struct restore_job *job)
{
    const struct val *attached = val_at(job->attachment, "flags");
    struct val *flags = val_is(attached, VAL_MAP) ? val_clone(a, attached) : val_new_map(a);
    drop_words(a, flags, "node-flag",
               STRINGS("--node-ip", "--node-external-ip", "--hostname-override"));
    val_remove_all(flags, local_flags);
    if (job->request.copy) {
        drop_words(a, flags, "store-flag",
                   STRINGS("--snapshot-url", "--snapshot-recipients", "--snapshot-dir"));
        val_remove(flags, "tls-san");
        val_remove(flags, "endpoint");
        val_put(a, flags, "node", val_new_bool(a, false));
    }
    return flags;
}

static void name_replaced_keys(struct arena *a, const struct host *host, struct restore_job *job,
                               const char **error)
{
    const struct val *paths = keys_replaced_encryption(a, host, error);
    if (paths->len > 0) {
        words_add(a, job->notices,
                  "This file holds no keys, and this host's encryption keys have changed. If "
                  "Secrets cannot be read, give `pintle-kube up --encryption-provider-config` "
                  "the keys that were in use when the file was made:");
    }
    VAL_EACH (path, paths) {
        words_add(a, job->notices, str_printf(a, "  %s", path->string));
    }
}

/* Decides which of the backup's keys and settings are restored, and adds notices about that. It
 * runs before anything is changed. */
static const char *choose_keys(struct arena *a, const struct host *host, struct restore_job *job)
{
    const char *error = NULL;
    if (job->request.file != NULL && !job->request.copy) {
        const struct val *kept =
            rotation_keep_later_keys(a, host, job->payload.keys, job->later_keys, &error);
        const char *text = rotation_describe_restore(a, host, job->payload.keys, kept, &error);
        STRINGS_EACH (line, str_split(a, text, '\n')) {
            words_add(a, job->notices, *line);
        }
        job->payload.keys = kept;
        const struct val *keys = keys_keep_settings(a, host, job->payload.keys, &error);
        if (keys != job->payload.keys) {
            words_add(a, job->notices,
                      "The servers did not share their settings when this backup was made, so "
                      "the settings stay as they are.");
        }
        job->payload.keys = keys;
        if (keys == NULL) {
            name_replaced_keys(a, host, job, &error);
        }
    }
    return error;
}

static void describe_access(struct arena *a, struct restore_job *job)
{
    const struct revocations *backup = job->request.content.revocations;
    const struct revocations_found *found = &job->payload.revocations;
    if (job->request.file == NULL || job->request.copy) {
        return;
    }
    STRINGS_EACH (line, backup != NULL ? revocations_describe(a, backup, found->newest,
                                                              job->request.backup_access)
                                       : NULL) {
        words_add(a, job->notices, *line);
    }
    if (found->unread != NULL) {
        words_addf(a, job->notices, "Warning: this host's latest revocations may be missing: %s",
                   found->unread);
    }
    words_add(a, job->notices,
              "Roles, bindings, service accounts and all other objects are data, and have gone "
              "back to the backup.");
}

/* A backup of 0.7 has its bucket only among the flags. If its recipients are in a file that this host
 * lacks, the server uploads nothing in their place, and `status` has a fault. */
static struct cluster_record *record_in(struct arena *a, const struct val *attachment)
{
    struct cluster_record *record = record_decode(a, val_at(attachment, "record"));
    const struct val *flags = val_at(attachment, "flags");
    const struct val *plain = val_at(flags, "backup-unencrypted");
    const struct bucket_flags former =
        bucket_flags_of(a, val_str(flags, "backup-url"),
                        age_recipients_text(a, val_str(flags, "backup-recipients")),
                        val_bool(plain, "") || val_str_is(plain, "", "true"));
    if (record != NULL && record->servers[0].enrolled && bucket_setting_of(record).serial == 0) {
        bucket_setting_apply(record, &former, "");
    }
    return record;
}

const char *restore_open(struct arena *a, const struct host *host, struct restore_job *job)
{
    struct bytes text = {0};
    struct err_ctx ec = {{0}};
    enum err e = job->snapshot != NULL ? attachment_read(job->snapshot, &text, &ec) : OK;
    job->attachment = kube_json_parse(a, slice_str(str_take_bytes(a, &text)), NULL);
    job->notices = val_new_list(a);
    if (e != OK && e != ERR_NOT_FOUND) {
        return str_copy(a, ec.text);
    }
    if (job->snapshot != NULL && access(job->snapshot, R_OK) != 0) {
        return file_error(a, "open", job->snapshot);
    }
    struct restore_request *request = &job->request;
    request->record = record_in(a, job->attachment);
    job->payload.keys = request->record != NULL ? val_at(job->attachment, "keys") : NULL;
    request->authority =
        str_or(pki_fingerprint(a, keys_file(a, job->payload.keys, "authority/ca.crt")), "");
    request->has_flags =
        request->record != NULL && val_is(val_at(job->attachment, "flags"), VAL_MAP);
    request->random = shared_random(a);
    struct backup_label label = {0};
    e = job->snapshot != NULL ? backup_label_load(job->snapshot, &label, &ec) : OK;
    if (e != OK && e != ERR_NOT_FOUND) {
        return str_copy(a, ec.text);
    }
    if (label.unconfirmed) {
        words_add(a, job->notices,
                  "No quorum has confirmed this backup; other servers may have had later writes.");
    }
    return host_state_salvage(a, host, &job->state);
}

/* Probes the cluster's servers, to see whether any still works. The backup's keys are unpacked into
 * a folder of their own, which also tests them. A host without keys of its own calls the servers
 * with those. */
static const char *ask_servers(struct arena *a, const struct host *host, struct restore_job *job)
{
    struct host unpacked = *host;
    unpacked.config.data_dir = datadir_path(a, host, DATADIR_UNPACKED);
    struct kube_client client = {0};
    const char *error = NULL;
    const struct val *keys =
        rotation_keep_later_keys(a, &unpacked, job->payload.keys, job->later_keys, &error);
    if (error == NULL && job->request.record != NULL) {
        error = keys_unpack(a, &unpacked, keys);
    }
    const struct cluster_record *servers = restore_servers(&job->state, &job->request);
    if (error != NULL || servers == NULL) {
        return error;
    }
    bool has_own = job->state.has_keys && job->state.unfinished == TASK_NONE;
    error = cluster_connect(a, has_own || job->request.record == NULL ? host : &unpacked, &client);
    /* This host's own keys are damaged, so try the backup's. */
    if (error != NULL && has_own && job->request.record != NULL) {
        kube_client_deinit(&client);
        client = (struct kube_client){0};
        error = cluster_connect(a, &unpacked, &client);
    }
    if (error == NULL) {
        const struct survey survey = survey_servers(a, host, &client, servers, NULL);
        job->request.probes = survey.probes;
        job->request.n_probes = survey.n;
    }
    kube_client_deinit(&client);
    return job->request.force ? NULL : error;
}

static const char *execute(struct arena *a, const struct host *host, struct restore_job *job,
                           const struct host_plan *plan)
{
    size_t failed = 0;
    const char *error = host_execute(a, host, plan, &job->payload, &failed);
    if (error == NULL) {
        describe_access(a, job);
        return job->payload.keys != NULL ? server_user_forget(a, host) : NULL;
    }
    const struct host_plan undo = restore_undo(&job->state, plan, failed);
    const char *outcome = host_execute(a, host, &undo, &job->payload, NULL);
    if (outcome == NULL) {
        job->has_stopped = host_plan_has_before(plan, failed, HOST_STOP_SERVICE);
        outcome = "nothing was restored";
    }
    return str_printf(a, "%s: %s", outcome, error);
}

/* Whether the restored store should compress its values, as the server will want when it starts. An
 * error in reading the host's flags is ignored here, because `up` reports it. */
static bool compresses_store(struct arena *a, const struct host *host,
                             const struct restore_job *job)
{
    struct val *kept = NULL;
    bool has_kept = job->payload.flags == NULL && flags_file_load(a, host, &kept) == NULL;
    const struct val *words = val_at(has_kept ? kept : job->payload.flags, "store-flag");
    return requested_compression(job->request.content.compresses, flags_file_words(a, words));
}

static const char *plan_and_execute(struct arena *a, const struct host *host,
                                    struct restore_job *job)
{
    const char *file = job->payload.store_file;
    const char *error = file != NULL ? store_files_read(a, file, &job->request.content) : NULL;
    revocations_add(&job->payload.revocations, job->request.content.revocations);
    if (error == NULL && job->request.content.cluster != NULL && !job->request.copy) {
        restore_find_later(a, host, job);
    }
    if (error == NULL) {
        error = ask_servers(a, host, job);
    }
    if (error != NULL) {
        return str_printf(a, "nothing was restored: %s", error);
    }
    job->request.now_s = pki_now_s();
    const struct host_plan plan = restore_plan(a, &job->state, &job->request);
    if (plan.refusal != NULL) {
        return plan.refusal;
    }
    job->payload.flags = host_plan_has(&plan, HOST_SAVE_FLAGS) ? restored_flags(a, job) : NULL;
    job->payload.attachment = job->attachment;
    job->payload.compresses_store = compresses_store(a, host, job);
    error = choose_keys(a, host, job);
    if (error != NULL) {
        return str_printf(a, "nothing was restored: %s", error);
    }
    bool had_folder = datadir_has(a, host, "store");
    error = execute(a, host, job, &plan);
    store_files_unstage(a, host);
    if (!had_folder) {
        (void)rmdir(datadir_path(a, host, "store")); /* fails if the folder now has the store */
    }
    return error;
}

/* The plan is first made without probes, so that whatever can be refused without a call is refused
 * before any file is created. */
const char *restore_apply(struct arena *a, const struct host *host, struct restore_job *job)
{
    const char *folder = datadir_path(a, host, DATADIR_UNPACKED);
    const char *error = restore_plan(a, &job->state, &job->request).refusal;
    if (error != NULL) {
        return error;
    }
    error = datadir_take_folder(a, folder);
    if (error != NULL) {
        return error;
    }
    error = plan_and_execute(a, host, job);
    files_remove(folder);
    return error;
}
