/* datadir.c - see datadir.h. */
#include "tools/pintle/datadir.h"

#include <stdlib.h>
#include <string.h>

#include "base/assert.h"
#include "base/files.h"
#include "base/mem.h"
#include "recovery/migrate/guard.h"
#include "recovery/migrate/layout.h"
#include "tools/pintle/dirs.h"
#include "tools/pintle/takeover.h"
#include "wal/repair.h"

static void mode_text(uint32_t mode, char out[11])
{
    static const char letters[] = "rwxrwxrwx";
    out[0] = 'd';
    for (unsigned i = 0; i < 9; i++) {
        out[1 + i] = (mode >> (8 - i) & 1u) != 0 ? letters[i] : '-';
    }
    out[10] = '\0';
}

/* Make `path`, with every folder above it, and see that it can be written to. */
static enum err make_dir(struct vfs *v, const struct config *c, const char *path, struct err_ctx *ec)
{
    enum err e = dirs_make(v, path, NULL, ec);
    struct vfs_stat st;
    if (e == OK) {
        e = v->ops->stat(v, path, &st, ec);
    }
    if (e == OK && !st.is_dir) {
        return err_set(ec, ERR_INVALID, "%s is not a directory", path);
    }
    if (e == OK && (st.mode & 0777u) != 0700u) {
        char mode[11];
        mode_text(st.mode, mode);
        char *text = xasprintf("directory \"%s\" exist, but the permission is \"%s\". The recommended permission is \"-rwx------\" to prevent "
                               "possible unprivileged access to the data", path, mode);
        log_warn(c->log, "check file permission", F_STR("error", text));
        free(text);
    }
    char *touch = xasprintf("%s/.touch", path);
    struct vfs_file *f = NULL;
    if (e == OK) {
        e = v->ops->open(v, touch, VFS_CREATE, &f, ec);
    }
    if (e == OK) {
        f->ops->close(f);
        e = v->ops->unlink(v, touch, ec);
    }
    free(touch);
    return e;
}

struct listing {
    const struct config *c;
    bool member;
};

static void look(void *arg, const char *name)
{
    struct listing *l = arg;
    if (strcmp(name, LAYOUT_MEMBER) == 0) {
        l->member = true;
    } else if (strcmp(name, LAYOUT_LOCK) != 0 && strcmp(name, "fixtures") != 0 && strcmp(name, LAYOUT_BACKUPS) != 0 &&
               strcmp(name, LAYOUT_NOTICE) != 0 && strcmp(name, LAYOUT_LOST_FOUND) != 0 && strstr(name, LAYOUT_MEMBER ".") != name) {
        log_warn(l->c->log, "found invalid file under data directory", F_STR("filename", name), F_STR("data-dir", l->c->data_dir));
    }
}

/* What pintleutl was about to put here is wanted, and not there: starting without it would found an empty cluster. */
enum err datadir_check_restored(struct vfs *v, const struct config *c, struct err_ctx *ec)
{
    struct vfs_stat st;
    char *path = xasprintf("%s/" LAYOUT_RESTORING, c->data_dir);
    enum err e = v->ops->stat(v, path, &st, ec);
    bool unfinished = e == OK;
    bool is_unknown = e == ERR_IO && files_exist(path); /* missing rights stop the start later */
    free(path);
    if (is_unknown) {
        return e;
    }
    return unfinished ? err_set(ec, ERR_INVALID, "%s holds a restore that did not end; restore again, or remove the directory", c->data_dir) : OK;
}

/* Healing would replace a sound log for want of its store, perhaps on every member at once. */
static enum err check_mounted(struct vfs *v, const struct config *c, struct err_ctx *ec)
{
    bool has_log = false;
    if (files_exist(files_join(c->data_dir, LAYOUT_MEMBER).text) ||
        wal_exists(v, c->wal_dir, &has_log, NULL) != OK || !has_log ||
        wal_reaches_first_entry(v, c->wal_dir)) {
        return OK;
    }
    return err_set(ec, ERR_INVALID,
                   "--wal-dir holds a log, but %s holds no member: mount its volume or correct "
                   "--data-dir; if the store is lost, move the log away too",
                   c->data_dir);
}

/* One line, even if both the store and the log are remote. */
void datadir_warn_if_remote(const struct config *c)
{
    const char *const dirs[] = {c->snap_dir, c->wal_dir};
    for (size_t i = 0; i < ARRAY_LEN(dirs); i++) {
        const char *kind = file_system_remote_kind(dirs[i]);
        if (kind != NULL) {
            log_warn(c->log, "data is on a remote file system, where locks and mapped files are unreliable; use a local disk or a block volume",
                     F_STR("path", dirs[i]), F_STR("file-system", kind));
            return;
        }
    }
}

enum err datadir_open(struct vfs *v, const struct config *c, struct datadir *out, struct err_ctx *ec)
{
    out->lock = NULL;
    enum err e = make_dir(v, c, c->data_dir, ec);
    if (e != OK) {
        return err_wrap(ec, e, "cannot access data directory");
    }
    e = takeover_run(c, ec);
    if (e != OK) {
        return e;
    }
    char *path = xasprintf("%s/" LAYOUT_LOCK, c->data_dir);
    e = v->ops->open(v, path, VFS_CREATE, &out->lock, ec);
    if (e == OK) {
        e = out->lock->ops->lock(out->lock, ec);
    }
    free(path);
    if (e != OK) {
        datadir_close(out);
        return err_wrap(ec, e, "cannot lock data directory %s", c->data_dir);
    }
    e = datadir_check_restored(v, c, ec);
    e = e != OK ? e : check_mounted(v, c, ec);
    if (e != OK) {
        datadir_close(out);
        return e;
    }
    struct listing l = {.c = c};
    e = v->ops->list(v, c->data_dir, look, &l, ec);
    if (e == OK) {
        log_info(c->log, l.member ? "server has already been initialized" : "Initialize and start etcd server", F_STR("data-dir", c->data_dir),
                 F_STR("dir-type", l.member ? "member" : "empty"));
    }
    path = xasprintf("%s/member", c->data_dir);
    e = e != OK ? e : err_wrap(ec, make_dir(v, c, path, ec), "cannot access member directory");
    e = e != OK ? e : err_wrap(ec, make_dir(v, c, c->snap_dir, ec), "cannot write to member directory");
    e = e != OK ? e : err_wrap(ec, make_dir(v, c, c->wal_dir, ec), "cannot write to WAL directory");
    e = e != OK ? e : guard_store(c->snap_dir, c->log, ec);
    e = e != OK ? e : guard_log(c->wal_dir, ec);
    e = e != OK ? e : guard_notice(c->data_dir, ec);
    free(path);
    if (e != OK) {
        datadir_close(out);
        return e;
    }
    datadir_warn_if_remote(c);
    return OK;
}

void datadir_close(struct datadir *d)
{
    if (d->lock != NULL) {
        d->lock->ops->close(d->lock);
        d->lock = NULL;
    }
}
