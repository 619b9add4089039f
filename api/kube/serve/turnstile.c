/* turnstile.c - a queue of lanes, each a queue of waiters. */
#include "api/kube/serve/turnstile.h"

#include <stdlib.h>

#include "base/assert.h"

struct turnstile_lane {
    STAILQ_HEAD(, turnstile_waiter) waiters;
    TAILQ_ENTRY(turnstile_lane) link;
    char name[];
};

void turnstile_init(struct turnstile *t)
{
    *t = (struct turnstile){0};
    TAILQ_INIT(&t->busy);
}

void turnstile_deinit(struct turnstile *t)
{
    ASSERT(TAILQ_EMPTY(&t->busy));
    dict_clear(&t->lanes, free);
}

void turnstile_enter(struct turnstile *t, const char *name, struct turnstile_waiter *waiter)
{
    bool has_room = t->n_started < TURNSTILE_STARTS_MAX; /* then nobody waits */
    waiter->passed = has_room || waiter->is_heartbeat;
    if (waiter->passed) {
        t->n_started += has_room;
        return;
    }
    struct turnstile_lane *lane =
        dict_ensure(&t->lanes, slice_str(name), offsetof(struct turnstile_lane, name));
    if (STAILQ_EMPTY(&lane->waiters)) {
        STAILQ_INIT(&lane->waiters);
        TAILQ_INSERT_TAIL(&t->busy, lane, link);
    }
    STAILQ_INSERT_TAIL(&lane->waiters, waiter, link);
}

void turnstile_turn(struct turnstile *t)
{
    t->n_started = 0;
}

static struct turnstile_lane *most_urgent(const struct turnstile *t)
{
    struct turnstile_lane *best = TAILQ_FIRST(&t->busy);
    for (struct turnstile_lane *lane = best; lane != NULL; lane = TAILQ_NEXT(lane, link)) {
        if (STAILQ_FIRST(&lane->waiters)->precedence < STAILQ_FIRST(&best->waiters)->precedence) {
            best = lane;
        }
    }
    return best;
}

struct turnstile_waiter *turnstile_next(struct turnstile *t)
{
    if (TAILQ_EMPTY(&t->busy) || t->n_started == TURNSTILE_STARTS_MAX) {
        return NULL;
    }
    struct turnstile_lane *lane = t->n_started++ % 2 == 0 ? most_urgent(t) : TAILQ_FIRST(&t->busy);
    struct turnstile_waiter *waiter = STAILQ_FIRST(&lane->waiters);
    STAILQ_REMOVE_HEAD(&lane->waiters, link);
    TAILQ_REMOVE(&t->busy, lane, link);
    if (!STAILQ_EMPTY(&lane->waiters)) {
        TAILQ_INSERT_TAIL(&t->busy, lane, link);
    }
    waiter->passed = true;
    return waiter;
}
