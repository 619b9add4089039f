/* model_watchers.h - random watchers on an engine, whose events are compared with the model's.
 *
 * What        Their streams are sometimes full, and they resume after a restart as clients do.
 * Callers     test_model.c.   Thread  the test's, which also plays the hub's worker.
 */
#ifndef TESTS_ENGINE_MODEL_WATCHERS_H
#define TESTS_ENGINE_MODEL_WATCHERS_H

#include "engine_fixture.h"
#include "model.h"

#define MODEL_WATCHERS 4u

struct model_watcher {
    struct model_watchers *all;
    struct watcher *watcher;
    struct watch_spec spec;          /* without an owner while the place is unused */
    const struct model_change *seen; /* changes up to this one were delivered or do not match */
};

struct model_watchers {
    struct fixture *fixture;
    struct model *model;
    bool has_work; /* for the worker */
    uint64_t n_events;
    struct model_watcher v[MODEL_WATCHERS];
};

/* Give the fixture a hub, or take it away for a restart. */
void watchers_connect(struct model_watchers *all);
void watchers_disconnect(struct model_watchers *all);
/* Replace one watcher by a new one. */
void watchers_replace_one(struct model_watchers *all);
/* Let all catch up, and check that none has missed an event. */
void watchers_catch_up(struct model_watchers *all);

#endif
