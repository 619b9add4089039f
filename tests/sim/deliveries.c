/* deliveries.c - see deliveries.h. */
#include "tests/sim/deliveries.h"

#include <inttypes.h>

#include "base/wire.h"
#include "tests/sim/keyspace.h"

/* Field numbers of kv.proto and rpc.proto. */
enum { EVENT_TYPE = 1, EVENT_KV, EVENT_PREV_KV, RESPONSE_EVENTS = 11 };

static bool is_watched(const struct watching *w, const struct model_event *e)
{
    return e->revision >= w->first && e->key >= w->span.first && e->key < w->span.end &&
           (w->spec.filters & (e->deleted ? WATCH_NO_DELETE : WATCH_NO_PUT)) == 0;
}

/* A transaction can put a key and then delete it. As in etcd, a compaction at that revision keeps
 * only the key's last change, although a watch may still begin there. */
static bool may_be_compacted(const struct model *m, const struct model_event *e)
{
    const struct model_event *end = m->events + m->n_events;
    for (const struct model_event *later = e + 1;
         e->revision <= m->compacted && later < end && later->revision == e->revision; later++) {
        if (later->key == e->key) {
            return true;
        }
    }
    return false;
}

const struct model_event *deliveries_next(const struct watching *w, const struct model *m)
{
    for (size_t i = w->cursor; i < m->n_events; i++) {
        if (is_watched(w, &m->events[i]) && !may_be_compacted(m, &m->events[i])) {
            return &m->events[i];
        }
    }
    return NULL;
}

static bool is_event(const struct watching *w, const struct model_event *e, bool has_previous,
                     struct slice got)
{
    const struct model_event *previous =
        has_previous && w->spec.prev_kv && e->version != 1
            ? model_at(node_model(w->node), e->key, e->revision - 1)
            : NULL;
    struct bytes expected = {0};
    if (w->spec.bare) {
        keyspace_encode(w->sim, e, KEYSPACE_BARE, &expected);
    } else {
        struct bytes event = {0};
        wire_add_bool(&event, EVENT_TYPE, e->deleted);
        keyspace_encode(w->sim, e, EVENT_KV, &event);
        if (previous != NULL) {
            keyspace_encode(w->sim, previous, EVENT_PREV_KV, &event);
        }
        wire_add_message(&expected, RESPONSE_EVENTS, bytes_slice(&event));
        bytes_deinit(&event);
    }
    bool same = slice_eq(got, bytes_slice(&expected));
    bytes_deinit(&expected);
    return same;
}

/* A hub that has paused may have read a previous value before it was compacted. */
static bool is_right(const struct watching *w, const struct model_event *e, struct slice got)
{
    bool is_compacted = e->revision <= engine_compact_revision(member_engine(w->node->m));
    return is_event(w, e, !is_compacted, got) ||
           (is_compacted && watch_hub_is_paused(w->node->hub) && is_event(w, e, true, got));
}

/* The event that `got` has to be: the next one that is due, or one before it that a compaction may
 * have removed. */
static const struct model_event *expected_for(const struct watching *w, const struct model *m,
                                              struct slice got)
{
    const struct model_event *due = deliveries_next(w, m);
    const struct model_event *end = due != NULL ? due : m->events + m->n_events;
    for (const struct model_event *e = m->events + w->cursor; e < end; e++) {
        if (is_watched(w, e) && is_right(w, e, got)) {
            return e;
        }
    }
    return due;
}

void deliveries_judge(struct watching *w, const struct watch_delivery *d)
{
    struct sim *s = w->sim;
    const char *name = w->node->name;
    const struct model *m = node_model(w->node);
    size_t bytes = 0;
    size_t n_revisions = 0;
    for (size_t i = 0; i < d->n_events; i++) {
        const struct model_event *e = expected_for(w, m, d->events[i]);
        if (e == NULL || !is_right(w, e, d->events[i])) {
            sim_violation(s, "watch", "%s sends another event where the model has %" PRId64, name,
                          e == NULL ? -1 : e->revision);
            return;
        }
        bytes += d->events[i].len;
        n_revisions += e->revision >= w->next;
        w->next = e->revision + 1;
        w->cursor = (size_t)(e - m->events) + 1;
        s->stats.watch_events++;
    }
    const struct model_event *rest = deliveries_next(w, m);
    if (rest != NULL && rest->revision < w->next) {
        sim_violation(s, "watch", "%s: revision %" PRId64 " is delivered in part", name,
                      rest->revision);
    }
    if (bytes != d->bytes || n_revisions == 0 || n_revisions > WATCH_SLICE_REVISIONS) {
        sim_violation(s, "watch", "%s delivers %zu revisions in %zu bytes, and announces %zu bytes",
                      name, n_revisions, bytes, d->bytes);
    }
}
