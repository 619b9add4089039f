/* service_user.c - root's commands write the service's files as the service's user; see host.h.
 *
 * That user owns the data directory and the state directory, and could plant links there that lead
 * root to overwrite any file. So a command takes on that user's identity for file access, with
 * setfsuid, and is otherwise still root. It keeps the capability to read every file, which it needs
 * for backups and invitations. Programs that it starts run as root.
 */
#include <grp.h>
#include <linux/capability.h>
#include <pwd.h>
#include <sys/fsuid.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "recovery/migrate/layout.h"
#include "tools/pintle/up/host.h"

/* An adoption gives the service the old unit's user, so systemd is asked. */
static struct file_owner find_user(struct host *h)
{
    if (h->has_user) {
        return h->user;
    }
    const char *const *facts = str_split(
        h->arena, host_systemctl(h, STRINGS("systemctl", "show", "-p", "User,Group", HOST_UNIT)),
        '\n');
    const char *name = str_or(setting_in(facts, "User"), "");
    const char *group_name = str_or(setting_in(facts, "Group"), "");
    const struct passwd *user = name[0] != '\0' ? getpwnam(name) : getpwuid(0);
    const struct group *group = getgrnam(group_name);
    int64_t uid = user != NULL ? user->pw_uid : 0;
    int64_t gid = group != NULL ? group->gr_gid : user != NULL ? user->pw_gid : 0;
    if (user == NULL && !str_to_int(name, &uid)) {
        host_fail(h, "there is no user %s; create it with `systemd-sysusers`", name);
    }
    (void)str_to_int(group_name, &gid); /* a name leaves it as it is */
    h->user = (struct file_owner){(uid_t)uid, (gid_t)gid, 0};
    h->has_user = true;
    return h->user;
}

void host_write_as_root(const struct host *h)
{
    if (h->is_service) {
        (void)setfsuid(0); /* both return the former id, and cannot fail for root */
        (void)setfsgid(0);
    }
}

void host_write_as_service(struct host *h)
{
    if (!h->is_service) {
        return;
    }
    const struct file_owner user = find_user(h);
    /* Drop root's supplementary groups. A user namespace may forbid that, but then the process has
     * no groups that matter. */
    (void)!setgroups(0, NULL);
    (void)setfsgid(user.group);
    (void)setfsuid(user.user);
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct rights[_LINUX_CAPABILITY_U32S_3];
    if (syscall(SYS_capget, &header, rights) == 0) {
        rights[0].effective |= rights[0].permitted & CAP_TO_MASK(CAP_DAC_READ_SEARCH);
        (void)syscall(SYS_capset, &header, rights); /* if this fails, a later read reports EACCES */
    }
}

/* Missing parents get 0755, so that the service's user can pass through them. */
void host_make_directory(struct host *h, const char *path, mode_t mode)
{
    if (files_exist(path)) {
        return;
    }
    mode_t mask = umask(022);
    const char *error = file_make_dirs(h->arena, path, 0755);
    (void)umask(mask);
    if (error != NULL || chmod(path, mode) != 0) {
        host_fail(h, "%s", str_or(error, file_error(h->arena, "set the mode of", path)));
    }
    host_check(h, files_sync_parent(path, &h->ec));
}

/* A mistyped --data-dir, such as /srv, must not hand other programs' files to the service. */
void host_refuse_other_files(struct host *h)
{
    const char *path = h->data_dir, *error = NULL;
    bool is_checked = !h->is_adopted && files_owner(path).user == 0;
    STRINGS_EACH (name, is_checked ? file_list(h->arena, path, &error) : NULL) {
        if (!str_starts(*name, LAYOUT_MEMBER) && !str_starts(*name, "MOVING-") &&
            !str_in(*name,
                    STRINGS(LAYOUT_LOCK, LAYOUT_NOTICE, LAYOUT_BACKUPS, LAYOUT_LOST_FOUND))) {
            host_fail(h, "%s has other files, such as %s. Choose an empty --data-dir.", path,
                      *name);
        }
    }
    if (error != NULL) {
        host_fail(h, "%s", error);
    }
}

void host_provide_directory(struct host *h, const char *path)
{
    if (h->is_adopted && str_eq(path, h->data_dir) && files_exist(path)) {
        return;
    }
    host_write_as_root(h);
    if (h->is_service && str_eq(path, h->data_dir)) {
        host_refuse_other_files(h);
    }
    if (!h->is_dry_run) {
        host_make_directory(h, path, 0700);
    }
    if (h->is_service && !h->is_dry_run) {
        host_check(h, files_give(path, find_user(h), &h->ec));
    }
    host_write_as_service(h);
}

/* Whether the directory of backups may be given to the service's user. That holds for the default
 * directory, for one that does not exist yet, and for one that is root's and has nothing but
 * lost+found, like a freshly mounted disk. */
bool host_may_take_backups(struct host *h, const char *path)
{
    const char *error = NULL;
    struct stat found;
    bool is_empty = stat(path, &found) != 0 || (S_ISDIR(found.st_mode) && found.st_uid == 0);
    STRINGS_EACH (name, file_list(h->arena, path, &error)) {
        is_empty &= str_eq(*name, LAYOUT_LOST_FOUND);
    }
    return str_eq(path, SYSTEM_BACKUPS) || (is_empty && error == NULL);
}

void host_provide_backups(struct host *h)
{
    const char *path = host_setting(h, OPT_SNAPSHOT_DIR);
    if (path[0] != '\0' && host_may_take_backups(h, path)) {
        if (h->is_service && (!files_exist(path) || files_owner(path).user != find_user(h).user)) {
            host_change(h, "prepare the directory of backups");
        }
        host_provide_directory(h, path);
    }
}
