/* close_directory.c - see close_directory.h. */
#include "cluster/up/act/close_directory.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"
#include "base/string_list.h"
#include "cluster/host/act/datadir.h"
#include "cluster/host/act/execute.h"

static const char *check_owners(struct arena *a, const struct host *host, uid_t owner)
{
    const char *const *more = STRINGS(DATADIR_HOST, DATADIR_BACKUPS, "store", "images");
    STRINGS_EACH (name, string_list_concat(a, datadir_own_files, more)) {
        const char *path = datadir_path(a, host, *name);
        struct stat file;
        if (lstat(path, &file) == 0 && file.st_uid != 0 && file.st_uid != geteuid() &&
            file.st_uid != owner) {
            return str_printf(a,
                              "%s belongs to the user %u, and others can write in its directory. "
                              "Remove it, or check it and make it root's",
                              path, file.st_uid);
        }
    }
    return NULL;
}

/* A directory such as /tmp serves others too. Its sticky bit keeps them from replacing files. */
static bool is_shared(struct arena *a, const char *path, mode_t mode)
{
    return (mode & S_ISVTX) != 0 && !files_same(path, DATADIR_DEFAULT) &&
           string_list_count(file_list(a, path, NULL)) > 0;
}

const char *up_close_directory(struct arena *a, const struct host *host, bool is_unattended)
{
    const char *path = host->config.data_dir;
    struct stat directory;
    if (stat(path, &directory) != 0 || (directory.st_mode & (S_IWGRP | S_IWOTH)) == 0) {
        return NULL; /* the first file that is read reports an error */
    }
    const char *error = check_owners(a, host, directory.st_uid);
    if ((error == NULL || is_unattended) && !is_shared(a, path, directory.st_mode)) {
        if (chmod(path, S_IRWXU) == 0) {
            log_warn(host->log, "others could write in the data directory; its mode is now 700",
                     F_STR("path", path));
        } else {
            error = file_error(a, "restrict the permissions of", path);
        }
    }
    if (error != NULL && is_unattended) {
        log_warn(host->log, "the data directory is not safe", F_STR("reason", error));
    }
    return is_unattended ? NULL : error;
}
