/* server_user.c - see server_user.h. */
#include "cluster/system/server_user.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "api/kube/object/yaml.h"
#include "base/broker.h"
#include "base/files.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/privileges.h"
#include "cluster/keys/act/authority.h"
#include "cluster/record/act/bucket_target.h"
#include "cluster/settings/act/settings.h"
#include "cluster/settings/act/shared.h"
#include "cluster/settings/encryption.h"
#include "cluster/system/sandbox.h"
#include "cluster/up/act/flags_file.h"
#include "recovery/migrate/layout.h"

#define ACCOUNT "pintle-kube"
/* The first user ID to try if there is no such account. Neither Debian nor systemd hands out 65520
 * to 65533. */
#define SPARE_ID 65520u
#define NOTE "node/server-user"
#define AS_USER "user "
#define AS_ROOT "root "
#define LOGS "logs"
/* Enough for the admission configuration, which names a plugin's file, which names a kubeconfig. */
#define DOCUMENT_DEPTH_MAX 3u
#define DOCUMENT_BYTES_MAX (1 << 20) /* a larger file is no configuration */
#define FOLDER_DEPTH_MAX 8u
#define ANSWER_POLL_MS 20u
#define IS_MOUNT_ROOT 0x2000u /* STATX_ATTR_MOUNT_ROOT, which older systems lack */

static const char *const own_folders[] = {"authority",    "pki",          "store", DATADIR_BACKUPS,
                                          DATADIR_SHARED, DATADIR_ERRORS, LOGS,    NULL};

struct trial {
    const struct host *host;
    struct sandbox box;
    struct needs needs;
    bool trusts_server; /* also count the needs in files that an unprivileged server can write */
};

static const char *real_path(struct arena *a, const char *path)
{
    return realpath(path, xarena_alloc(a, PATH_MAX));
}

/* Returns the content of NOTE. If it cannot be read, the safe assumption is made: the server has
 * run without root, so its files are not trusted. */
static const char *note_of(struct arena *a, const struct host *host)
{
    const char *error = NULL;
    const char *note = (const char *)datadir_read(a, host, NOTE, &error).data;
    return error != NULL ? AS_USER ACCOUNT : note;
}

/* --- in the sandbox --- */

/* Whether the user can create files in `folder`. If that is missing, the user must be able to
 * create it in its nearest existing ancestor. */
static bool can_fill(struct arena *a, const char *folder)
{
    return (access(folder, F_OK) == 0 || errno == ENOENT) &&
           access(path_nearest(a, folder), R_OK | W_OK | X_OK) == 0;
}

static bool can_log(struct arena *a, const char *path)
{
    struct stat status;
    bool exists = stat(path, &status) == 0;
    const char *slash = strrchr(path, '/');
    const char *folder = str_printf(a, "%.*s", slash != NULL ? (int)(slash - path) + 1 : 0, path);
    return (!exists || access(path, W_OK) == 0) &&
           ((exists && !S_ISREG(status.st_mode)) || can_fill(a, folder));
}

static bool is_met(struct arena *a, const struct need *need)
{
    switch (need->kind) {
    case NEED_READ:
        return access(need->path, R_OK) == 0;
    case NEED_READ_IF_THERE: /* settle() has turned those that exist into NEED_READ */
        return true;
    case NEED_LOG:
        return can_log(a, need->path);
    case NEED_FOLDER:
        return can_fill(a, need->path);
    case NEED_SOCKET:
        return access(need->path, W_OK) == 0;
    case NEED_PROGRAM:
    case NEED_ROOT:
        break;
    }
    return false;
}

/* Returns a file in `folder` that the user cannot read, or NULL. A server that ran as root may have
 * left such files even in a folder that the user owns. The user's own files do not count, because a
 * compromised server could make them unreadable on purpose, to become root. */
static const char *foreign_file_in(struct arena *a, const char *folder)
{
    STRINGS_EACH (name, file_list(a, folder, NULL)) {
        const char *path = path_join(a, folder, *name);
        if (!str_eq(*name, LAYOUT_LOST_FOUND) && access(path, R_OK) != 0 && errno == EACCES &&
            files_owner(path).user != geteuid()) {
            return path;
        }
    }
    return NULL;
}

/* Returns the first of these folders that the sandbox has lost, or NULL. When root removes or
 * replaces a folder, the sandbox's writable mount on it disappears. The server can then neither
 * write there nor create the folder again, because it sees the data directory as read-only. */
static const char *first_lost(struct arena *a, const struct host *host, const char *const *names)
{
    STRINGS_EACH (name, names) {
        const char *path = datadir_path(a, host, *name);
        struct statx status;
        if (statx(AT_FDCWD, path, 0, STATX_TYPE, &status) != 0
                ? errno == ENOENT
                : S_ISDIR(status.stx_mode) && (status.stx_attributes & IS_MOUNT_ROOT) == 0) {
            return path;
        }
    }
    return NULL;
}

