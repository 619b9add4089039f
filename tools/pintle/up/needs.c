/* needs.c - whether the member will get its directories and credentials; see host.h.
 *
 * A member starts even if it cannot keep or upload backups, so only a check can notice that. It is
 * a reason to refuse only the command that chooses their place. Otherwise a broken backup disk
 * would prevent a recovery, or a higher quota.
 */
#include <errno.h>
#include <stdlib.h>

#include "tools/pintle/up/host.h"
#include "tools/pintle/up/trial.h"

bool host_is_emptied_at_boot(struct host *h, const char *path)
{
    char real[PATH_MAX];
    const char *found = str_or(realpath(path_nearest(h->arena, path), real), path);
    found = str_printf(h->arena, "%s/", found);
    return str_starts(found, "/tmp/") || str_starts(found, "/run/") || str_starts(found, "/dev/");
}

static const char *directory_problem(struct host *h, const char *path, bool is_own)
{
    int error = host_directory_error(h, path, is_own);
    const char *why =
        error == ENOENT  ? "its sandbox hides that. Choose another directory"
        : error == EROFS ? "that is read-only for it. Choose another directory, or create it and "
                           "add it to ReadWritePaths= with `systemctl edit pintle`"
        : error == EACCES
            ? "its user lacks the permission. Choose a new directory that this user can reach"
            : str_lower(h->arena, strerror(error));
    return error == 0 ? NULL
                      : str_printf(h->arena, "the service cannot write to %s: %s.", path, why);
}

static bool is_new(struct host *h, const struct flag_key *key)
{
    return !str_eq(str_or(setting_in(h->settings, key->name), ""),
                   str_or(setting_in(h->saved, key->name), ""));
}

static void report(struct host *h, const char *problem, bool is_fatal)
{
    if (problem != NULL && is_fatal) {
        host_fail(h, "%s", problem);
    }
    if (problem != NULL) {
        printf("Warning: %s\n", problem);
    }
}

static void check_directories(struct host *h)
{
    STRINGS_EACH (path, STRINGS(h->data_dir, host_setting(h, OPT_WAL_DIR))) {
        report(h, (*path)[0] != '\0' ? directory_problem(h, *path, true) : NULL, true);
    }
    host_refuse_other_files(h);
    const char *backups = host_setting(h, OPT_SNAPSHOT_DIR);
    const char *problem =
        backups[0] == '\0' ? NULL
        : host_is_emptied_at_boot(h, backups)
            ? str_printf(h->arena, "a reboot empties %s. Choose another --snapshot-dir.", backups)
            : directory_problem(h, backups, host_may_take_backups(h, backups));
    report(h, problem, flag(&h->flags, OPT_SNAPSHOT_DIR)->changed || is_new(h, OPT_SNAPSHOT_DIR));
}

/* Credentials in variables can come later, because a blank host must have no overrides. A restore
 * also goes on without those for a bucket that it merely inherits. */
static void check_credentials(struct host *h)
{
    const char *url = host_setting(h, OPT_SNAPSHOT_URL);
    const char *why = url[0] == '\0'  ? ""
                      : h->is_service ? host_ask_service(h, TRIAL_BUCKET, url)
                                      : trial_answer(h->arena, TRIAL_BUCKET, url, NULL);
    bool is_up = flags_find(&h->flags, OPT_JOIN->name, &(size_t){0});
    bool is_chosen = flag(&h->flags, OPT_SNAPSHOT_URL)->changed || is_up;
    bool is_due = strstr(url, "-file=") != NULL || (h->is_service && h->saved != NULL);
    report(h,
           why[0] != '\0' ? str_printf(h->arena, "the member cannot upload backups: %s", why)
                          : NULL,
           is_new(h, OPT_SNAPSHOT_URL) && is_chosen && is_due);
}

void host_check_needs(struct host *h)
{
    const char *settings = host_settings_text(h);
    if (str_eq(settings, str_or(h->checked_settings, ""))) {
        return; /* a join plans again after each step */
    }
    h->checked_settings = settings;
    if (h->is_service) {
        check_directories(h);
    }
    check_credentials(h);
}
