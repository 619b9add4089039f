/* episodes.c - see episodes.h.
 *
 * One loss is left out, because no member can detect it: a member returns to an image while a deposed
 * leader has not stepped down yet, and follows that leader.
 */
#include "tests/sim/episodes.h"

#include "base/assert.h"
#include "raft/core/internal.h"
#include "raft/member/internal.h"
#include "tests/sim/admin.h"

#define PATIENCE_TIMEOUTS 40u /* for a step that a sound majority has to take */
#define ABSENCE_TIMEOUTS 16u  /* longer than a member might be tempted to wait for the absent */
#define BURST_PUTS 16u
#define ALL_TYPES UINT32_MAX
#define TYPE(name) (UINT32_C(1) << RAFT_MSG_##name)

/* Runs the world until `condition` holds, for at most so many election timeouts. */
#define AWAIT(s, timeouts, condition)                                                              \
    for (uint64_t until = (s)->now + (timeouts)*sim_election_ns(s);                                \
         !(s)->violated && (s)->now < until && !(condition);)                                      \
    sim_run_until(s, (s)->now + MS)

/* The running voters, in a random order. */
struct cast {
    struct node *v[SIM_SLOTS];
    size_t n;
};

/* --- steps --- */

static struct cast draw_cast(struct sim *s)
{
    struct cast cast = {0};
    for (size_t i = 0; i < s->wanted->model.n_members; i++) {
        const struct model_member *m = &s->wanted->model.members[i];
        struct node *n = sim_node_of(s, m->id);
        if (m->voter && !m->gone && n != NULL && n->state == NODE_UP) {
            size_t at = rng_below(&s->rng, ++cast.n);
            cast.v[cast.n - 1] = cast.v[at];
            cast.v[at] = n;
        }
    }
    return cast;
}

static void pass_time(struct sim *s, uint64_t timeouts_max)
{
    sim_run_until(s, s->now + rng_below(&s->rng, timeouts_max * sim_election_ns(s)));
}

static void stop_somehow(struct node *n)
{
    node_stop(n, (enum stop_kind)rng_between(&n->sim->rng, STOP_KILL, STOP_GRACEFUL));
}

static void set_isolated(struct node *n, bool is_isolated)
{
    for (unsigned i = 0; i < SIM_SLOTS; i++) {
        net_set_cut(n->sim, n->slot, i, is_isolated);
        net_set_cut(n->sim, i, n->slot, is_isolated);
    }
}

struct node *episodes_serving(struct sim *s, uint64_t since)
{
    struct node *leader = sim_leader(s);
    bool serves =
        leader != NULL && node_model(leader)->log[leader->history->acked_index].seen_at > since;
    return serves ? leader : NULL;
}

static size_t count_leaders(const struct sim *s)
{
    size_t count = 0;
    for (const struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
        count += n->state == NODE_UP && member_status(n->m).is_leader;
    }
    return count;
}

/* Waits until a further write is acknowledged, and no deposed leader is left. */
static void await_write(struct sim *s)
{
    uint64_t since = s->now;
    AWAIT(s, PATIENCE_TIMEOUTS, episodes_serving(s, since) != NULL && count_leaders(s) == 1);
    if (episodes_serving(s, since) == NULL) {
        sim_violation(s, "progress", "a sound majority does not serve");
    }
}

/* --- before the loss --- */

/* Each member is imaged with a chance of `share` in a thousand. */
static void take_images(struct sim *s, uint64_t share)
{
    struct cast cast = draw_cast(s);
    bool together = rng_chance(&s->rng, 400);
    for (size_t i = 0; i < cast.n; i++) {
        if (rng_chance(&s->rng, share)) {
            stop_somehow(cast.v[i]);
            damage_take_image(cast.v[i]);
        }
        if (!together) {
            node_start(cast.v[i]);
            sim_run_until(s, s->now + rng_below(&s->rng, s->set.client_every));
        }
    }
    for (size_t i = 0; i < cast.n; i++) {
        node_start(cast.v[i]);
    }
    await_write(s);
}

static void restart_leader(struct sim *s)
{
    struct node *leader = sim_leader(s);
    if (leader != NULL) {
        stop_somehow(leader);
        pass_time(s, 1);
        node_start(leader);
    }
    await_write(s);
}

static bool has_joined(const struct node *n)
{
    return n->state == NODE_FREE ||
           (n->state == NODE_UP && n->checked_applied > 0 && !n->wound.doubts);
}

