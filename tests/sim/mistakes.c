/* mistakes.c - the table of mistakes; see mistakes.h.
 *
 * One mistake is left out, because no member can detect it (raft/README.md): an outdated directory
 * returns only while all members follow one leader, which then shows that it is old.
 */
#include "tests/sim/mistakes.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "base/mem.h"
#include "tests/sim/backup.h"
#include "tests/sim/directory.h"
#include "tests/sim/lineage.h"
#include "tests/sim/misplace.h"

#define SOON_MS 200u /* from a change of the directory to the start, at most */
#define LATE_MS 1500u
#define BACKUP_EVERY_MS 600u

/* --- choices --- */

/* The founders to act on, as a mask of slots: most often a majority, now and then one. */
static unsigned some_founders(struct sim *s, unsigned *count)
{
    unsigned founders = s->set.n_founders;
    unsigned majority = founders / 2 + 1;
    *count = rng_chance(&s->rng, 250) ? 1 : (unsigned)rng_between(&s->rng, majority, founders);
    unsigned mask = 0;
    while ((unsigned)__builtin_popcount(mask) < *count) {
        mask |= 1u << rng_below(&s->rng, founders);
    }
    return mask;
}

static struct sim_history *some_backup(struct sim *s)
{
    struct sim_history *chosen = NULL;
    uint64_t seen = 0;
    for (struct sim_history *h = s->histories; h != NULL; h = h->next) {
        chosen = h->source != NULL && rng_below(&s->rng, ++seen) == 0 ? h : chosen;
    }
    return chosen;
}

static struct directory *some_shelved(struct sim *s)
{
    struct directory *chosen = NULL;
    uint64_t seen = 0;
    for (struct directory *d = s->shelf; d != NULL; d = d->next) {
        chosen = rng_below(&s->rng, ++seen) == 0 ? d : chosen;
    }
    return chosen;
}

static void start_soon(struct node *n)
{
    node_start_later(n, rng_between(&n->sim->rng, 1, SOON_MS));
}

/* --- old members and old directories come back --- */

static bool another_history_runs(const struct node *n)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        const struct node *o = &n->sim->nodes[i];
        if (o->state == NODE_UP && lineage_is_bound(o) && o->history != n->history) {
            return true;
        }
    }
    return false;
}

static void return_event(struct sim *s, struct event *e)
{
    s->stats.returns += lineage_is_bound(e->node) && another_history_runs(e->node) ? 1u : 0u;
    node_start(e->node);
}

/* Those outside `mask` run on, or are away for a while. */
static void send_others_away(struct sim *s, unsigned mask)
{
    uint64_t chance = rng_chance(&s->rng, 600) ? 1000 : 300;
    for (unsigned i = 0; i < SIM_SLOTS; i++) {
        struct node *n = &s->nodes[i];
        if ((mask >> i & 1u) == 0 && n->state == NODE_UP && rng_chance(&s->rng, chance)) {
            node_stop(n, STOP_POWER);
            uint64_t at = s->now + rng_between(&s->rng, SOON_MS, LATE_MS) * MS;
            sim_schedule(s, &(struct event){.at = at,
                                            .name = "return",
                                            .run = return_event,
                                            .node = n,
                                            .life = n->life,
                                            .when_down = true});
        }
    }
}

static bool may_roll_back(struct node *n, const struct directory *d)
{
    struct sim *s = n->sim;
    return d->history == n->history && s->faults == NULL && damage_is_quiet(s) &&
           damage_allowed(n) && sim_leader(s) != n && !d->wound.open && !d->wound.doubts;
}

static void mount(struct sim *s, struct directory *d)
{
    struct node *n = sim_node_of(s, d->owner);
    bool outdated = d->outdated;
    if (n->stay_down || (outdated && !may_roll_back(n, d))) {
        return;
    }
    directory_mount(n, d);
    if (outdated) {
        n->wound.open = true;
        n->wound.silent = true;
        n->wound.history = n->history;
        n->wound.index = node_model(n)->n;
        s->stats.roll_backs++;
    } else {
        s->stats.mounts++;
    }
    start_soon(n);
}

static void mount_event(struct sim *s, struct event *e)
{
    if (!s->calm && !damage_needs_quiet(s)) {
        mount(s, e->p);
    }
}

static void mount_any(struct sim *s)
{
    struct directory *d = some_shelved(s);
    if (d != NULL) {
        mount(s, d);
    }
}

/* --- new directories --- */

static void start_without_volumes(struct sim *s)
{
    unsigned count = 0;
    unsigned mask = some_founders(s, &count);
    send_others_away(s, mask);
    bool mounted_later = rng_chance(&s->rng, 600);
    uint64_t at = s->now;
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        if ((mask >> i & 1u) != 0) {
            directory_empty(&s->nodes[i], false);
            start_soon(&s->nodes[i]);
            at += rng_between(&s->rng, SOON_MS, LATE_MS / 2) * MS;
            struct event e = {.at = at, .name = "mount", .run = mount_event, .p = s->shelf};
            if (mounted_later) {
                sim_schedule(s, &e);
            }
        }
    }
    *(2 * count > s->set.n_founders ? &s->stats.empty_majorities : &s->stats.empty_starts) += 1;
}

