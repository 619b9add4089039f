/* failure.c - whether a failed server exits or restarts in place, and what a restart does first. */
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/exit_note.h"
#include "base/mem.h"
#include "raft/member/space.h"
#include "tools/pintle/server.h"
#include "tools/pintle/start_failure.h"

static void drop_cached_file(void *dir, const char *name)
{
    char *path = xasprintf("%s/%s", (const char *)dir, name);
    int fd = open(path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd >= 0) {
        (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        (void)close(fd);
    }
    free(path);
}

/* Drops the files of the log and the store from the page cache. After a failed fsync, Linux keeps
 * the unwritten pages in the cache, and marks them clean. A start that read them there would
 * believe that they are on the disk. */
static void drop_cached_pages(const struct config *c)
{
    struct vfs *v = vfs_real();
    /* Errors are ignored, because the next start reports a directory that cannot be read. */
    (void)v->ops->list(v, c->wal_dir, drop_cached_file, c->wal_dir, NULL);
    (void)v->ops->list(v, c->snap_dir, drop_cached_file, c->snap_dir, NULL);
}

static void release_reserve(const struct config *c)
{
    char *path = xasprintf("%s/" SPACE_RESERVE_NAME, c->snap_dir);
    (void)unlink(path); /* it may be gone already */
    free(path);
}

int server_resume(struct server *s)
{
    int stop_signal = restart_resume(&s->restart, s->repairs);
    if (s->restart.in_a_row > 0) {
        /* Forcing a new cluster again would remove the members that were added since the first
         * start. */
        s->config.force_new_cluster = false;
        drop_cached_pages(&s->config);
    }
    if (s->restart.cause == ERR_NO_DISK) {
        release_reserve(&s->config);
    }
    return stop_signal;
}

_Noreturn void server_die(struct server *s, enum err e, const char *text)
{
    const char *reason = text[0] != '\0' ? text : err_text(e);
    /* Restart in place only if the error may go away by itself. ERR_IO counts as such only after an
     * earlier restart, because at an ordinary start it also stands for mistakes such as a wrong
     * address. */
    bool may_pass = e == ERR_NO_DISK || (e == ERR_IO && s->restart.in_a_row > 0);
    if (may_pass && s->config.self_heal && !s->config.force_new_cluster) {
        restart_in_place(&s->restart, e, reason);
    }
    start_failure_log(s->config.log, reason);
    exit_note_write(reason);
    if (e == ERR_IO) {
        drop_cached_pages(&s->config);
    }
    exit(1);
}

_Noreturn void server_restart(struct server *s, enum err e, const char *what)
{
    if (s->config.self_heal && !server_was_told_to_stop(s)) {
        restart_in_place(&s->restart, e, what);
    }
    log_fatal(s->config.log, "storage failed; exiting to restart from disk", F_STR("error", what),
              F_STR("kind", err_text(e)));
    drop_cached_pages(&s->config);
    _exit(1);
}
