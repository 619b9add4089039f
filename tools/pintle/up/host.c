/* host.c - the paths and the files of this host; see host.h. */
#include "tools/pintle/up/host.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/task/systemctl.h"
#include "base/input_file.h"
#include "engine/engine_internal.h"
#include "engine/history_name.h"
#include "recovery/migrate/contents.h"
#include "recovery/migrate/layout.h"
#include "recovery/migrate/store_file.h"
#include "recovery/offsite/janitor.h"
#include "tools/pintle/state/erase.h"
#include "tools/pintle/state/keys.h"
#include "tools/pintle/up/adopt.h"
#include "tools/pintle/up/certificates.h"
#include "tools/pintle/up/way.h"
#include "wal/note.h"
#include "wal/repair.h"

#define STATE_SUFFIX "-state"

_Noreturn void host_fail(struct host *h, const char *fmt, ...)
{
    const char *text = NULL;
    STR_FORMAT_ARGUMENTS(text, h->arena, fmt);
    (void)fflush(stdout);
    text = str_printf(h->arena, "%s%s", text, str_or(h->undone, ""));
    (void)fprintf(stderr, "Error: %s\n", text);
    janitor_end();
    way_withdraw(h);
    void (*on_failure)(struct host *) = h->on_failure;
    h->on_failure = NULL;
    if (on_failure != NULL) {
        on_failure(h);
    }
    adopt_end_turn(h);
    host_resume(h);
    (void)host_report(h, text); /* the status says that it has failed */
    exit(1);
}

void host_check(struct host *h, enum err e)
{
    if (e != OK) {
        host_fail(h, "%s", h->ec.text[0] != '\0' ? h->ec.text : err_text(e));
    }
}

/* --- paths --- */

const char *host_full_path(struct host *h, const char *path)
{
    char here[PATH_MAX];
    if (path[0] != '/' && getcwd(here, sizeof(here)) == NULL) {
        host_fail(h, "%s", file_error(h->arena, "find the directory of", path));
    }
    char *full =
        path[0] == '/' ? str_copy(h->arena, path) : str_printf(h->arena, "%s/%s", here, path);
    for (size_t n = strlen(full); n > 1 && (full[n - 1] == '/' || str_ends(full, "/.")); n--) {
        full[n - 1] = '\0';
    }
    return full;
}

static bool has_service(struct host *h)
{
    size_t i = 0;
    bool is_foreground = flags_find(&h->flags, OPT_FOREGROUND->name, &i) && h->flags.values[i].yes;
    /* systemd cannot print the unit between the removal of a drop-in and the next reload. */
    return geteuid() == 0 && !is_foreground && systemctl_is_usable() &&
           (files_exist(HOST_ADOPTING) || systemctl_knows(h->arena, NULL, HOST_UNIT));
}

/* Whether a given --data-dir is meant for the systemd service, and not for a member in the
 * foreground. It is not if it is temporary, if the service's sandbox hides it, or if it has a state
 * directory beside it, as only a member in the foreground does. */
static bool is_for_service(struct host *h, const char *data_dir)
{
    return !host_is_emptied_at_boot(h, data_dir) &&
           !files_exist(str_printf(h->arena, "%s" STATE_SUFFIX, data_dir)) && has_service(h) &&
           host_directory_error(h, data_dir, true) != ENOENT;
}

static void find_places(struct host *h)
{
    struct arena *a = h->arena;
    const char *data = flag_text(&h->flags, OPT_DATA_DIR);
    const char *state = flag_text(&h->flags, OPT_STATE_DIR);
    if (state[0] == '\0' && data[0] != '\0' && str_or(getenv("PINTLE_STATE_DIR"), "")[0] == '\0' &&
        !is_for_service(h, host_full_path(h, data))) {
        state = str_printf(a, "%s" STATE_SUFFIX, host_full_path(h, data));
    } else if (state[0] == '\0') {
        state = host_record_default_dir(a);
    }
    if (state == NULL) {
        host_fail(h, "this user has no home directory, so name a --data-dir");
    }
    h->state_dir = host_full_path(h, state);
    h->is_system = str_eq(h->state_dir, SYSTEM_STATE_DIR);
    h->settings_file = h->is_system ? SYSTEM_SETTINGS : path_join(a, h->state_dir, "member.env");
    h->overrides_file = host_record_overrides_file(a, h->state_dir);
    h->data_dir = data[0] != '\0' ? host_full_path(h, data) : NULL;
}

/* Sets h->data_dir. An existing member may not switch to another data directory, because it would
 * find that empty, and behave as if it had lost its disk. */
