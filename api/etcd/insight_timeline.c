/* insight_timeline.c - Timeline: when this member applied which revision. */
#include <stdlib.h>

#include "api/etcd/insight.h"
#include "api/proto/insight.pb-c.h"
#include "base/mem.h"
#include "engine/history_name.h"

void etcd_server_note_applied(struct etcd_server *s, int64_t revision, bool was_current)
{
    uint64_t now_ms = clock_now_ms(s->cfg.clock);
    pthread_mutex_lock(&s->timeline_lock);
    /* Until the member serves clients, it applies old entries, whose original times are unknown. So
     * only the newest point is kept, as the beginning of the timeline. */
    if (s->access != ETCD_ACCESS_ALL) {
        s->timeline.n = 0;
    }
    if (was_current) {
        timeline_confirm(&s->timeline, now_ms - 1);
    }
    timeline_add(&s->timeline, now_ms, revision);
    pthread_mutex_unlock(&s->timeline_lock);
}

void etcd_server_note_confirmed(struct etcd_server *s, uint64_t age_ms)
{
    uint64_t now_ms = clock_now_ms(s->cfg.clock);
    pthread_mutex_lock(&s->timeline_lock);
    /* A snapshot from the leader raises the revision without an entry. */
    timeline_add(&s->timeline, now_ms, engine_revision(s->engine));
    timeline_confirm(&s->timeline, now_ms - age_ms);
    pthread_mutex_unlock(&s->timeline_lock);
}

void timeline_on_message(struct grpc_call *call, struct slice bytes)
{
    (void)bytes;
    struct etcd_server *s = server_of(call);
    Pintlepb__TimelineResponse reply = PINTLEPB__TIMELINE_RESPONSE__INIT;
    reply.history = engine_history_name(s->engine).name;
    reply.ages_ms = xalloc(TIMELINE_POINTS_MAX * sizeof(*reply.ages_ms));
    reply.revisions = xalloc(TIMELINE_POINTS_MAX * sizeof(*reply.revisions));
    reply.confirmed_ages_ms = xalloc(TIMELINE_POINTS_MAX * sizeof(*reply.confirmed_ages_ms));
    pthread_mutex_lock(&s->timeline_lock);
    uint64_t now_ms = clock_now_ms(s->cfg.clock);
    reply.n_ages_ms = reply.n_revisions = reply.n_confirmed_ages_ms = s->timeline.n;
    for (size_t i = 0; i < s->timeline.n; i++) {
        reply.ages_ms[i] = now_ms - s->timeline.points[i].time_ms;
        reply.revisions[i] = s->timeline.points[i].value;
        uint64_t confirmed_ms = s->timeline.points[i].confirmed_ms;
        reply.confirmed_ages_ms[i] = confirmed_ms != 0 ? now_ms - confirmed_ms + 1 : 0;
    }
    pthread_mutex_unlock(&s->timeline_lock);
    insight_reply(call, engine_revision(s->engine), &reply.base);
    free(reply.ages_ms);
    free(reply.revisions);
    free(reply.confirmed_ages_ms);
}
