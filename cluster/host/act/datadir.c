/* datadir.c - see datadir.h. */
#include "cluster/host/act/datadir.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "api/kube/object/json.h"
#include "base/broker.h"
#include "base/files.h"
#include "base/shell_word.h"
#include "recovery/migrate/layout.h"
#include "wal/wal.h"

const char *datadir_path(struct arena *a, const struct host *host, const char *name)
{
    return path_join(a, host->config.data_dir, name);
}

const char *datadir_flag(struct arena *a, const struct host *host)
{
    const char *path = host->config.data_dir;
    return str_eq(path, DATADIR_DEFAULT) ? ""
                                         : str_printf(a, " --data-dir=%s", shell_word(a, path));
}

bool datadir_has(struct arena *a, const struct host *host, const char *name)
{
    return files_exist(datadir_path(a, host, name));
}

bool datadir_find(struct arena *a, const struct host *host, const char *name, const char **error)
{
    return file_find(a, datadir_path(a, host, name), error);
}

struct slice datadir_read(struct arena *a, const struct host *host, const char *name,
                          const char **error)
{
    return file_read(a, datadir_path(a, host, name), error);
}

bool datadir_holds(struct arena *a, const struct host *host, const char *name, struct slice content)
{
    return file_holds(datadir_path(a, host, name), content);
}

const char *private_file_write(struct arena *a, const char *path, struct slice content)
{
    struct err_ctx ec = {{0}};
    if (replace_file(path, content, 0600, &ec) == OK) {
        return NULL;
    }
    /* A server that has given up root can write only in its own folders. For other files it asks
     * its parent, through the broker. */
    const char *error = str_copy(a, ec.text);
    const struct broker_request request = {BROKER_WRITE, path, content, -1};
    int code = broker_is_needed() ? broker_receive(broker_send(&request), &ec) : EPERM;
    return code == 0 ? NULL : code == EPERM ? error : str_copy(a, ec.text);
}

const char *datadir_write(struct arena *a, const struct host *host, const char *name,
                          struct slice content)
{
    return private_file_write(a, datadir_path(a, host, name), content);
}

const char *datadir_write_json(struct arena *a, const struct host *host, const char *name,
                               const struct val *tree)
{
    return datadir_write(a, host, name, kube_json_encode(a, tree, NULL));
}

const char *datadir_update(struct arena *a, const struct host *host, const char *name,
                           struct slice content)
{
    return datadir_holds(a, host, name, content) ? NULL : datadir_write(a, host, name, content);
}

const char *datadir_remove(struct arena *a, const struct host *host, const char *name)
{
    const char *path = datadir_path(a, host, name);
    struct err_ctx ec = {{0}};
    const char *error = NULL;
    if (!file_find(a, path, &error)) {
        return error;
    }
    files_remove(path);
    if (file_find(a, path, &error) || error != NULL) {
        return str_or(error, str_printf(a, "cannot remove %s", path));
    }
    return files_sync_parent(path, &ec) == OK ? NULL : str_copy(a, ec.text);
}

const char *datadir_lock(struct arena *a, const struct host *host, int *fd)
{
    const char *directory = host->config.data_dir;
    const char *error = file_make_dirs(a, directory, 0700);
    *fd = error == NULL ? open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (error == NULL && (*fd < 0 || flock(*fd, LOCK_EX | LOCK_NB) != 0)) {
        error = str_printf(a, "--data-dir %s: %s", directory,
                           errno == EWOULDBLOCK ? "in use by another process" : strerror(errno));
        file_close(*fd);
        *fd = -1;
    }
    return error;
}

/* A start that fails early leaves the store's folders behind, so only a log or a database file
 * counts. */
bool datadir_has_store(struct arena *a, const struct host *host)
{
    bool has_log = false;
    struct err_ctx ec = {{0}};
    enum err e = wal_exists(vfs_real(), datadir_path(a, host, "store/" LAYOUT_WAL), &has_log, &ec);
    return has_log || (e != OK && e != ERR_NOT_FOUND) ||
           datadir_has(a, host, "store/" LAYOUT_SNAP "/" LAYOUT_STORE) ||
           files_kind(datadir_path(a, host, "store/" LAYOUT_SNAP "/" LAYOUT_ETCD_STORE)) ==
               FILE_BBOLT;
}

const char *record_load(struct arena *a, const char *path, struct cluster_record **out)
{
    struct slice text;
    struct err_ctx ec = {{0}};
    enum err e = str_read_file(a, path, &text, &ec);
    *out = e == OK ? record_parse(a, text) : NULL;
    if (e != OK) {
        return e == ERR_NOT_FOUND ? NULL : str_copy(a, ec.text);
    }
    return *out != NULL ? NULL : str_printf(a, "%s is damaged", path);
}

const char *record_save(struct arena *a, const char *path, const struct cluster_record *record)
{
    struct bytes indented = {0};
    kube_json_indent(&indented, kube_json_encode(a, record_encode(a, record), NULL), 0);
    bytes_add_str(&indented, "\n");
    const char *text = str_take_bytes(a, &indented);
    return file_holds(path, slice_str(text)) ? NULL : private_file_write(a, path, slice_str(text));
}

struct cluster_record *datadir_read_record(struct arena *a, const struct host *host,
                                           const char **error)
{
    return record_parse(a, datadir_read(a, host, DATADIR_RECORD, error));
}

struct cluster_record *datadir_record(struct arena *a, const struct host *host)
{
    const char *unread = NULL; /* the error is ignored, since the caller tries again later */
    return datadir_read_record(a, host, &unread);
}

const char *datadir_take_folder(struct arena *a, const char *folder)
{
    const char *error = file_make_dirs(a, folder, 0700);
    int fd = error == NULL ? open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;
    if (fd < 0) {
        return error != NULL ? error : file_error(a, "open", folder);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        file_close(fd);
        return "another restore is running here";
    }
    STRINGS_EACH (name, file_list(a, folder, &error)) {
        files_remove(path_join(a, folder, *name));
    }
    return error;
}
