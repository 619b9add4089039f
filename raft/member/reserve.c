/* reserve.c - measuring the disk, and the reserve file beside the store.
 *
 * The file shrinks just before a commit, by what that commit needs. Released all at once, its room
 * would go to the program that filled the disk. The file holds no data, so it is never synced, and
 * a failure here only means that the next measurement tries again.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "raft/member/internal.h"

#define PLENTY_BYTES (INT64_C(1) << 50) /* stands for more, and for a disk that gives no figure */

static int64_t free_bytes(struct vfs *v, const char *dir)
{
    uint64_t bytes = 0;
    enum err e = v->ops->free_bytes(v, dir, &bytes, NULL);
    return e == OK && bytes < (uint64_t)PLENTY_BYTES ? (int64_t)bytes : PLENTY_BYTES;
}

static void resize(struct vfs *v, const char *path, uint64_t from, uint64_t to)
{
    struct vfs_file *f = NULL;
    if (v->ops->open(v, path, VFS_CREATE, &f, NULL) != OK) {
        return;
    }
    (void)(to < from ? f->ops->truncate(f, to, NULL) : f->ops->allocate(f, to, NULL));
    f->ops->close(f);
}

/* Measure, tell the member loop, and let the file either shrink or grow. */
static struct space adjust(struct member *m, bool shrink, bool rewrites)
{
    struct vfs *v = m->cfg.vfs;
    char *path = xasprintf("%s/" SPACE_RESERVE_NAME, m->cfg.reserve_dir);
    struct vfs_stat st;
    int64_t held = v->ops->stat(v, path, &st, NULL) == OK ? (int64_t)st.size : 0;
    struct backend_stats store = engine_backend_stats(m->engine);
    const struct space s = {.disk_bytes = held + free_bytes(v, m->cfg.reserve_dir),
                            .reusable_bytes = store.file_bytes - store.in_use_bytes,
                            .pending_bytes = (int64_t)engine_pending_bytes(m->engine)};
    int64_t log_bytes = held + free_bytes(v, m->cfg.wal_dir); /* the log may have its own disk */
    atomic_store(&m->disk.disk_bytes, log_bytes < s.disk_bytes ? log_bytes : s.disk_bytes);
    atomic_store(&m->disk.reusable_bytes, s.reusable_bytes);
    atomic_store(&m->disk.measured, true);
    int64_t wanted = space_reserve(&s, rewrites ? store.in_use_bytes : 0);
    if (shrink ? wanted < held && space_fits_commit(&s) : wanted > held && !m->cfg.no_sync) {
        resize(v, path, (uint64_t)held, (uint64_t)wanted);
    }
    free(path);
    return s;
}

bool reserve_make_room(struct member *m, bool rewrites)
{
    if (m->cfg.reserve_dir == NULL) {
        return true;
    }
    const struct space s = adjust(m, true, rewrites);
    return space_fits_commit(&s);
}

void member_store_watch(struct member *m)
{
    if (m->cfg.reserve_dir != NULL && !m->defrag.is_running) { /* the copy may use the reserve */
        (void)adjust(m, false, false);
    }
}
