/* watch_deliver.c - gives a group's answers to its receivers, at each client's pace.
 *
 *     in a shared group ──no room, or an answer too large to hold──► in a group of its own
 *            ▲                                                              │
 *            └──────────────────────── caught up ───────────────────────────┘
 *
 * A shared group never waits for a receiver. One that cannot be given an answer now falls behind:
 * it keeps its revision, and gets an upstream watch of its own from there. Those watches are on a
 * lane that belongs to the client's stream, and is read only as fast as the client reads. So the
 * member holds the events back, and reports a compaction, as it does for a client of its own.
 */
#include <sys/param.h>

#include "api/proxy/watch_internal.h"
#include "base/assert.h"
#include "base/wire.h"

#define VARIANTS 8u /* with or without previous values, puts and deletions */

/* The events of one answer, as receivers with the same wishes get them. */
struct variant {
    struct payload *events;
    int64_t from_revision;
};

void watch_post(struct stream *s, const struct bytes *message)
{
    struct slice piece = bytes_slice(message);
    watch_pace_flush(&s->pace);
    grpc_send(s->call, &piece, 1);
}

void watch_account(struct stream *s)
{
    grpc_call_set_held_bytes(s->call,
                             s->creating.cap + s->waiting.cap + lane_reader_bytes(&s->reader));
}

/* --- streams that are behind --- */

static size_t resume_bytes(const struct stream *s)
{
    return s->out.is_busy ? 0
                          : MIN(PROXY_STREAM_RESUME_BYTES, grpc_call_queue_bytes_max(s->call) / 2);
}

static bool has_drained(const struct stream *s)
{
    return !s->out.is_busy && grpc_call_queued_bytes(s->call) <= resume_bytes(s);
}

static void on_drained(struct grpc_call *c)
{
    struct stream *s = *grpc_call_state(c);
    lane_reader_resume(&s->reader);
}

static bool reader_is_ready(struct lane_reader *reader)
{
    struct stream *s = CONTAINER_OF(reader, struct stream, reader);
    if (has_drained(s)) {
        return true;
    }
    grpc_call_on_drain(s->call, resume_bytes(s), on_drained);
    return false;
}

static void on_reader_changed(struct lane_reader *reader)
{
    watch_account(CONTAINER_OF(reader, struct stream, reader));
}

void watch_deliver_init(struct stream *s)
{
    s->out.call = s->call;
    s->pace.call = s->call;
    s->reader = (struct lane_reader){.is_ready = reader_is_ready,
                                     .changed = on_reader_changed,
                                     .out = s->proxy->prefix.len == 0 ? &s->out : NULL};
}

/* Moves a watcher out of its shared group, to go on at its own pace. It has been given all events
 * before `revision`. */
static void fall_behind(struct watcher *w, int64_t revision)
{
    w->want.next_revision = MAX(w->want.next_revision, revision);
    watch_pace_flush(&w->stream->pace);
    watch_separate(w);
}

/* --- whole answers --- */

/* Whether the client's queue can take an answer of `bytes`. Its size counts only if the outlet is
 * busy, because only then is the answer copied into the queue. */
static bool has_room(const struct stream *s, size_t bytes)
{
    size_t queued = grpc_call_queued_bytes(s->call);
    return queued == 0 || queued + (s->out.is_busy ? bytes : 0) <
                              MIN(PROXY_WATCH_QUEUE_BYTES, grpc_call_queue_bytes_max(s->call));
}

/* The answer's events, encoded as this watcher wants them. Watchers with the same options share one
 * encoding. Returns NULL if the proxy's budget has no room for another encoding. */
static struct payload *events_for(const struct watcher *w, const struct watch_view *v,
                                  struct variant variants[VARIANTS])
{
    struct upstream *shared_by = w->group->owner == NULL ? w->stream->proxy->up : NULL;
    struct variant *variant = &variants[(w->want.before ? 1 : 0) + (w->want.no_put ? 2 : 0) +
                                        (w->want.no_delete ? 4 : 0)];
    int64_t from_revision = MAX(w->want.next_revision, v->events[0].revision);
    if (variant->events == NULL || variant->from_revision != from_revision) {
        if (shared_by != NULL && v->bytes > GRPC_COPY_MAX &&
            !upstream_can_share(shared_by, v->bytes)) {
            return NULL;
        }
        struct bytes events = {0};
        watch_view_add_events(v, &w->want, &events);
        payload_unref(&variant->events);
        *variant = (struct variant){payload_create(&events, shared_by), from_revision};
    }
    return variant->events;
}

/* The events of a watcher that is behind are never held, because a relayed answer would pass
 * them. */
static void send_events(struct watcher *w, const struct watch_view *v, struct slice head,
                        struct payload *events)
{
    struct watch_pace *pace = &w->stream->pace;
    const struct slice piece = payload_slice(events);
    if (v->created || v->canceled || v->compact_revision != 0) {
        watch_pace_flush(pace);
    } else if (w->group->owner == NULL &&
               watch_pace_hold(pace, &w->paced, head, &piece, 1, piece.len)) {
        return;
    }
    outlet_send(&w->stream->out, head, events);
}

static void deliver(struct watcher *w, const struct watch_view *v, struct bytes *head,
                    struct variant variants[VARIANTS])
{
    struct watch_want after = w->want;
    bytes_reset(head);
    if (!watch_view_add_head(v, &after, head)) {
        w->want = after;
        return;
    }
    if (v->n_events == 0) {
        watch_post(w->stream, head);
    } else {
        bool fits = w->group->owner != NULL || has_room(w->stream, v->bytes);
        struct payload *events = fits ? events_for(w, v, variants) : NULL;
        if (events == NULL) {
            fall_behind(w, v->events[0].revision);
            return;
        }
        send_events(w, v, bytes_slice(head), events);
    }
    w->want = after;
    w->told = true;
    watch_keep_header(w, v->header);
}

void watch_broadcast(struct group *g, const struct watch_view *v)
{
    struct variant variants[VARIANTS] = {0};
    struct bytes head = {0};
    for (struct watcher *w = g->receivers, *next; w != NULL; w = next) {
        next = w->next_peer;
        struct watch_view its = *v;
        its.created = v->created && !w->told;
        /* A group's upstream watch may be created again, as after a broken connection. A watcher is
         * told "created" only the first time. */
        if (!v->created || !w->told || v->canceled) {
            deliver(w, &its, &head, variants);
        }
    }
    bytes_deinit(&head);
    for (size_t i = 0; i < VARIANTS; i++) {
        payload_unref(&variants[i].events);
    }
    if (g->n > 1) {
        counter_add(g->all->proxy->events_coalescing, g->n - 1);
    }
}

/* --- answers that were too large to hold --- */

void watch_passed(struct group *g, const struct watch_scan *scan)
{
    for (struct watcher *w = g->receivers, *next; w != NULL; w = next) {
        next = w->next_peer;
        if (g->owner != NULL) {
            w->want.next_revision = MAX(w->want.next_revision, scan->last_revision + 1);
        } else if (w->want.next_revision <= scan->last_revision) {
            fall_behind(w, scan->first_revision);
        }
    }
    g->next_revision = MAX(g->next_revision, scan->last_revision + 1);
}

bool watch_has_caught_up(const struct group *g, int64_t header_revision, size_t bytes)
{
    /* To rejoin, the watcher would get a shared group, whose upstream watch starts one revision
     * early (see watch.c). That fetches the last revision again, so the last answer must have been
     * small. */
    return header_revision < g->next_revision && bytes <= PROXY_STREAM_PAUSE_BYTES &&
           has_drained(g->owner);
}