static const char *first_unmet(struct arena *a, const struct needs *needs, const char *user)
{
    for (const struct need *need = needs->first; need != NULL; need = need->next) {
        if (!is_met(a, need)) {
            return need_explain(a, need, user);
        }
        struct need inner = *need;
        inner.path = need->kind == NEED_FOLDER ? foreign_file_in(a, need->path) : NULL;
        if (inner.path != NULL) {
            return need_explain(a, &inner, user);
        }
    }
    return NULL;
}

static const char *check_trial(struct arena *a, const void *arg)
{
    const struct trial *t = arg;
    return first_unmet(a, &t->needs, t->box.user.name);
}

/* The check that runs in the trial sandbox. The user must also be able to execute this program,
 * because the server does that to heal its store and to try new settings. */
static const char *check_start(struct arena *a, const void *arg)
{
    const struct trial *t = arg;
    const char *lost = first_lost(a, t->host, own_folders);
    if (lost != NULL) {
        return str_printf(a, "the user %s cannot reach %s", t->box.user.name, lost);
    }
    return access("/proc/self/exe", X_OK) != 0
               ? str_printf(a, "the user %s cannot run this program", t->box.user.name)
               : check_trial(a, t);
}

/* --- as root --- */

static const char *begin_trial(struct arena *a, const struct host *host, struct trial *t)
{
    *t = (struct trial){.host = host,
                        .box = {.user = sandbox_user_of(a, ACCOUNT, SPARE_ID),
                                .readable = real_path(a, host->config.data_dir)},
                        .needs.arena = a,
                        .trusts_server = true};
    STRINGS_EACH (name, own_folders) {
        const char *path = datadir_path(a, host, *name);
        const char *real = mkdir(path, 0700) == 0 || errno == EEXIST ? real_path(a, path) : NULL;
        if (real == NULL) {
            return file_error(a, "this host cannot create", path);
        }
        /* Only a folder is mounted. A plain file of that name is the operator's, and is left
         * alone. */
        if (access(path_join(a, real, "."), F_OK) == 0) {
            t->box.writable = string_list_with(a, t->box.writable, real);
        }
    }
    return NULL;
}

static bool is_servers_own(struct arena *a, const struct trial *t, const char *path)
{
    const char *real = str_or(real_path(a, path), path);
    STRINGS_EACH (folder, t->box.writable) {
        if (str_eq(real, *folder) || path_relative(a, *folder, real) != NULL) {
            return true;
        }
    }
    return false;
}

/* Follows the needs into the configuration files that they name, and adds the paths found there.
 * This runs before the sandbox is entered, since perhaps only root can read those files. A file
 * that an untrusted server can write is not followed, and counts as met. */
static void settle(struct arena *a, struct trial *t)
{
    for (struct need *need = t->needs.first; need != NULL; need = need->next) {
        struct stat status;
        if (!t->trusts_server && need->kind != NEED_ROOT && is_servers_own(a, t, need->path)) {
            need->kind = NEED_READ_IF_THERE;
        } else if ((need->kind == NEED_READ || need->kind == NEED_READ_IF_THERE) &&
                   stat(need->path, &status) == 0) {
            need->kind = NEED_READ;
            /* Ignored, because the server reports it when it reads that file. */
            const char *error = NULL;
            if (S_ISREG(status.st_mode) && status.st_size <= DOCUMENT_BYTES_MAX &&
                need->depth < DOCUMENT_DEPTH_MAX) {
                needs_of_document(&t->needs, need,
                                  kube_yaml_parse(a, file_read(a, need->path, &error), &error));
            }
        }
    }
}

static const char *run_trial(struct arena *a, struct trial *t)
{
    settle(a, t);
    return sandbox_try(a, &t->box, check_start, t);
}

/* Adds the needs that follow from the ownership of the files at and below `path`. The ID-mapped
 * mounts show only root's files as the server's, so a file of another owner needs root. Files of
 * the server's own account, which pintle-kube.service leaves, are given to root instead. */
static void add_files(struct arena *a, struct trial *t, const char *path, unsigned depth)
{
    struct stat status;
    if (lstat(path, &status) != 0) {
        return;
    }
    if (S_ISLNK(status.st_mode)) {
        bool is_folder = stat(path, &status) == 0 && S_ISDIR(status.st_mode);
        needs_add_path(&t->needs, is_folder ? NEED_FOLDER : NEED_READ_IF_THERE, "a symbolic link",
                       path);
        return;
    }
    if ((status.st_uid != 0 || status.st_gid != 0) &&
        (status.st_uid != t->box.user.uid || lchown(path, 0, 0) != 0)) {
        needs_add_path(&t->needs, NEED_ROOT, path, "does not belong to the user and group root");
    }
    STRINGS_EACH (name, depth > 0 && S_ISDIR(status.st_mode) ? file_list(a, path, NULL) : NULL) {
        add_files(a, t, path_join(a, path, *name), depth - 1);
    }
}

