/* directory.c - see directory.h. */
#include "tests/sim/directory.h"

#include <stdlib.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tests/sim/backup.h"
#include "tests/sim/lineage.h"

#define SWAP(field) (taken.field = n->field, n->field = d->field)

static void exchange(struct node *n, struct directory *d)
{
    struct directory taken = {.next = d->next, .owner = d->owner};
    SWAP(disk);
    SWAP(store);
    SWAP(history);
    SWAP(shadow);
    SWAP(wound);
    SWAP(doubt_if_empty);
    SWAP(directory_stamp);
    SWAP(maybe_from);
    SWAP(promised_term);
    SWAP(vote_term);
    SWAP(vote);
    SWAP(booted);
    SWAP(forked);
    SWAP(asks);
    SWAP(existing);
    SWAP(invited);
    SWAP(maybe_valid);
    SWAP(recovery_cut);
    SWAP(log_restarted);
    *d = taken;
}

void directory_mount(struct node *n, struct directory *d)
{
    ASSERT(d->owner == n->id);
    node_stop(n, (enum stop_kind)rng_between(&n->sim->rng, STOP_KILL, STOP_GRACEFUL));
    vfs_fault_destroy(&n->vfs);
    exchange(n, d);
    n->vfs = vfs_fault_create(n->disk, &(struct vfs_fault_plan){0});
    n->place = store_place_mem(n->store);
    n->life++; /* a start that was planned for the other directory does not happen */
    sim_note(n->sim, n, n->history->number, "has a directory of history %u in place of %u",
             n->history->number, d->history->number);
}

static void mount_new(struct node *n, struct sim_history *start)
{
    struct sim *s = n->sim;
    struct directory *d = xcalloc(1, sizeof(*d));
    *d = (struct directory){.next = s->shelf,
                            .owner = n->id,
                            .disk = vfs_mem_create(),
                            .store = backend_mem_disk_create(),
                            .history = start};
    s->shelf = d;
    directory_mount(n, d);
}

void directory_empty(struct node *n, bool existing)
{
    mount_new(n, n->sim->empty);
    n->asks = true;
    n->wound.unseen = true; /* a start that crashes may leave a log without the founders */
    n->existing = existing || n->joining;
}

void directory_restore(struct node *n, struct sim_history *start)
{
    mount_new(n, start);
    backup_restore(n, start);
}

void directory_ask_peers(struct node *n)
{
    struct sim *s = n->sim;
    if (!n->asks || n->shadow.base + n->shadow.n > 0) {
        return;
    }
    bool anyone_ran = false;
    bool ran = false;
    bool named = false;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        const struct node *o = &s->nodes[i];
        if (o->state != NODE_UP || s->wires[n->slot][i].cut || s->wires[i][n->slot].cut ||
            (o->joining && !n->existing)) { /* a founder's flags name only the founders */
            continue;
        }
        size_t count = 0;
        struct member_info *members = engine_members(member_engine(o->m), &count);
        for (size_t k = 0; k < count; k++) {
            bool published = members[k].client_urls[0] != NULL;
            anyone_ran = anyone_ran || published;
            ran = ran || (members[k].id == n->id && published);
            named = named || (members[k].id == n->id && members[k].name[0] != '\0');
        }
        free(members);
    }
    n->wound.rejoins = ran || n->existing;
    if (ran) {
        n->doubt_if_empty = RAFT_DOUBT_LOST;
    } else if (n->existing && !named) {
        n->doubt_if_empty = RAFT_DOUBT_NONE;
    } else {
        n->doubt_if_empty = anyone_ran ? RAFT_DOUBT_LOST : RAFT_DOUBT_FOUNDER;
    }
}

bool directory_outdate(const struct node *n, const struct sim_history *h)
{
    bool any = false;
    for (struct directory *d = n->sim->shelf; d != NULL; d = d->next) {
        if (d->owner == n->id && lineage_resolve(n->sim, d->history, &d->shadow) == h) {
            d->outdated = true;
            any = true;
        }
        any = any || (d->owner == n->id && d->wound.history == h);
    }
    return any;
}

bool directory_shelf_voted(const struct node *n, const struct sim_history *h, uint64_t term)
{
    for (const struct directory *d = n->sim->shelf; d != NULL; d = d->next) {
        const struct sim_history *in = d->wound.vote_history;
        if (d->owner == n->id && d->vote_term >= term && (in == h || in == h->start)) {
            return true;
        }
    }
    return false;
}

bool directory_shelf_holds(const struct sim *s, uint64_t owner, uint64_t index, uint64_t hash)
{
    for (const struct directory *d = s->shelf; d != NULL; d = d->next) {
        bool holds = shadow_holds(&d->shadow, index, hash);
        for (size_t i = 0; !holds && i < SIM_LOST_LOGS; i++) {
            holds = shadow_holds(&d->wound.lost[i], index, hash);
        }
        if (holds && d->owner == owner) {
            return true;
        }
    }
    return false;
}

struct engine *directory_open_store(struct backend_mem_disk *store)
{
    struct engine_config config = {.backend = backend_mem_disk_open(store),
                                   .quota_bytes = INT64_MAX};
    struct engine *engine = NULL;
    ASSERT(engine_open(&config, &engine, NULL) == OK);
    return engine;
}

void directory_deinit_shelf(struct sim *s)
{
    while (s->shelf != NULL) {
        struct directory *d = s->shelf;
        s->shelf = d->next;
        shadow_deinit(&d->shadow);
        damage_forget(&d->wound);
        backend_mem_disk_destroy(&d->store);
        vfs_mem_destroy(&d->disk);
        free(d);
    }
}
