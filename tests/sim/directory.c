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

/* What one peer's list of members says about a member that starts empty. */
struct answer {
    enum { NO_ANSWER, NOBODY_RAN, OTHERS_RAN, THIS_ONE_RAN } knowledge;
    bool lists_it;
    bool is_new_partner; /* it is the second of two voters, and has never started */
};

static struct answer ask_peer(const struct node *n, const struct node *peer)
{
    struct answer answer = {.knowledge = NOBODY_RAN};
    size_t count = 0;
    size_t n_voters = 0;
    struct member_info *members = engine_members(member_engine(peer->m), &count);
    for (const struct member_info *m = members; m < members + count; m++) {
        n_voters += !m->is_learner;
        if (m->client_urls[0] != NULL && answer.knowledge != THIS_ONE_RAN) {
            answer.knowledge = m->id == n->id ? THIS_ONE_RAN : OTHERS_RAN;
        }
        if (m->id == n->id) {
            answer.lists_it = true;
            answer.is_new_partner = !m->is_learner && m->name[0] == '\0';
        }
    }
    free(members);
    answer.is_new_partner = answer.is_new_partner && n_voters == 2;
    return answer;
}

void directory_ask_peers(struct node *n)
{
    struct sim *s = n->sim;
    if (!n->asks || n->shadow.base + n->shadow.n > 0) {
        return;
    }
    struct answer best = {.knowledge = NO_ANSWER};
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        const struct node *o = &s->nodes[i];
        if (o->state != NODE_UP || s->wires[n->slot][i].cut || s->wires[i][n->slot].cut ||
            (o->joining && !n->existing)) { /* a founder's flags name only the founders */
            continue;
        }
        struct answer answer = ask_peer(n, o);
        best = answer.knowledge > best.knowledge ? answer : best;
    }
    n->wound.has_run = best.knowledge == THIS_ONE_RAN;
    n->wound.rejoins = n->wound.has_run || n->existing;
    if (best.is_new_partner) {
        n->doubt_if_empty = RAFT_DOUBT_NONE;
    } else if (n->existing || (best.lists_it && best.knowledge >= OTHERS_RAN)) {
        n->doubt_if_empty = RAFT_DOUBT_LOST;
    } else {
        n->doubt_if_empty = RAFT_DOUBT_FOUNDER;
    }
}

void directory_outdate(const struct node *n, const struct sim_history *h)
{
    for (struct directory *d = n->sim->shelf; d != NULL; d = d->next) {
        if (d->owner == n->id && lineage_resolve(n->sim, d->history, &d->shadow) == h) {
            d->outdated = true;
        }
    }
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
