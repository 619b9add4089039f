/* watch_progress.c - answers to progress requests.
 *
 * A client's watchers are spread over upstream streams, perhaps to different members. Each of those
 * is asked, and its answer moves its groups on. When all have answered, the client is told the
 * lowest revision that its groups have reached. Clients resume from that revision, so it must not
 * lie before an event that one of the watchers has had. If it does, each watcher is told its own.
 */
#include "api/proxy/limits.h"
#include "api/proxy/watch_internal.h"
#include "base/assert.h"
#include "base/wire.h"

enum { RESPONSE_HEADER = 1, RESPONSE_WATCH_ID = 2 };
enum { HEADER_REVISION = 3 };

static void post_progress(struct stream *s, struct slice header, int64_t id, int64_t revision)
{
    struct bytes own_header = {0};
    struct bytes response = {0};
    struct wire_field field;
    while (wire_next(&header, &field) == OK) {
        if (field.type == WIRE_VARINT) {
            wire_add_uint(&own_header, field.number,
                          field.number == HEADER_REVISION ? (uint64_t)revision : field.value);
        }
    }
    wire_add_message(&response, RESPONSE_HEADER, bytes_slice(&own_header));
    wire_add_int(&response, RESPONSE_WATCH_ID, id);
    watch_post(s, &response);
    bytes_deinit(&own_header);
    bytes_deinit(&response);
}

static void answer(struct stream *s, struct slice header)
{
    int64_t reached = INT64_MAX;
    int64_t wanted = 0;
    for (const struct watcher *w = s->watchers; w != NULL; w = w->next) {
        reached = w->group->next_revision < reached ? w->group->next_revision : reached;
        wanted = w->want.next_revision > wanted ? w->want.next_revision : wanted;
    }
    if (reached >= wanted) {
        post_progress(s, header, INVALID_WATCH_ID, reached - 1);
        return;
    }
    for (const struct watcher *w = s->watchers; w != NULL; w = w->next) {
        if (w->group->next_revision >= w->want.next_revision) {
            post_progress(s, header, w->want.id, w->group->next_revision - 1);
        }
    }
}

static bool is_confirmed(const struct stream *s)
{
    for (const struct watcher *w = s->watchers; w != NULL; w = w->next) {
        if (!w->told || w->group->confirmed < s->progress.ticket) {
            return false;
        }
    }
    return s->watchers != NULL;
}

static void ask(struct stream *s)
{
    for (struct watcher *w = s->watchers; w != NULL; w = w->next) {
        lane_watch_ask_progress(&w->group->up, s->progress.ticket);
    }
    struct loop *loop = s->proxy->cfg.loop;
    loop_timer_set(loop, &s->progress.timer, loop_now_ms(loop) + PROXY_PROGRESS_RETRY_MS);
}

/* Begin a round for the requests that wait, if there are any. */
static void next_round(struct stream *s)
{
    struct progress *p = &s->progress;
    if (p->n_later == 0 || s->watchers == NULL) {
        progress_forget(s);
        return;
    }
    p->n_now = p->n_later;
    p->n_later = 0;
    p->tries = 1;
    p->ticket = lanes_ticket(s->proxy->groups->lanes);
    ask(s);
}

static void on_retry(struct loop *loop, struct loop_timer *timer)
{
    (void)loop;
    struct stream *s = CONTAINER_OF(timer, struct stream, progress.timer);
    if (s->watchers != NULL && s->progress.tries++ < PROXY_PROGRESS_TRIES_MAX) {
        ask(s);
    } else {
        next_round(s);
    }
}

void progress_request(struct stream *s)
{
    struct progress *p = &s->progress;
    p->n_later += p->n_later < PROXY_PROGRESS_WAITING_MAX;
    if (p->prev != NULL) {
        return;
    }
    p->timer.fire = on_retry;
    p->prev = &s->proxy->groups->asking;
    p->next = *p->prev;
    if (p->next != NULL) {
        p->next->progress.prev = &p->next;
    }
    *p->prev = s;
    next_round(s);
}

void progress_forget(struct stream *s)
{
    struct progress *p = &s->progress;
    if (p->prev == NULL) {
        return;
    }
    *p->prev = p->next;
    if (p->next != NULL) {
        p->next->progress.prev = p->prev;
    }
    loop_timer_clear(s->proxy->cfg.loop, &p->timer);
    *p = (struct progress){0};
}

void progress_of_group(struct lane_watch *up, int64_t revision, uint64_t ticket)
{
    struct group *g = CONTAINER_OF(up, struct group, up);
    g->confirmed = ticket;
    if (revision >= g->next_revision && revision < INT64_MAX) {
        g->next_revision = revision + 1;
    }
}

void progress_of_lane(void *watch_groups, struct slice header)
{
    const struct watch_groups *all = watch_groups;
    for (struct stream *s = all->asking, *next; s != NULL; s = next) {
        next = s->progress.next;
        if (is_confirmed(s)) {
            for (unsigned i = 0; i < s->progress.n_now; i++) {
                answer(s, header);
            }
            next_round(s);
        }
    }
}
