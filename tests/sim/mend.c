/* mend.c - the operator puts things right; see mistakes.h.
 *
 * The operator knows which directories are of the wanted history. That a member has to be emptied,
 * only its own report tells. So a member that keeps quiet about another history fails the world.
 */
#include "tests/sim/directory.h"
#include "tests/sim/lineage.h"
#include "tests/sim/mistakes.h"

#define JOIN_MS 5000u
#define WATCH_MS 50u

static bool is_of(const struct sim *s, const struct directory *d, uint64_t owner,
                  const struct sim_history *h)
{
    return d->owner == owner && lineage_resolve(s, d->history, &d->shadow) == h;
}

/* A member in doubt gives no vote until it has caught up, even if it has forgotten nothing. */
static bool is_sound(const struct wound *w)
{
    return !w->open && !w->doubts;
}

static bool has_mounted(const struct node *n, const struct sim_history *h)
{
    return lineage_of(n) == h && !n->forked && is_sound(&n->wound);
}

/* A sound directory of the member in `h`, from the shelf; NULL. */
static struct directory *shelved(const struct node *n, const struct sim_history *h)
{
    for (struct directory *d = n->sim->shelf; d != NULL; d = d->next) {
        if (is_of(n->sim, d, n->id, h) && !d->outdated && !d->forked && is_sound(&d->wound)) {
            return d;
        }
    }
    return NULL;
}

static bool has_quorum(struct sim *s, const struct sim_history *h)
{
    size_t voters = 0;
    size_t sound = 0;
    for (size_t i = 0; i < h->model.n_members; i++) {
        const struct model_member *m = &h->model.members[i];
        const struct node *n = sim_node_of(s, m->id);
        if (m->voter && !m->gone) {
            voters++;
            sound += n != NULL && (has_mounted(n, h) || shelved(n, h) != NULL) ? 1u : 0u;
        }
    }
    return 2 * sound > voters;
}

static void choose(struct sim *s)
{
    uint64_t seen = 0;
    for (struct sim_history *h = s->histories; h != NULL; h = h->next) {
        if (!lineage_is_start(h) && has_quorum(s, h) && rng_below(&s->rng, ++seen) == 0) {
            s->wanted = h;
        }
    }
    sim_note(s, NULL, s->wanted->number, "history %u is wanted", s->wanted->number);
}

static bool is_wanted_member(const struct node *n)
{
    const struct model *model = &n->sim->wanted->model;
    for (size_t i = 0; i < model->n_members; i++) {
        if (model->members[i].id == n->id) {
            return !model->members[i].gone;
        }
    }
    return false;
}

/* The links refuse a removed member before any stamp is read. So `n` hears no other history from
 * those that it has removed, and they stop on its word. The operator goes by their logs then. */
static bool stops_a_wanted_member(const struct node *n)
{
    for (size_t i = 0; n->state == NODE_UP && i < SIM_SLOTS; i++) {
        const struct node *o = &n->sim->nodes[i];
        if (o->state != NODE_FREE && o->heard_removed && is_wanted_member(o) &&
            engine_member_removed(member_engine(n->m), o->id)) {
            return true;
        }
    }
    return false;
}

static void look_after(struct node *n)
{
    struct sim *s = n->sim;
    bool foreign = lineage_of(n) != s->wanted;
    /* One that is still at the start of the wanted history reports the others too, and may yet join. */
    bool may_join = lineage_of(n) == s->wanted->start && s->now < s->wanted_at + JOIN_MS * MS;
    bool is_told = n->state == NODE_UP && n->reported && !may_join;
    if (foreign && !is_wanted_member(n)) {
        node_stop(n, STOP_GRACEFUL);
        n->stay_down = true;
    } else if (foreign && (n->forked || is_told)) {
        directory_empty(n, true);
        s->stats.advice_followed++;
        node_start(n);
    } else if (foreign && stops_a_wanted_member(n)) {
        directory_empty(n, true);
        s->stats.false_removals++;
        node_start(n);
    } else if (n->state == NODE_DOWN && is_wanted_member(n) && (n->heard_removed || foreign)) {
        node_start(n); /* it was removed in another history */
    }
}

static void watch_event(struct sim *s, struct event *e)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        if (s->nodes[i].state != NODE_FREE && s->wanted != s->empty) {
            look_after(&s->nodes[i]);
        }
    }
    e->at = s->now + WATCH_MS * MS;
    sim_schedule(s, e);
}

void mistakes_mend(struct sim *s)
{
    if (s->set.mistake_every == 0 || s->shelf == NULL) {
        return;
    }
    choose(s);
    s->wanted_at = s->now;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *n = &s->nodes[i];
        struct directory *d = n->state == NODE_FREE ? NULL : shelved(n, s->wanted);
        if (d != NULL && !has_mounted(n, s->wanted)) {
            directory_mount(n, d);
            node_start(n);
        }
    }
    uint64_t at = s->now + rng_between(&s->rng, 1, 10 * WATCH_MS) * MS;
    sim_schedule(s, &(struct event){.at = at, .name = "operator", .run = watch_event});
}
