/* disk.c - stores that outlive their process, a planted half snapshot, and free space. */
#include "tests/sim/sim.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "raft/member/internal.h"

/* A table over another one, which it remembers. */
struct half_ops {
    struct backend_ops ops;
    const struct backend_ops *inner;
};

/* Every eighth record does not arrive. */
static enum err put_half(struct backend *b, enum bucket k, struct slice key, struct slice v1, struct slice v2, bool append, struct err_ctx *ec)
{
    const struct half_ops *h = (const struct half_ops *)(const void *)b->ops;
    if (k == BUCKET_KEY && hash64(key.data, key.len) % 8u == 0) {
        return OK;
    }
    return h->inner->put(b, k, key, v1, v2, append, ec);
}

static enum err stage_half(const struct store_place *p, struct backend **out, struct err_ctx *ec)
{
    static struct half_ops half; /* the same for all: the tables below it are constants */
    struct store_place whole = store_place_mem(p->disk);
    enum err e = whole.stage(&whole, out, ec);
    if (e == OK) {
        half.inner = (*out)->ops;
        half.ops = *half.inner;
        half.ops.put = put_half;
        (*out)->ops = &half.ops;
    }
    return e;
}

struct store_place sim_store_place(struct node *n)
{
    struct store_place p = store_place_mem(n->store);
    if (n->sim->plant == PLANT_HALF_SNAPSHOT) {
        p.stage = stage_half;
    }
    return p;
}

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