static void find_data_dir(struct host *h)
{
    struct arena *a = h->arena;
    const char *kept = host_setting(h, OPT_DATA_DIR);
    if ((h->saved != NULL || !h->is_system) && kept[0] != '\0') {
        if (h->data_dir != NULL && !str_eq(h->data_dir, kept) && !files_same(h->data_dir, kept)) {
            host_fail(h, "the member of %s has its data in %s", h->state_dir, kept);
        }
        h->data_dir = kept;
    } else if (h->data_dir == NULL && str_ends(h->state_dir, STATE_SUFFIX)) {
        h->data_dir =
            str_of_slice(a, slice_of(h->state_dir, strlen(h->state_dir) - strlen(STATE_SUFFIX)));
    } else if (h->data_dir == NULL) {
        h->data_dir = str_printf(a, "%s-data", h->state_dir);
    }
    if (str_eq(h->data_dir, h->state_dir) || path_relative(a, h->data_dir, h->state_dir) != NULL) {
        host_fail(
            h, "--state-dir must be outside the data directory, so that the keys outlive the data");
    }
}

bool host_has_keys(const struct host *h)
{
    return h->record.phase != PHASE_NONE && h->record.phase != PHASE_REMOVED;
}

bool host_has_operators_tls(const struct host *h)
{
    bool has_chosen = h->cas.client.certificate != NULL;
    return keys_are_operators(has_chosen ? &h->cas : &h->record.cas);
}

void host_open(struct host *h)
{
    find_places(h);
    enum err e = host_record_load(h->arena, h->state_dir, &h->record, &h->ec);
    if (e == OK && host_has_keys(h)) {
        e = err_wrap(&h->ec, keys_check(&h->record.cas, &h->ec), "%s", h->state_dir);
    }
    if (e == ERR_INVALID) {
        host_fail(h, "%s. Move that directory away, and run: " HOST_JOIN_COMMAND, h->ec.text);
    }
    host_check(h, e);
    bool has_lines = false;
    h->settings = h->saved = host_read_settings(h, h->settings_file, &has_lines);
    h->overrides = host_read_settings(h, h->overrides_file, &h->has_overrides);
    find_data_dir(h);
    host_export_bucket_keys(h);
    host_aim_at_member(h);
}

/* Whoever can write in the directory can replace the record or the settings. One with the sticky bit
 * serves other programs too, so it keeps its mode. */
static void close_directory(const struct host *h, const char *path)
{
    struct stat found;
    if (stat(path, &found) == 0 && (found.st_mode & (S_IWGRP | S_IWOTH)) != 0) {
        bool is_closed = !h->is_dry_run && (found.st_mode & S_ISVTX) == 0 &&
                         chmod(path, found.st_mode & 07755) == 0;
        printf("Warning: the mode of %s %s other users write there. Check its files.\n", path,
               is_closed ? "was changed, because it let" : "lets");
    }
}

