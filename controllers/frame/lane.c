/* lane.c - share busy keys and requests among controllers, and among the namespaces of each.
 *
 * Each leaves as much free as it takes. So one controller gets at most half of the requests and one
 * of its namespaces a quarter, and the next one finds room while those hang in a webhook.
 * Within these limits controllers, and the lanes of each, take turns.
 */
#include <stdlib.h>

#include "base/mem.h"
#include "controllers/frame/internal.h"

#define UNPARKED_AT_ONCE 2u /* more than one, so that a lane that has narrowed can widen again */

static struct lane *lane_for(struct worker *worker, const char *namespace)
{
    struct lane *lane = dict_get(&worker->lanes, slice_str(namespace));
    if (lane == NULL) {
        lane = xcalloc(1, sizeof(*lane) + strlen(namespace) + 1);
        stpcpy(lane->namespace, namespace);
        STAILQ_INIT(&lane->unsent);
        dict_put(&worker->lanes, slice_str(lane->namespace), lane);
    }
    lane->n_keys++;
    return lane;
}

bool lane_enter(struct work *work, const char *namespace)
{
    struct worker *worker = work->worker;
    if (work->lane == NULL) {
        work->lane = lane_for(worker, namespace);
    }
    struct lane *lane = work->lane;
    if (lane->n_busy + worker->n_busy >= MANAGER_BUSY_KEYS_MAX ||
        lane->bytes >= MANAGER_LANE_BYTES_MAX) {
        ASSERT(lane->n_busy > 0); /* so a round will end and unpark the key */
        work_move(work, &lane->parked);
        return false;
    }
    work_move(work, NULL);
    work->busy = true;
    lane->n_busy++;
    worker->n_busy++;
    TAILQ_INSERT_TAIL(&worker->busy, work, busy_link);
    return true;
}

void lane_leave(struct work *work)
{
    struct worker *worker = work->worker;
    struct lane *lane = work->lane;
    TAILQ_REMOVE(&worker->busy, work, busy_link);
    worker->n_busy--;
    lane->n_busy--;
    lane->bytes -= work->bytes;
    work->busy = false;
    work->lane = NULL;
    for (size_t i = 0; i < UNPARKED_AT_ONCE && lane->parked.n > 0; i++) {
        work_move(CONTAINER_OF(heap_first(&lane->parked), struct work, due), &worker->queue);
    }
    if (--lane->n_keys == 0) {
        dict_remove(&worker->lanes, slice_str(lane->namespace));
        lane_free(lane);
    }
}

void lane_free(void *value)
{
    struct lane *lane = value;
    heap_deinit(&lane->parked);
    free(lane);
}

void lane_send(struct action *action)
{
    struct lane *lane = action->work->lane;
    if (STAILQ_EMPTY(&lane->unsent)) {
        TAILQ_INSERT_TAIL(&action->work->worker->sendable, lane, link);
    }
    STAILQ_INSERT_TAIL(&lane->unsent, action, link);
}

void lane_note_answer(struct manager *m, const struct action *action)
{
    if (action->work == NULL) {
        m->n_events_sent--;
        return;
    }
    action->work->lane->n_sent--;
    action->work->worker->n_sent--;
    m->n_sent--;
}

/* --- the rate that the operator has set --- */

static int64_t interval_us(const struct manager *m)
{
    double rate = m->settings->requests_per_s;
    return rate > 0 ? (int64_t)((double)TIMESTAMP_SECOND / rate) : 0;
}

static int64_t wait_us(const struct manager *m, const struct debt *debt)
{
    return debt_at(debt, m->now_us) - (m->settings->requests_burst - 1) * interval_us(m);
}

static void count_request(const struct manager *m, struct debt *debt)
{
    *debt = (struct debt){debt_at(debt, m->now_us) + interval_us(m), m->now_us};
}

int64_t lane_wake_at_us(const struct manager *m)
{
    int64_t soonest_us = wait_us(m, &m->events) > 0 ? wait_us(m, &m->events) : NEVER;
    for (size_t i = 0; i < m->n_workers; i++) {
        const struct worker *worker = &m->workers[i];
        int64_t us = TAILQ_EMPTY(&worker->sendable) ? 0 : wait_us(m, &worker->requests);
        soonest_us = us > 0 && us < soonest_us ? us : soonest_us;
    }
    return soonest_us != NEVER ? m->now_us + soonest_us : NEVER;
}

/* --- whose turn it is --- */

static struct action *next_of(struct worker *worker)
{
    struct manager *m = worker->manager;
    size_t n_free = MANAGER_REQUESTS_MAX - m->n_sent;
    if (worker->n_sent >= n_free || wait_us(m, &worker->requests) > 0) {
        return NULL;
    }
    /* Each request also uses up a free one, so the worker can send half of the difference. */
    struct lane *lane = TAILQ_FIRST(&worker->sendable);
    while (lane != NULL && 2 * lane->n_sent >= n_free - worker->n_sent) {
        lane = TAILQ_NEXT(lane, link);
    }
    if (lane == NULL) {
        return NULL;
    }
    struct action *action = STAILQ_FIRST(&lane->unsent);
    STAILQ_REMOVE_HEAD(&lane->unsent, link);
    TAILQ_REMOVE(&worker->sendable, lane, link);
    if (!STAILQ_EMPTY(&lane->unsent)) {
        TAILQ_INSERT_TAIL(&worker->sendable, lane, link);
    }
    lane->n_sent++;
    worker->n_sent++;
    m->n_sent++;
    count_request(m, &worker->requests);
    return action;
}

static struct action *next_event(struct manager *m, bool actions_wait)
{
    size_t n_max = actions_wait ? MANAGER_EVENTS_MIN : MANAGER_EVENTS_MAX;
    struct action *action =
        m->n_events_sent < n_max && wait_us(m, &m->events) <= 0 ? recorder_next(m->recorder) : NULL;
    if (action != NULL) {
        m->n_events_sent++;
        count_request(m, &m->events);
    }
    return action;
}

struct action *manager_next_action(struct manager *m)
{
    bool actions_wait = false;
    for (size_t i = 0; i < m->n_workers; i++) {
        struct worker *worker = &m->workers[m->next_sender];
        m->next_sender = m->next_sender + 1 < m->n_workers ? m->next_sender + 1 : 0;
        if (!TAILQ_EMPTY(&worker->sendable)) {
            struct action *action = next_of(worker);
            if (action != NULL) {
                return action;
            }
            actions_wait = true;
        }
    }
    return next_event(m, actions_wait);
}