static void add_directory(struct arena *a, struct trial *t)
{
    add_files(a, t, t->box.readable, 0);
    STRINGS_EACH (name, STRINGS(DATADIR_FLAGS, DATADIR_HOST, DATADIR_RECORD, DATADIR_SERVED,
                                "admin.kubeconfig", "backup-keys.sum", "node", BUCKET_CREDENTIALS,
                                BUCKET_CA)) {
        add_files(a, t, path_join(a, t->box.readable, *name), 1);
    }
    STRINGS_EACH (folder, t->trusts_server ? t->box.writable : NULL) {
        add_files(a, t, *folder, FOLDER_DEPTH_MAX);
    }
}

static void add_environment(struct arena *a, struct trial *t, bool uploads)
{
    const char *home = getenv("HOME");
    STRINGS_EACH (name, STRINGS("SSL_CERT_FILE", "SSL_CERT_DIR", uploads ? "AWS_CONFIG_FILE" : NULL,
                                "AWS_SHARED_CREDENTIALS_FILE", "AWS_CA_BUNDLE")) {
        if (getenv(*name) != NULL) {
            needs_add_path(&t->needs, NEED_READ_IF_THERE, *name, getenv(*name));
        }
    }
    STRINGS_EACH (name, uploads && home != NULL ? STRINGS("config", "credentials") : NULL) {
        needs_add_path(&t->needs, NEED_READ_IF_THERE, "--backup-url",
                       str_printf(a, "%s/.aws/%s", home, *name));
    }
}

/* Adds the needs of the shared settings. They include the original files that were given to `up` on
 * this host, because the server watches those for edits. */
static const char *add_settings(struct arena *a, const struct host *host, struct trial *t)
{
    const char *error = NULL;
    const struct fileset *set = shared_installed(a, host, &error);
    const struct settings_change *pending = settings_pending(a, host, &error);
    needs_of_set(&t->needs, set);
    needs_of_flags(&t->needs, pending != NULL ? pending->flags : NULL);
    STRINGS_EACH (name, STRINGS(ENCRYPTION_OWN, ENCRYPTION_GIVEN)) {
        needs_add_path(&t->needs, NEED_READ_IF_THERE, "--" SETTINGS_ENCRYPTION,
                       datadir_path(a, host, *name));
    }
    struct val *followed = val_new_map(a);
    VAL_EACH (source, settings_notes_load(a, host, &error).sources) {
        const struct val *value = val_get(source, "value");
        if (value != NULL && val_equal(value, val_get(settings_origins(a, set), source->key)) &&
            settings_sum_of_files(a, source->key, value) != NULL) {
            val_put(a, followed, source->key, val_clone(a, value));
        }
    }
    needs_of_flags(&t->needs, followed);
    return error;
}

static const char *find_obstacle(struct arena *a, const struct host *host, const struct val *flags,
                                 struct trial *t)
{
    if (!broker_is_offered()) {
        return "its supervisor does not act for it; restart the service";
    }
    const char *error = begin_trial(a, host, t);
    if (error != NULL) {
        return error;
    }
    t->trusts_server = !str_starts(note_of(a, host), AS_USER) || flags_file_runs_node(a, host) ||
                       /* If the data directory does not belong to root, another unit has used it
                        * since the note was written. */
                       files_owner(t->box.readable).user != 0;
    needs_of_flags(&t->needs, flags);
    add_environment(a, t,
                    is_set(val_str(flags, "backup-url")) ||
                        is_set(bucket_setting_of(datadir_record(a, host)).url));
    add_directory(a, t);
    error = t->trusts_server ? add_settings(a, host, t) : NULL;
    return error != NULL ? error : run_trial(a, t);
}

const char *server_user_enter(struct arena *a, const struct host *host, const struct val *flags)
{
    /* The server has already given up root, and has executed itself again to heal its store. An
     * exec makes a process dumpable, so turn that off again. */
    if (geteuid() != 0) {
        return broker_is_needed() && prctl(PR_SET_DUMPABLE, 0) != 0
                   ? file_error(a, "protect", "the server's memory")
                   : NULL;
    }
    struct trial t = {0};
    const char *reason = find_obstacle(a, host, flags, &t);
    const char *note = reason != NULL ? str_printf(a, AS_ROOT "%s", reason)
                                      : str_printf(a, AS_USER "%s", t.box.user.name);
    if (datadir_update(a, host, NOTE, slice_str(note)) != NULL) {
        /* Go on without the note, because a host with a full disk has to start too. */
        (void)unlink(datadir_path(a, host, NOTE));
    }
    if (reason != NULL) {
        log_warn(host->log, "the server stays root", F_STR("reason", reason));
        return NULL;
    }
    const char *error = sandbox_enter(a, &t.box);
    return error != NULL ? str_printf(a, "cannot %s", error) : NULL;
}