void host_lock(struct host *h)
{
    h->is_service = h->is_system && has_service(h);
    h->is_adopted = h->is_service && files_exist(HOST_ADOPTED);
    if (h->is_service && !h->is_adopting && files_exist(HOST_ADOPTING)) {
        host_fail(h, "`pintle up --adopt` was interrupted on this host. Repeat that command.");
    }
    host_provide_directory(h, h->state_dir);
    int fd = open(h->state_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    bool is_absent = fd < 0 && errno == ENOENT && h->is_dry_run;
    if (!is_absent && (fd < 0 || flock(fd, LOCK_EX | LOCK_NB) != 0)) {
        host_fail(h, "%s",
                  errno == EWOULDBLOCK
                      ? "another command is changing this host; try again when it has ended"
                      : file_error(h->arena, "lock", h->state_dir));
    }
    host_write_as_root(h);
    STRINGS_EACH (path, STRINGS(h->state_dir, h->is_system ? SYSTEM_SETTINGS_DIR : NULL)) {
        close_directory(h, *path);
    }
    /* Read the files again, because another command may have changed them before this one got the
     * lock. */
    host_open(h);
    h->former = h->record;
    host_write_as_service(h);
    if (erase_is_due(h->state_dir, &h->record)) {
        host_change(h, "erase this removed host's keys");
    }
    host_check(h, erase_keys_if_removed(h->arena, h->state_dir, &h->record, &h->ec));
    if (swap_is_pending(h->data_dir)) {
        host_stop(h); /* this finishes or undoes the interrupted swap of the member's files */
    }
}

/* --- the data --- */

/* Returns the store's applied index, or UINT64_MAX if the store cannot be read. It also fills
 * *history. */
static uint64_t read_store(const struct member_dirs *dirs, struct history *history)
{
    struct store_file store;
    struct err_ctx unread = {{0}}; /* ignored: an unreadable store counts as one with data */
    uint64_t applied = UINT64_MAX;
    if (store_file_open(files_join(dirs->snap.text, LAYOUT_STORE).text, &store, &unread) == OK &&
        store_file_read_head(&store, &unread) == OK) {
        applied = store_head_number(&store.head, BUCKET_META, ROW_CONSISTENT_INDEX);
        (void)!history_decode(store_head_get(&store.head, BUCKET_PINTLE, ROW_HISTORY), history);
    }
    store_file_close(&store);
    return applied;
}

/* This takes no lock, and works while the member runs. The ids in the log and the file beside it
 * that names the history can be read at any time. */
struct local_data host_read_data(struct host *h)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, h->data_dir, host_setting(h, OPT_WAL_DIR));
    const struct contents found = contents_read(&dirs);
    host_check(h, contents_check(found, &h->ec));
    if (found.etcd_log || found.etcd_store) {
        return (struct local_data){.kind = DATA_FOREIGN};
    }
    if (!found.own_log && !found.own_store) {
        return (struct local_data){.kind = DATA_NONE};
    }
    struct wal_identity id = {h->record.cluster_id, h->record.member_id};
    struct wal_identity logged;
    bool has_entries = found.own_log;
    uint64_t stamp = 0;
    if (wal_identity_of(vfs_real(), dirs.wal.text, &logged, &has_entries, NULL) == OK ||
        wal_witness_owner(vfs_real(), dirs.wal.text, &logged, &stamp, NULL) == OK) {
        id = logged;
    }
    struct history stored = {0};
    uint64_t applied = found.own_store ? read_store(&dirs, &stored) : 0;
    if (!has_entries && applied == 0) {
        return (struct local_data){.kind = DATA_UNUSED};
    }
    uint64_t noted[WAL_NOTE_HISTORY_NUMBERS] = {0};
    if (stored.name == 0 && wal_note_read(vfs_real(), dirs.wal.text, WAL_NOTE_HISTORY, noted,
                                          ARRAY_LEN(noted), NULL) == OK) {
        stored.name = noted[0];
    }
    const char *history =
        host_record_history(h->arena, stored.name != 0 ? stored.name : id.cluster_id);
    if (stored.name == 0 && h->record.phase >= PHASE_MEMBER &&
        h->record.cluster_id == id.cluster_id) {
        STRINGS_EACH (recorded, h->record.histories) {
            history =
                host_record_history(h->arena, strtoull(*recorded, NULL, 16)); /* the newest wins */
        }
    }
    return (struct local_data){id.cluster_id != 0 ? DATA_MEMBER : DATA_FOREIGN, id.cluster_id,
                               id.member_id, history};
}

bool host_has_etcds_data(struct host *h)
{
    struct member_dirs dirs;
    member_dirs_init(&dirs, h->data_dir, host_setting(h, OPT_WAL_DIR));
    return contents_are_etcds(contents_read(&dirs));
}

void host_commit_data(struct host *h, const struct local_data *old)
{
    const char *kept = old->kind == DATA_MEMBER ? old->history : "unused";
    host_change(h, "replace this host's store");
    host_check(h, swap_commit(&h->swap, str_printf(h->arena, LAYOUT_MEMBER ".%s", kept), &h->ec));
    char *folder = path_parent(h->swap.kept.snap.text);
    if (old->kind == DATA_MEMBER) {
        printf("The old data is set aside in %s. Delete it when you no longer need it.\n", folder);
    }
    STRINGS_EACH (path, STRINGS(h->swap.kept.snap.text, h->swap.kept.wal.text, folder)) {
        (void)rmdir(*path); /* removes only the empty ones */
    }
    free(folder);
}

/* --- the CAs --- */

struct host_record host_read_invitation(struct host *h, const char *path)
{
    bool is_input = str_eq(path, "-");
    struct bytes text = {0};
    struct host_record invitation;
    enum err e = OK;
    /* Standard input is read directly, and not opened as /dev/stdin, because under sudo the process
     * may lack the permission to open it again. */
    for (char piece[4096]; is_input && text.len <= RECORD_BYTES_MAX && !feof(stdin) && e == OK;) {
        bytes_add(&text, piece, fread(piece, 1, sizeof(piece), stdin));
        e = ferror(stdin) ? files_fail("read", "standard input", &h->ec) : OK;
    }
    if (!is_input) {
        e = input_file_read(path, RECORD_BYTES_MAX, &text, &h->ec);
    }
    if (e == OK) {
        e = host_record_parse(h->arena, bytes_slice(&text), &invitation, &h->ec);
    }
    bytes_deinit(&text);
    if (e != OK || keys_check(&invitation.cas, &h->ec) != OK) {
        host_fail(h, "cannot use the invitation: %s. `pintle invite` on a member prints one.",
                  h->ec.text);
    }
    return invitation;
}

