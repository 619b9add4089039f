/* turnstile.c - a queue of lanes, each a queue of waiters. */
#include "api/kube/serve/turnstile.h"

#include <stdlib.h>

#include "base/assert.h"

struct turnstile_lane {
    STAILQ_HEAD(, turnstile_waiter) waiters;
    STAILQ_ENTRY(turnstile_lane) link;
    char name[];
};

void turnstile_init(struct turnstile *t)
{
    *t = (struct turnstile){0};
    STAILQ_INIT(&t->busy);
}

void turnstile_deinit(struct turnstile *t)
{
    ASSERT(STAILQ_EMPTY(&t->busy));
    dict_clear(&t->lanes, free);
}

void turnstile_enter(struct turnstile *t, const char *name, struct turnstile_waiter *waiter)
{
    waiter->passed = t->n_started < TURNSTILE_STARTS_MAX; /* then nobody waits */
    if (waiter->passed) {
        t->n_started++;
        return;
    }
    struct turnstile_lane *lane =
        dict_ensure(&t->lanes, slice_str(name), offsetof(struct turnstile_lane, name));
    if (STAILQ_EMPTY(&lane->waiters)) {
        STAILQ_INIT(&lane->waiters);
        STAILQ_INSERT_TAIL(&t->busy, lane, link);
    }
    STAILQ_INSERT_TAIL(&lane->waiters, waiter, link);
}

void turnstile_turn(struct turnstile *t)
{
    t->n_started = 0;
}

struct turnstile_waiter *turnstile_next(struct turnstile *t)
{
    struct turnstile_lane *lane = STAILQ_FIRST(&t->busy);
    if (lane == NULL || t->n_started == TURNSTILE_STARTS_MAX) {
        return NULL;
    }
    struct turnstile_waiter *waiter = STAILQ_FIRST(&lane->waiters);
    STAILQ_REMOVE_HEAD(&lane->waiters, link);
    STAILQ_REMOVE_HEAD(&t->busy, link);
    if (!STAILQ_EMPTY(&lane->waiters)) {
        STAILQ_INSERT_TAIL(&t->busy, lane, link);
    }
    t->n_started++;
    waiter->passed = true;
    return waiter;
}
