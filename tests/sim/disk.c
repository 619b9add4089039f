/* disk.c - the free space of a member's disk. */
#include "tests/sim/sim.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "raft/member/internal.h"

/* A full disk shows in the measurement only. Writes that fail are a fault of their own. */
static enum err free_bytes(struct vfs *v, const char *path, uint64_t *out, struct err_ctx *ec)
{
    (void)path;
    (void)ec;
    const struct node *n = CONTAINER_OF(v, struct node, space);
    *out = n->disk_full ? n->free_bytes : UINT32_MAX;
    return OK;
}

static enum err no_file(struct vfs *v, const char *path, struct vfs_stat *out, struct err_ctx *ec)
{
    (void)v;
    (void)out;
    return err_set(ec, ERR_NOT_FOUND, "no %s", path);
}

static void watch_event(struct sim *s, struct event *e)
{
    member_store_watch(e->node->m);
    e->at = s->now + SPACE_WATCH_MS * MS;
    sim_schedule(s, e);
}

void sim_watch_space(struct node *n)
{
    /* The log is open and has its own settings. With no_sync the member makes no reserve file. */
    static const struct vfs_ops ops = {.stat = no_file, .free_bytes = free_bytes};
    n->space.ops = &ops;
    n->m->cfg.vfs = &n->space;
    n->m->cfg.no_sync = true;
    n->m->cfg.reserve_dir = "store";
    struct event first = {.name = "space", .run = watch_event, .node = n, .life = n->life};
    watch_event(n->sim, &first);
}