/* Adds or removes a voter, so that three to five are left. If the request gets lost, nothing changes. */
static void change_members(struct sim *s)
{
    struct cast cast = draw_cast(s);
    struct node *leader = sim_leader(s);
    if (leader == NULL) {
        return;
    }
    if (cast.n == 3 || (cast.n == 4 && rng_chance(&s->rng, 500))) {
        const struct node *added = admin_add_member(leader, 0);
        AWAIT(s, PATIENCE_TIMEOUTS, added == NULL || has_joined(added));
    } else {
        client_ask_change(leader, MEMBER_REMOVE, cast.v[0]);
        AWAIT(s, PATIENCE_TIMEOUTS, node_is_gone(cast.v[0]));
    }
    await_write(s);
    s->has_changed_members = true;
}

/* Returns the voters, of which the last `*n_lagging` are cut off and have missed writes. */
static struct cast prepare(struct sim *s, bool takes_images, size_t *n_lagging)
{
    if (takes_images) {
        take_images(s, 1000);
    }
    bool changes_members = rng_chance(&s->rng, 200);
    for (uint64_t steps = rng_below(&s->rng, 3); steps > 0 && !s->violated; steps--) {
        if (changes_members) {
            change_members(s);
        } else if (takes_images && rng_chance(&s->rng, 400)) {
            take_images(s, 500);
        } else {
            restart_leader(s);
        }
    }
    struct cast cast = draw_cast(s);
    size_t minority = (cast.n - 1) / 2;
    *n_lagging =
        rng_chance(&s->rng, takes_images ? 300 : 800) ? minority : rng_below(&s->rng, minority + 1);
    for (size_t i = cast.n - *n_lagging; i < cast.n; i++) {
        set_isolated(cast.v[i], true);
    }
    await_write(s);
    pass_time(s, 2);
    await_write(s);
    return cast;
}

/* --- random losses --- */

/* Chances in a thousand. The first voter of the cast has all writes. */
struct odds {
    uint64_t first_is_spared;
    uint64_t rolled_back, emptied; /* for each member that is not spared */
    uint64_t away;                 /* that those with all writes are out of reach afterwards */
};

static void slow_wires(struct node *n)
{
    struct sim *s = n->sim;
    for (unsigned i = 0; i < SIM_SLOTS; i++) {
        s->wires[n->slot][i].delay_max = sim_election_ns(s) / 4;
        s->wires[i][n->slot].delay_max = sim_election_ns(s) / 4;
    }
}

/* Returns whether the member has lost data. */
static bool strike(struct node *n, const struct odds *odds)
{
    uint64_t pick = rng_below(&n->sim->rng, 1000);
    if (pick < odds->rolled_back && n->wound.disk_copy != NULL) {
        damage_restore_image(n);
        n->loss.is_rolled_back = true;
        n->sim->has_rolled_back = true;
    } else if (pick >= 1000 - odds->emptied) {
        damage_empty(n);
        n->loss.is_emptied = true;
    }
    return n->state == NODE_DOWN;
}

/* Members restart, and links break and heal, while the others go on. */
static void disturb(struct sim *s)
{
    struct node *n = sim_random_up(s);
    const struct node *peer = sim_random_up(s);
    if (n == NULL || raft_doubt(n->m->raft) == RAFT_DOUBT_FORKED) {
        return;
    }
    if (n == peer || rng_chance(&s->rng, 500)) {
        stop_somehow(n);
        node_start_later(n, rng_below(&s->rng, sim_election_ns(s) / MS));
    } else {
        bool cut = !s->wires[n->slot][peer->slot].cut;
        net_set_cut(s, n->slot, peer->slot, cut);
        net_set_cut(s, peer->slot, n->slot, cut);
    }
}

/* The members that are present serve if they can. Mostly they write so much that an absent member will
 * need a snapshot, and often they change their leader, so that only the snapshot can show a fork. */
static void go_on(struct sim *s)
{
    uint64_t since = s->now;
    AWAIT(s, ABSENCE_TIMEOUTS, episodes_serving(s, since) != NULL);
    for (uint64_t rounds = rng_below(&s->rng, 4); rounds > 0; rounds--) {
        struct node *leader = episodes_serving(s, since);
        for (unsigned i = 0; leader != NULL && i < BURST_PUTS; i++) {
            client_put(leader);
        }
        pass_time(s, 3);
        if (leader != NULL && leader == sim_leader(s) && rng_chance(&s->rng, 400)) {
            stop_somehow(leader);
            node_start(leader);
            AWAIT(s, 3, sim_leader(s) != NULL);
        }
    }
}

