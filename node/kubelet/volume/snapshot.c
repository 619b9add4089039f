/* snapshot.c - write, switch, tidy. A run that was cut short is completed by the next one. */
#include "node/kubelet/volume/snapshot.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "api/kube/object/timestamp.h"
#include "base/dict.h"
#include "node/kubelet/host/files.h"

/* Without empty and "." parts. NULL for a path that is no file's within the volume. */
static const char *clean_path(struct arena *a, const char *path)
{
    struct bytes parts = {0};
    for (const char **part = str_split(a, path, '/'); *part != NULL; part++) {
        if (!str_in(*part, STRINGS("", "."))) {
            bytes_printf(&parts, "%s%s", parts.len > 0 ? "/" : "", *part);
        }
    }
    const char *clean = str_take_bytes(a, &parts);
    return path_stays_below(path) && clean[0] != '\0' && !str_starts(clean, "..") ? clean : NULL;
}

static size_t count_files(struct arena *a, const char *directory)
{
    size_t n = 0;
    VAL_EACH (name, host_list(a, directory)) {
        const char *path = path_join(a, directory, name->string);
        struct stat status;
        n += lstat(path, &status) == 0 && S_ISDIR(status.st_mode) ? count_files(a, path) : 1;
    }
    return n;
}

static bool is_current(struct arena *a, const char *data, const struct dict *files)
{
    DICT_EACH (entry, files) {
        const struct snapshot_file *file = entry->value;
        const char *path = path_join(a, data, (const char *)entry->key.data);
        if (!file_holds(path, file->data)) {
            return false;
        }
    }
    return access(data, F_OK) == 0 && count_files(a, data) == files->n;
}

static const char *fill(struct arena *a, const char *directory, const struct dict *files)
{
    DICT_EACH (entry, files) {
        const struct snapshot_file *file = entry->value;
        const char *path = path_join(a, directory, (const char *)entry->key.data);
        mode_t mode = (mode_t)file->mode & ACCESSPERMS;
        const char *error = file_make_dirs(a, dirname(str_copy(a, path)), 0755);
        error = error != NULL ? error : file_write(a, path, file->data, mode);
        if (error != NULL) {
            return error;
        }
        if (file->owner >= 0 && lchown(path, (uid_t)file->owner, (gid_t)-1) != 0) {
            return file_error(a, "chown", path);
        }
    }
    return chmod(directory, 0755) == 0 ? NULL : file_error(a, "chmod", directory);
}

static const char *replace(struct arena *a, const char *directory, const struct dict *files,
                           int64_t group, int64_t now_us)
{
    struct civil_time t = civil_from_seconds(now_us / TIMESTAMP_SECOND);
    char *fresh = str_printf(a, "%s/..%04d_%02d_%02d_%02d_%02d_%02d.XXXXXX", directory, t.year,
                             t.month, t.day, t.hour, t.minute, t.second);
    if (mkdtemp(fresh) == NULL) {
        return file_error(a, "mkdir", fresh);
    }
    const char *error = fill(a, fresh, files);
    if (error == NULL && group >= 0) {
        error = host_share_tree(a, fresh, (gid_t)group, true, &(bool){false});
    }
    const char *link = path_join(a, directory, "..data_tmp");
    (void)unlink(link); /* usually absent */
    if (error == NULL && (symlink(strrchr(fresh, '/') + 1, link) != 0 ||
                          rename(link, path_join(a, directory, "..data")) != 0)) {
        error = file_error(a, "link", link);
    }
    if (error != NULL) {
        (void)!host_remove_tree(a, fresh); /* or else the next success removes it */
    }
    return error;
}

/* Other names stay: the runtime makes mount points here for nested volumes. */
static const char *tidy(struct arena *a, const char *directory)
{
    const char *data = path_join(a, directory, "..data");
    char current[NAME_MAX + 1] = "";
    if (readlink(data, current, NAME_MAX) <= 0) {
        return file_error(a, "readlink", data);
    }
    VAL_EACH (name, host_list(a, data)) {
        const char *link = path_join(a, directory, name->string);
        if (symlink(path_join(a, "..data", name->string), link) != 0 && errno != EEXIST) {
            return file_error(a, "link", link);
        }
    }
    const char *error = NULL;
    VAL_EACH (name, host_list(a, directory)) {
        const char *path = path_join(a, directory, name->string);
        bool is_old = str_starts(name->string, "..")
                          ? !str_in(name->string, STRINGS("..data", current))
                          : access(path, F_OK) != 0;
        error = error == NULL && is_old ? host_remove_tree(a, path) : error;
    }
    return error;
}

const char *volume_snapshot_write(struct arena *a, const char *directory,
                                  const struct snapshot_file *files, int64_t group, int64_t now_us)
{
    struct dict by_path = {.arena = a};
    LINKED_EACH (file, files) {
        const char *path = clean_path(a, file->path);
        if (path == NULL) {
            return str_printf(a, "invalid path %s", str_quote(a, file->path));
        }
        dict_put(&by_path, slice_str(path), file);
    }
    const char *error = is_current(a, path_join(a, directory, "..data"), &by_path)
                            ? NULL
                            : replace(a, directory, &by_path, group, now_us);
    return error != NULL ? error : tidy(a, directory);
}