static bool has_begun_from(const struct sim *s, const struct sim_history *start)
{
    const struct sim_history *h = s->histories;
    while (h != NULL && (h == start || h->start != start)) {
        h = h->next;
    }
    return h != NULL;
}

static void restore(struct sim *s)
{
    struct sim_history *usual = some_backup(s);
    if (usual == NULL) {
        return;
    }
    unsigned count = 0;
    unsigned mask = some_founders(s, &count);
    send_others_away(s, mask);
    bool careless = rng_chance(&s->rng, 400);
    const struct sim_history *first = NULL;
    bool mixed = false;
    for (unsigned i = 0; i < s->set.n_founders; i++) {
        if ((mask >> i & 1u) != 0) {
            struct sim_history *start = careless ? some_backup(s) : usual;
            first = first == NULL ? start : first;
            mixed = mixed || start != first;
            directory_restore(&s->nodes[i], start);
            start_soon(&s->nodes[i]);
        }
    }
    *(count == s->set.n_founders ? &s->stats.restores_of_all : &s->stats.restores_of_some) += 1;
    s->stats.restores_mixed += mixed ? 1u : 0u;
    s->stats.restores_repeated += has_begun_from(s, first) ? 1u : 0u;
}

/* --- files in the wrong place --- */

static void clone_or_swap(struct sim *s)
{
    struct node *n = sim_random_up(s);
    struct node *peer = sim_random_up(s);
    if (n == peer) {
        return;
    }
    bool tried = misplace_directory(n, peer);
    if (rng_chance(&s->rng, 500)) {
        s->stats.clones += tried ? 1u : 0u;
        node_start_later(peer, 0);
    } else {
        s->stats.swaps += misplace_directory(peer, n) && tried ? 1u : 0u;
        start_soon(peer);
    }
    start_soon(n);
}

static void mix_volumes(struct sim *s)
{
    const struct directory *d = some_shelved(s);
    struct node *n = d == NULL ? NULL : sim_node_of(s, d->owner);
    if (n != NULL && n->state == NODE_UP) {
        s->stats.mixed_volumes += misplace_store(n, d) ? 1u : 0u;
        start_soon(n);
    }
}

/* --- the table --- */

static const struct {
    unsigned weight;
    void (*make)(struct sim *s);
} kinds[] = {
    {20, start_without_volumes}, {35, restore},     {25, mount_any},
    {8, clone_or_swap},          {12, mix_volumes},
};

static void mistake_event(struct sim *s, struct event *e)
{
    if (s->calm) {
        return;
    }
    unsigned total = 0;
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        total += kinds[i].weight;
    }
    uint64_t pick = rng_below(&s->rng, total);
    size_t i = 0;
    while (pick >= kinds[i].weight) {
        pick -= kinds[i++].weight;
    }
    if (s->wanted != s->empty && !damage_needs_quiet(s)) {
        kinds[i].make(s);
    }
    e->at = s->now + rng_between(&s->rng, 1, 2 * s->set.mistake_every);
    sim_schedule(s, e);
}

static void backup_event(struct sim *s, struct event *e)
{
    if (s->calm) {
        return;
    }
    struct node *n = sim_random_up(s);
    bool saved = n != NULL && backup_save(n);
    e->at = s->now + (saved ? BACKUP_EVERY_MS : BACKUP_EVERY_MS / 10) * MS;
    sim_schedule(s, e);
}

void mistakes_init(struct sim *s)
{
    if (s->set.mistake_every == 0) {
        return;
    }
    uint64_t first = s->now + rng_between(&s->rng, SOON_MS, LATE_MS) * MS;
    sim_schedule(s, &(struct event){.at = first, .name = "mistake", .run = mistake_event});
    sim_schedule(s, &(struct event){.at = s->now, .name = "backup", .run = backup_event});
}

void mistakes_report(const struct stats *stats)
{
    const struct {
        uint64_t count;
        const char *text;
    } lines[] = {
        {stats->empty_majorities, "empty starts of a majority"},
        {stats->empty_starts, "empty starts of a minority"},
        {stats->refoundings, "histories founded again by empty members"},
        {stats->mounts, "earlier directories put back"},
        {stats->roll_backs, "outdated directories put back"},
        {stats->unseen_roll_backs, "worlds ended by the vote of a member that was restored twice"},
        {stats->restores_of_all, "restores of all members"},
        {stats->restores_of_some, "restores of some members"},
        {stats->restores_mixed, "restores from different backups"},
        {stats->restores_repeated, "restores from a backup that had begun a history before"},
        {stats->restored_histories, "histories begun by a restore"},
        {stats->returns, "old members that returned to another history"},
        {stats->clones, "cloned directories refused"},
        {stats->swaps, "swapped directories refused"},
        {stats->mixed_volumes, "stores refused beside a log of another history"},
        {stats->meetings, "reports of another history"},
        {stats->adoptions, "empty members filled by a restored cluster"},
        {stats->forks, "sole voters stopped as forked"},
        {stats->advice_followed, "members emptied after their report"},
        {stats->false_removals, "members emptied because they told others that they were removed"},
        {stats->kept_histories, "unwanted histories found whole in a kept directory"},
    };
    for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
        printf("%8" PRIu64 " %s\n", lines[i].count, lines[i].text);
    }
}