static void lose_at_random(struct sim *s, const struct odds *odds)
{
    size_t n_lagging = 0;
    struct cast cast = prepare(s, odds->rolled_back > 0, &n_lagging);
    bool are_away = rng_chance(&s->rng, odds->away);
    bool is_slow = rng_chance(&s->rng, 400);
    uint64_t spread_ms = rng_chance(&s->rng, 500) ? 5 : 2 * sim_election_ns(s) / MS;
    for (size_t i = 0; i < cast.n && !s->violated; i++) {
        struct node *n = cast.v[i];
        bool lags = i >= cast.n - n_lagging;
        bool is_spared = rng_chance(&s->rng, i == 0 ? odds->first_is_spared : lags ? 700 : 0);
        if (!is_spared && strike(n, odds)) {
            node_start_later(n, rng_between(&s->rng, 3, spread_ms));
        } else if (!lags && are_away && rng_chance(&s->rng, 500)) {
            stop_somehow(n);
        } else if (rng_chance(&s->rng, 300)) {
            stop_somehow(n);
            node_start_later(n, 1);
        }
        if (lags) {
            set_isolated(n, false);
        }
    }
    for (size_t i = 0; i < cast.n - n_lagging; i++) {
        struct node *n = cast.v[i];
        bool is_intact = !n->loss.is_rolled_back && !n->loss.is_emptied;
        if (is_intact && are_away) {
            set_isolated(n, true);
        } else if (is_intact && is_slow) {
            slow_wires(n);
        }
    }
    for (uint64_t rounds = rng_chance(&s->rng, 300) ? 3 : 0; rounds > 0; rounds--) {
        pass_time(s, 2);
        disturb(s);
    }
    go_on(s);
}

static void images_beside_a_holder(struct sim *s)
{
    lose_at_random(s, &(struct odds){.first_is_spared = 1000, .rolled_back = 900, .emptied = 50});
}

static void images_without_a_holder(struct sim *s)
{
    lose_at_random(s, &(struct odds){.first_is_spared = 1000, .rolled_back = 900, .away = 1000});
}

static void empty_disks(struct sim *s)
{
    lose_at_random(s, &(struct odds){.first_is_spared = 1000, .emptied = 700, .away = 700});
}

static void any_losses(struct sim *s)
{
    lose_at_random(s, &(struct odds){.rolled_back = 500, .emptied = 250, .away = 400});
}

/* --- directed losses --- */

static uint64_t term_of(const struct node *n)
{
    return member_status(n->m).term;
}

static void drop_everywhere(struct sim *s, uint32_t types)
{
    for (size_t from = 0; from < SIM_SLOTS; from++) {
        for (size_t to = 0; to < SIM_SLOTS; to++) {
            s->wires[from][to].dropped_types = types;
        }
    }
}

/* A candidate gets pre-votes, but its requests for votes are lost, so that its term rises. At last one
 * reaches a member, which is then emptied. The others repair that member, and go through the
 * candidate's term. The judge of elections sees whether the member votes in it again. */
static void forget_a_vote(struct sim *s)
{
    struct cast cast = draw_cast(s);
    struct node *candidate = cast.v[0];
    struct node *voter = cast.v[1];
    drop_everywhere(s, TYPE(PROP)); /* the logs become equal */
    pass_time(s, 1);
    drop_everywhere(s, ALL_TYPES & ~TYPE(PRE_VOTE_RESP));
    for (size_t i = 1; i < cast.n; i++) {
        s->wires[candidate->slot][cast.v[i]->slot].dropped_types &= ~TYPE(PRE_VOTE);
    }
    uint64_t term = term_of(candidate) + rng_between(&s->rng, 1, 4);
    AWAIT(s, 16, term_of(candidate) >= term);
    s->wires[candidate->slot][voter->slot].dropped_types &= ~TYPE(VOTE);
    AWAIT(s, 6, voter->vote == candidate->id && voter->vote_term > term);
    term = voter->vote_term;
    set_isolated(candidate, true);
    drop_everywhere(s, 0);
    damage_empty(voter);
    voter->loss.is_emptied = true;
    node_start(voter);
    AWAIT(s, PATIENCE_TIMEOUTS, has_joined(voter));
    for (unsigned i = 0; i < 5 && !s->violated && term_of(voter) < term; i++) {
        restart_leader(s);
    }
}

static bool has_logged_change(const struct node *n, uint64_t after)
{
    bool has = false;
    uint64_t base = n->m->raft->log.base_index; /* a snapshot may have moved it beyond `after` */
    for (uint64_t i = (after > base ? after : base) + 1; i <= raft_log_last(&n->m->raft->log);
         i++) {
        has = has || raft_log_at(&n->m->raft->log, i)->type != RAFT_ENTRY_NORMAL;
    }
    return has;
}