const char *server_user_reason(struct arena *a, const struct host *host)
{
    const char *note = note_of(a, host);
    return str_starts(note, AS_ROOT) ? note + strlen(AS_ROOT) : "";
}

void server_user_tidy(struct arena *a, const struct host *host)
{
    STRINGS_EACH (name, STRINGS(LOGS, DATADIR_BACKUPS)) {
        (void)rmdir(datadir_path(a, host, *name)); /* this fails, as intended, if it has files */
    }
}

static bool is_root_beside_user(struct arena *a, const struct host *host)
{
    return geteuid() == 0 && str_starts(note_of(a, host), AS_USER);
}

const char *server_user_permit(struct arena *a, const struct host *host, const struct val *flags)
{
    struct trial t;
    if (!is_root_beside_user(a, host) || begin_trial(a, host, &t) != NULL) {
        return NULL;
    }
    needs_of_flags(&t.needs, flags);
    const char *reason = run_trial(a, &t);
    return reason != NULL
               ? datadir_write(a, host, NOTE, slice_str(str_printf(a, AS_ROOT "%s", reason)))
               : NULL;
}

const char *server_user_forget(struct arena *a, const struct host *host)
{
    return datadir_remove(a, host, NOTE);
}

/* A path with a symbolic link in it is refused, because it could lead to another file for root than
 * for the server, as one below /proc/self does. */
const char *server_user_check_read(struct arena *a, const struct host *host, const char *path)
{
    struct trial t;
    if (!is_root_beside_user(a, host)) {
        return NULL;
    }
    const char *error = begin_trial(a, host, &t);
    if (error != NULL || !str_eq(path, str_or(real_path(a, path), ""))) {
        return error != NULL ? error : str_printf(a, "%s is missing, or is no plain path", path);
    }
    needs_add_path(&t.needs, NEED_READ, "--" SETTINGS_ENCRYPTION, path);
    return sandbox_try(a, &t.box, check_trial, &t);
}

/* --- in the running server --- */

bool server_user_is_outdated(struct arena *a, const struct host *host)
{
    return broker_is_needed() && server_user_reason(a, host)[0] != '\0';
}

/* It does not restart if the store or the keys are gone from the disk, because the running process
 * may have their last copy. */
bool server_user_has_lost_folder(struct arena *a, const struct host *host)
{
    return broker_is_needed() && first_lost(a, host, own_folders) != NULL &&
           first_lost(a, host, STRINGS("authority", "store")) == NULL &&
           datadir_has(a, host, AUTHORITY_TOKEN_KEY) && datadir_has_store(a, host);
}

static const char *obstacle_in(struct arena *a, const struct host *host, const struct fileset *set)
{
    if (!broker_is_needed()) {
        return NULL;
    }
    struct needs needs = {.arena = a};
    const char *note = note_of(a, host);
    needs_of_set(&needs, set);
    return first_unmet(a, &needs, str_starts(note, AS_USER) ? note + strlen(AS_USER) : ACCOUNT);
}

bool server_user_needs_restart(struct arena *a, const struct host *host, const struct fileset *set)
{
    return obstacle_in(a, host, set) != NULL && flags_file_runs_node(a, host);
}

static const char *ask_supervisor(struct arena *a, struct task *task, const struct fileset *set)
{
    struct err_ctx ec = {{0}};
    const struct broker_request request = {BROKER_TRY, "",
                                           kube_json_encode(a, fileset_encode(a, set), NULL), -1};
    struct pollfd answer = {.fd = broker_send(&request), .events = POLLIN};
    while (answer.fd >= 0 && poll(&answer, 1, 0) == 0) {
        task_await_for(task, &(bool){false}, ANSWER_POLL_MS);
    }
    return broker_receive(answer.fd, &ec) == 0 ? NULL : str_copy(a, ec.text);
}

const char *server_user_check_settings(struct arena *a, const struct host *host, struct task *task,
                                       const struct fileset *set)
{
    const char *obstacle = obstacle_in(a, host, set);
    if (obstacle != NULL && flags_file_runs_node(a, host)) {
        return ask_supervisor(a, task, set);
    }
    const char *error = NULL;
    const struct fileset *installed = shared_installed(a, host, &error);
    error = error != NULL ? error : settings_check(a, host, task, installed, set);
    return error != NULL && obstacle != NULL
               ? str_printf(a,
                            "%s. This server runs without root, and %s. Give it access, or run "
                            "`pintle-kube up --" PRIVILEGES_FLAG "` there",
                            error, obstacle)
               : error;
}
