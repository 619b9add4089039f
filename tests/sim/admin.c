/* admin.c - see admin.h. */
#include "tests/sim/admin.h"

#include <stdlib.h>

static struct node *free_slot(struct sim *s)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *n = &s->nodes[i];
        if (n->state == NODE_FREE) {
            return n;
        }
        if (n->state == NODE_DOWN && node_is_gone(n) &&
            s->set.mistake_every == 0) { /* else another history may list it */
            node_wipe(n);
            return n;
        }
    }
    return NULL;
}

static size_t present(struct sim *s, struct node *out[SIM_SLOTS])
{
    size_t k = 0;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        if (s->nodes[i].state != NODE_FREE && !node_is_gone(&s->nodes[i])) {
            out[k++] = &s->nodes[i];
        }
    }
    return k;
}

struct node *admin_add_member(struct node *at, uint32_t learners)
{
    struct sim *s = at->sim;
    struct node *slot = free_slot(s);
    if (slot == NULL) {
        return NULL;
    }
    node_create(s, slot, ++s->next_id, true);
    slot->stay_down = true;
    client_ask_change(at, rng_chance(&s->rng, learners) ? MEMBER_ADD_LEARNER : MEMBER_ADD, slot);
    return slot;
}

static void change_something(struct sim *s)
{
    struct node *nodes[SIM_SLOTS];
    size_t k = present(s, nodes);
    struct node *at = sim_random_up(s);
    if (at == NULL || at->doomed) {
        return;
    }
    struct node *leader = sim_leader(s);
    uint64_t pick = rng_below(&s->rng, 100);
    if (pick < 40 && k < 6) {
        (void)admin_add_member(at, 600);
    } else if (pick < 70 && k > 2) {
        client_ask_change(at, MEMBER_REMOVE, nodes[rng_below(&s->rng, k)]);
    } else if (leader != NULL && !leader->doomed && k > 0) {
        client_ask_change(leader, MEMBER_PROMOTE, nodes[rng_below(&s->rng, k)]);
    }
}

/* Adds a member to a single one, promotes a learner, and otherwise mostly removes a member. */
static void resize(struct sim *s)
{
    struct node *leader = sim_leader(s);
    if (leader == NULL || leader->doomed) {
        return;
    }
    struct engine_conf conf;
    engine_conf(member_engine(leader->m), &conf);
    size_t n_members = conf.n_voters + conf.n_learners;
    if (n_members == 1 || (n_members == 2 && rng_chance(&s->rng, 100))) {
        (void)admin_add_member(leader, 750);
    } else if (conf.n_learners > 0) {
        struct node *learner = sim_node_of(s, conf.learners[0]);
        if (learner != NULL) {
            client_ask_change(leader, rng_chance(&s->rng, 850) ? MEMBER_PROMOTE : MEMBER_REMOVE,
                              learner);
        }
    } else {
        struct node *voter = sim_node_of(s, conf.voters[rng_below(&s->rng, conf.n_voters)]);
        if (voter != NULL) {
            client_ask_change(leader, MEMBER_REMOVE, voter);
        }
    }
}

static bool listed_by(struct node *o, uint64_t id)
{
    size_t n = 0;
    struct member_info *v = engine_members(member_engine(o->m), &n);
    bool found = false;
    for (size_t i = 0; i < n; i++) {
        found = found || v[i].id == id;
    }
    free(v);
    return found;
}

/* Starts each added member once a running member lists it. */
static void start_added(struct sim *s)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *n = &s->nodes[i];
        if (n->state != NODE_DOWN || !n->stay_down || n->mistyped) {
            continue;
        }
        bool listed = false;
        for (size_t j = 0; j < SIM_SLOTS; j++) {
            struct node *o = &s->nodes[j];
            listed = listed || (o->state == NODE_UP && (!s->calm || o->history == s->wanted) &&
                                listed_by(o, n->id));
        }
        if (listed) {
            n->stay_down = false;
            node_start(n);
        }
    }
}

static void admin_event(struct sim *s, struct event *e)
{
    start_added(s);
    if (!s->calm && s->set.admin_every != 0 && s->now >= e->a) {
        (s->set.stays_small ? resize : change_something)(s);
        e->a = s->now + rng_between(&s->rng, 1, 2 * s->set.admin_every);
    }
    struct event next = *e;
    next.at = s->now + 100u * MS * (s->calm ? 1u : s->set.pace);
    sim_schedule(s, &next);
}

void admin_init(struct sim *s)
{
    sim_schedule(s, &(struct event){.at = s->now + 100u * MS,
                                    .name = "admin",
                                    .run = admin_event,
                                    .a = s->now + 1000u * MS});
}
