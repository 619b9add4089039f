/* misplace.c - see misplace.h. */
#include "tests/sim/misplace.h"

#include <stdlib.h>

#include "raft/member/owner.h"
#include "tests/sim/lineage.h"

static bool lists(struct engine *engine, uint64_t id)
{
    size_t count = 0;
    struct member_info *members = engine_members(engine, &count);
    bool listed = false;
    for (size_t i = 0; i < count; i++) {
        listed = listed || members[i].id == id;
    }
    free(members);
    return listed;
}

/* Whether the flags of `n` may run a directory of `owner` that has this engine. */
static enum err check_owner(const struct node *n, struct engine *engine, uint64_t owner,
                            struct err_ctx *ec)
{
    size_t count = 0;
    struct member_info *members = engine_members(engine, &count);
    struct owner_claim claim = {.member_id = owner, .name = n->name, .peer_urls = n->urls};
    enum err e = owner_check(members, count, &claim, ec);
    free(members);
    return e;
}

bool misplace_directory(struct node *n, struct node *peer)
{
    node_stop(n, STOP_GRACEFUL);
    node_stop(peer, STOP_KILL);
    struct engine *engine = directory_open_store(peer->store);
    bool known = lists(engine, peer->id) && lists(engine, n->id);
    if (known && check_owner(n, engine, peer->id, NULL) == OK) {
        sim_violation(n->sim, "owner", "%s starts on the directory of %s", n->name, peer->name);
    }
    engine_close(&engine);
    return known;
}

void misplace_judge_owner(struct node *n)
{
    struct err_ctx ec = {{0}};
    if (check_owner(n, member_engine(n->m), n->id, &ec) != OK) {
        sim_violation(n->sim, "owner", "%s is refused its own directory: %s", n->name, ec.text);
    }
}

static uint64_t stored_index(struct backend_mem_disk *store)
{
    struct engine *engine = directory_open_store(store);
    uint64_t applied = engine_applied_index(engine);
    engine_close(&engine);
    return applied;
}

/* The log is sound and of an elected term, and the store holds a state that it does not continue. */
static bool differ(const struct node *n, const struct directory *d)
{
    uint64_t applied = stored_index(d->store);
    const struct sim_history *stored =
        applied > n->sim->set.n_founders ? d->history : d->history->start;
    return lineage_is_bound(n) && damage_is_whole(n) && applied > 0 && stored != n->sim->empty &&
           stored != n->history && stored != n->history->start && !d->wound.open;
}

bool misplace_store(struct node *n, const struct directory *d)
{
    if (!differ(n, d)) {
        return false;
    }
    node_stop(n, STOP_GRACEFUL);
    /* The note that names a log is written with the store's first commit in a history. */
    if (stored_index(n->store) <= n->sim->set.n_founders) {
        return false;
    }
    struct vfs *disk = damage_copy_disk(n->disk);
    struct backend_mem_disk *store = damage_copy_store(d->store);
    node_configure(n);
    struct member_config config = n->cfg;
    config.backend->ops->close(&config.backend);
    config.backend = backend_mem_disk_open(store);
    config.vfs = disk;
    struct member *member = NULL;
    struct err_ctx ec = {{0}};
    if (member_open(&config, &member, &ec) == OK) {
        sim_violation(n->sim, "history", "%s starts with a log of history %u and a store of %u",
                      n->name, n->history->number, d->history->number);
    }
    sim_note(n->sim, n, d->history->number, "tried a store of history %u: %s", d->history->number,
             ec.text);
    member_close(&member);
    backend_mem_disk_destroy(&store);
    vfs_mem_destroy(&disk);
    return true;
}
