/* losses.c - see losses.h. */
#include "tests/sim/losses.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "raft/member/internal.h"
#include "tests/sim/branches.h"
#include "tests/sim/episodes.h"
#include "tests/sim/holders.h"

#define EPISODES_MAX 2u
/* Election timeouts within which a sound majority has to be whole again, and for which a cluster
 * without one is watched. */
#define HEALING_TIMEOUTS 80u
#define HALTED_TIMEOUTS 6u

void losses_make_world(struct sim *s)
{
    struct settings *set = &s->set;
    set->losses = true;
    set->n_founders = rng_chance(&s->rng, 600) ? 3 : 5;
    set->heartbeat_ms = 50;
    set->election_ticks = (uint32_t)rng_between(&s->rng, 5, 8);
    /* Without pre-votes, a forgotten vote is a known limit of four or more voters. */
    set->pre_vote = set->pre_vote || set->n_founders > 3;
    set->catch_up = rng_chance(&s->rng, 700) ? (uint32_t)rng_between(&s->rng, 2, 4) : 5000;
    set->client_every = rng_between(&s->rng, 25, 60) * MS;
    set->admin_every = 0;
    set->strict_reconfig = false; /* it refuses changes until a link has been up for 5 s */
    set->faults = 0;
    set->duration = 500 * MS;
    set->value_max = 200;
}

/* --- the state of the cluster --- */

static bool is_member(const struct node *n, const struct sim_history *h)
{
    for (size_t i = 0; n->state != NODE_FREE && i < h->model.n_members; i++) {
        if (h->model.members[i].id == n->id) {
            return !h->model.members[i].gone;
        }
    }
    return false;
}

/* A member that has applied its own removal is no voter, even if older images still list it. */
static bool is_sound(const struct node *n)
{
    return n != NULL && n->state == NODE_UP && raft_doubt(n->m->raft) < RAFT_DOUBT_LOST &&
           !engine_member_removed(n->m->engine, n->id);
}

/* An image may have an earlier list of voters, so the majority has to be one of each member's list. */
static bool has_sound_majority(struct sim *s)
{
    bool has = false;
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (!is_sound(n)) {
            continue;
        }
        const struct raft_ids *voters = &raft_conf(n->m->raft)->voters;
        size_t n_sound = 0;
        for (size_t i = 0; i < voters->n; i++) {
            n_sound += is_sound(sim_node_of(s, voters->id[i]));
        }
        if (2 * n_sound <= voters->n) {
            return false;
        }
        has = true;
    }
    return has;
}

/* What keeps the cluster from being whole again; NULL: nothing. */
static const char *missing(struct sim *s, uint64_t since)
{
    const struct node *leader = episodes_serving(s, since);
    if (leader == NULL) {
        return "the cluster does not serve";
    }
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (!is_member(n, leader->history) || node_is_gone(n) ||
            (n->forked && n->state == NODE_DOWN)) {
            continue;
        }
        if (n->state != NODE_UP || n->history != leader->history || n->wound.doubts ||
            node_model(n)->log[n->checked_applied].seen_at <= since) {
            return "a member neither catches up nor stops as forked";
        }
    }
    return NULL;
}

/* Heals the network and starts all members. Returns whether the cluster becomes whole. */
static bool reunite(struct sim *s)
{
    sim_note(s, NULL, 0x4e01, "all members are started and linked");
    faults_heal_all(s);
    net_mend_wires(s);
    uint64_t since = s->now;
    uint64_t sound_at = s->now;
    const char *why = missing(s, since);
    while (why != NULL && !s->violated) {
        sim_run_until(s, s->now + 10 * MS);
        why = missing(s, since);
        sound_at = has_sound_majority(s) ? s->now : sound_at;
        if (s->now > sound_at + HALTED_TIMEOUTS * sim_election_ns(s)) {
            return false;
        }
        if (sound_at > since + HEALING_TIMEOUTS * sim_election_ns(s)) {
            sim_violation(s, "progress", "a majority is neither lost nor forked, but %s", why);
        }
    }
    if (!s->violated) {
        s->wanted = sim_leader(s)->history;
    }
    return !s->violated;
}

/* --- the operator --- */

/* One of the forked members, or else a member with the most of the wanted history; NULL: all are empty. */
static struct node *choose_holder(struct sim *s)
{
    struct node *best = NULL;
    uint64_t best_rank = 0;
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->state == NODE_FREE || n->stay_down || node_is_gone(n)) {
            continue;
        }
        uint64_t rank =
            n->forked ? UINT32_MAX + rng_below(&s->rng, 100) : branches_held(n, s->wanted);
        if (rank > best_rank) {
            best = n;
            best_rank = rank;
        }
    }
    return best;
}