void host_use_cas(struct host *h, struct authorities cas)
{
    const char *detour = h->tls.detour;
    h->cas = cas;
    if (keys_are_operators(&cas)) {
        certificates_choose(h);
        host_choose_admin(h);
        return;
    }
    const struct admin given = host_given_admin(h);
    if (given.tls.ca_file != NULL || given.tls.cert_file != NULL || given.user != NULL) {
        host_fail(h, "this cluster has CAs of its own, so it takes no --cacert, --cert or --user");
    }
    host_check(h, keys_issue_root(h->arena, &cas, &h->tls, &h->ec));
    h->tls.detour = detour;
}

void host_choose_cas(struct host *h, const struct host_record *invitation)
{
    const struct authorities *own = host_has_keys(h) ? &h->record.cas : NULL;
    h->invited = invitation != NULL ? invitation->settings : NULL;
    if (invitation != NULL && keys_are_operators(&invitation->cas) && h->invited == NULL &&
        h->saved == NULL && !certificates_are_given(h)) {
        host_fail(h, "this is a host's record, which does not say what TLS the cluster has. Use an "
                     "invitation of `pintle invite`, or give --cert-file and the flags beside it.");
    }
    if (invitation != NULL &&
        (own == NULL || keys_compare(h->arena, own, &invitation->cas) >= KEYS_NEWER)) {
        host_use_cas(h, invitation->cas);
    } else {
        host_use_cas(h, own != NULL ? *own : keys_create(h->arena));
    }
}

void host_follow_notes(struct host *h, const char *const *noted_cas)
{
    if (keys_are_old_dropped(h->arena, &h->cas, noted_cas)) {
        struct authorities cas = h->cas;
        keys_drop_old(&cas);
        host_use_cas(h, cas);
    }
}

/* --- saving --- */

void host_write_settings(struct host *h)
{
    host_write_as_root(h);
    struct slice text = slice_str(host_settings_text(h));
    if (!file_holds(h->settings_file, text)) {
        /* The directory must be open to the service's user, who reads other files in it, such as a
         * bucket's credentials. */
        if (h->is_system) {
            host_make_directory(h, SYSTEM_SETTINGS_DIR, 0755);
        }
        host_check(h, replace_file(h->settings_file, text, 0600, &h->ec));
    }
    host_write_as_service(h);
}

void host_write_state(struct host *h)
{
    ASSERT(h->swap.lock != NULL);
    host_change(h, "write this host's settings");
    struct arena *a = h->arena;
    struct host_record old;
    host_check(h, host_record_load(a, h->state_dir, &old, &h->ec));
    h->record.cas = h->cas;
    h->record.shared = h->shared;
    h->record.former_addresses = host_former_addresses(h, &old);
    /* A removed host that gets keys again must not erase them if this command is interrupted. */
    h->record.phase = h->record.phase == PHASE_REMOVED ? PHASE_PENDING : h->record.phase;
    if (flag(&h->flags, OPT_TLS_SAN)->changed) {
        h->record.tls_sans = flag(&h->flags, OPT_TLS_SAN)->list;
    }
    host_provide_backups(h);
    if (old.phase == PHASE_NONE) {
        /* A host's first files are written in three steps: a preliminary record, the settings, and
         * the final record. After a crash, up_decide would take settings without a record for lost
         * files, and so it would a member's record without settings. The preliminary phase marks
         * the command as unfinished instead. */
        struct host_record first = h->record;
        first.phase = first.phase == PHASE_FOUNDING ? PHASE_FOUNDING : PHASE_PENDING;
        host_check(h, host_record_save(a, h->state_dir, &first, &h->ec));
    } else if (old.phase != PHASE_REMOVED && keys_compare(a, &old.cas, &h->cas) == KEYS_UNRELATED) {
        /* The host moves to an unrelated cluster, so keep a copy of the old record. It can be given
         * as --invitation to restore the former cluster's backups with their own CAs. */
        const char *copy =
            str_printf(a, "%s/" STATE_RECORD ".%s", h->state_dir, keys_fingerprint(a, &old.cas));
        host_check(h, replace_file(copy, slice_str(host_record_text(a, &old)), 0600, &h->ec));
    }
    h->has_written = true;
    host_write_admin(h);
    host_write_settings(h);
    host_check(h, host_record_save(a, h->state_dir, &h->record, &h->ec));
}