/* One of three voters is removed. It acknowledges its removal and later entries at once, while the
 * other follower gets only the removal. Then the leader is emptied, and votes for that follower. */
static void empty_one_of_two(struct sim *s)
{
    struct cast cast = draw_cast(s);
    struct node *leader = sim_leader(s);
    if (leader == NULL) {
        return;
    }
    struct node *stays = cast.v[cast.v[0] == leader ? 2 : 0];
    struct node *goes = cast.v[cast.v[1] == leader ? 2 : 1];
    s->has_changed_members = true;
    s->wires[leader->slot][goes->slot].dropped_types = TYPE(APP);
    stays->disk_hung = true;
    client_ask_change(leader, MEMBER_REMOVE, goes);
    AWAIT(s, 1, has_logged_change(stays, stays->checked_applied));
    s->wires[leader->slot][stays->slot].dropped_types = TYPE(APP);
    client_put(leader);
    sim_run_until(s, s->now + 10 * MS);
    s->wires[leader->slot][goes->slot].dropped_types = 0;
    AWAIT(s, 1, node_is_gone(goes));
    stays->disk_hung = false;
    node_resume(stays);
    AWAIT(s, 1, raft_conf(stays->m->raft)->voters.n == 2);
    damage_empty(leader);
    leader->loss.is_emptied = true;
    node_start(leader);
}

/* A voter replaces another one. A lagging member has seen it added, but has not seen it run. Then the
 * new voter is emptied, while the only other member with its writes is away. */
static void empty_a_newcomer(struct sim *s)
{
    struct cast cast = draw_cast(s);
    struct node *leader = sim_leader(s);
    struct node *added = leader != NULL ? admin_add_member(leader, 0) : NULL;
    if (added == NULL) {
        return;
    }
    struct node *lagging = cast.v[cast.v[0] == leader ? 2 : 0];
    struct node *goes = cast.v[cast.v[1] == leader ? 2 : 1];
    s->has_changed_members = true;
    added->mistyped = true; /* so that it is not started yet */
    await_write(s);
    client_ask_change(leader, MEMBER_REMOVE, goes);
    AWAIT(s, 2, engine_member_removed(member_engine(lagging->m), goes->id));
    s->wires[leader->slot][lagging->slot].dropped_types = TYPE(APP);
    added->mistyped = false;
    AWAIT(s, 6, node_lists_as_run(leader, added->id));
    if (added->state != NODE_UP) {
        return;
    }
    set_isolated(leader, true);
    damage_empty(added);
    added->loss.is_emptied = true;
    node_start(added);
    sim_run_until(s, s->now + ABSENCE_TIMEOUTS * sim_election_ns(s));
}

/* --- the table --- */

static const struct {
    const char *name;
    unsigned weight;
    size_t n_voters; /* 0: any number. Otherwise it is only played as a world's first episode. */
    void (*play)(struct sim *s);
} kinds[] = {
    {"older images beside a member with all writes", 25, 0, images_beside_a_holder},
    {"older images while the members with all writes are away", 25, 0, images_without_a_holder},
    {"emptied members beside lagging ones", 15, 0, empty_disks},
    {"images and empty disks on any members", 25, 0, any_losses},
    {"a member emptied after its vote for a lone candidate", 12, 5, forget_a_vote},
    {"a leader emptied just after a change to two voters", 12, 3, empty_one_of_two},
    {"a new voter emptied before a lagging one has seen it run", 12, 3, empty_a_newcomer},
};
static_assert(ARRAY_LEN(kinds) == SIM_EPISODE_KINDS, "each kind has a counter");

const char *episodes_name(size_t i)
{
    return kinds[i].name;
}

void episodes_play(struct sim *s)
{
    bool is_first = s->stats.verdicts == 0;
    size_t chosen = 0;
    unsigned total = 0;
    for (size_t i = 0; i < ARRAY_LEN(kinds); i++) {
        if (kinds[i].n_voters == 0 || (is_first && kinds[i].n_voters == s->set.n_founders)) {
            total += kinds[i].weight;
            chosen = rng_below(&s->rng, total) < kinds[i].weight ? i : chosen;
        }
    }
    sim_note(s, NULL, chosen, "episode: %s", kinds[chosen].name);
    s->stats.episodes[chosen]++;
    kinds[chosen].play(s);
}