static void force_start(struct sim *s, struct node *holder)
{
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        node_stop(n, STOP_GRACEFUL);
        n->mistyped = n->stay_down = n != holder;
    }
    const struct sim_history *history = holder->forked ? holder->history : s->wanted;
    uint64_t held = branches_held(holder, history);
    sim_note(s, holder, held, "is forced, with %" PRIu64 " entries of history %u", held,
             history->number);
    s->may_branch = true;
    holder->forked = false;
    holder->loss.is_forced = true;
    holder->booted = false;
    holder->wound.unseen = true; /* the judge reads the log after the forced entries are in it */
    node_start(holder);
    uint64_t since = s->now;
    while (!s->violated && episodes_serving(s, since) == NULL) {
        sim_run_until(s, s->now + 10 * MS);
        if (s->now > since + HEALING_TIMEOUTS * sim_election_ns(s)) {
            sim_violation(s, "progress", "%s does not serve after a forced start", holder->name);
        }
    }
    if (!s->violated && branches_shared(holder->history, history) < held) {
        sim_violation(s, "copy", "%s held entry %" PRIu64 ", and lacks it after a forced start",
                      holder->name, held);
    }
    if (!s->violated) {
        judge_content(holder);
    }
}

/* Gives up the copies of the forked members, as their report advises. */
static void empty_forked(struct sim *s)
{
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->state == NODE_DOWN && n->forked) {
            n->forked = false;
            n->history = s->wanted;
            damage_empty(n);
        }
    }
}

/* --- episodes --- */

/* Only a member that has lost data, or has met two leaders of one term, has reason to be lost. */
static void judge_lost(struct sim *s)
{
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        if (n->state == NODE_UP && raft_doubt(n->m->raft) == RAFT_DOUBT_LOST && !s->may_branch &&
            !n->loss.is_emptied && !n->loss.is_rolled_back && n->checked_applied > 0) {
            sim_violation(s, "loss", "%s is lost, although it has lost nothing", n->name);
        }
    }
}

static size_t judge_forked(struct sim *s)
{
    size_t count = 0;
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS && !s->violated; n++) {
        if (n->state == NODE_DOWN && n->forked) {
            holders_judge_copy(n);
            count++;
        }
    }
    return count;
}

static void begin_episode(struct sim *s)
{
    s->may_branch = false;
    s->outvoted = NULL;
    s->has_changed_members = false;
    for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        n->loss = (struct loss){.has_led = n == sim_leader(s)};
        damage_forget(&n->wound);
        n->wound.open = false;
    }
}

/* Returns whether the cluster is whole afterwards. */
static bool play_episode(struct sim *s)
{
    struct stats *stats = &s->stats;
    uint64_t n_shared_terms = stats->shared_terms;
    begin_episode(s);
    episodes_play(s);
    bool serves = !s->violated && reunite(s);
    judge_lost(s);
    size_t n_forked = judge_forked(s);
    if (s->violated) {
        return false;
    }
    stats->verdicts++;
    stats->kept_all += serves && !s->may_branch;
    stats->went_on += serves && s->may_branch;
    stats->halted += !serves;
    stats->with_changes += s->has_changed_members;
    stats->forks += n_forked;
    stats->forks_in_shared_terms += stats->shared_terms > n_shared_terms ? n_forked : 0;
    struct node *holder = choose_holder(s);
    if (holder != NULL && (!serves || (n_forked > 0 && rng_chance(&s->rng, 300)))) {
        stats->forced_starts++;
        force_start(s, holder);
        return false;
    }
    /* A branch may have other members than those that run. */
    if (!serves || (s->may_branch && s->has_changed_members)) {
        return false;
    }
    empty_forked(s);
    return n_forked == 0 || reunite(s);
}

bool losses_run(struct sim *s)
{
    bool is_whole = reunite(s);
    for (unsigned i = 0; is_whole && i < EPISODES_MAX; i++) {
        is_whole = play_episode(s);
        if (is_whole && raft_conf(sim_leader(s)->m->raft)->voters.n < 3) {
            break;
        }
    }
    return is_whole;
}

void losses_report(const struct stats *stats)
{
    for (size_t i = 0; i < SIM_EPISODE_KINDS; i++) {
        printf("%8" PRIu64 " episodes of %s\n", stats->episodes[i], episodes_name(i));
    }
    const struct {
        uint64_t count;
        const char *text;
    } lines[] = {
        {stats->with_changes, "episodes with changes of membership"},
        {stats->kept_all, "times that the cluster served again with every write"},
        {stats->went_on, "times that it served again after an election without a reachable holder"},
        {stats->halted, "times that it halted, because a majority was lost or forked"},
        {stats->shared_terms, "terms with a second leader"},
        {stats->forks, "members that stopped as forked, with their copies intact"},
        {stats->forks_in_shared_terms, "of them in an episode in which two leaders shared a term"},
        {stats->forks_by_snapshots, "of them when a snapshot came"},
        {stats->forced_starts, "forced starts with all the writes of their member"},
    };
    for (size_t i = 0; i < ARRAY_LEN(lines); i++) {
        printf("%8" PRIu64 " %s\n", lines[i].count, lines[i].text);
    }
}
