/* led.c - what hangs on leaders and learners: streams that end without the one, methods that the other refuses. */
#include "api/etcd/internal.h"

#include <stdlib.h>

#include "base/mem.h"

/* --- streams that want a leader ---------------------------------------------------------------------------- */

static uint64_t election_timeout_ms(const struct etcd_server *s)
{
    return (member_request_timeout_ms(s->member) - 5000u) / 2u; /* as it is made: 5 s and two election timeouts */
}

static struct led_stream *drop(struct led_stream *s)
{
    struct led_stream *next = s->next;
    grpc_call_unref(&s->call);
    free(s);
    return next;
}

/* Ending a stream costs its client a new connection to its watches, so it takes a leader that is missing for long. */
static void on_check(struct loop *loop, struct loop_timer *t)
{
    struct etcd_loop *l = CONTAINER_OF(t, struct etcd_loop, led_timer);
    const struct member_status st = member_status(l->server->member);
    l->leader_seen_ms = st.leader != 0 ? loop_now_ms(loop) : l->leader_seen_ms;
    bool leaderless = loop_now_ms(loop) >= l->leader_seen_ms + NO_LEADER_ELECTIONS * election_timeout_ms(l->server);
    struct led_stream **p = &l->led;
    bool sweep = leaderless || st.outage != OUTAGE_NONE || l->server->admits != ADMIT_ALL || loop_now_ms(loop) >= l->led_sweep_ms;
    while (sweep && *p != NULL) {
        bool needs_leader = !grpc_call_ended((*p)->call) && !admission_refuses((*p)->call) && (*p)->wants_leader;
        if (needs_leader && leaderless) {
            status_finish((*p)->call, ERR_NO_LEADER);
        } else if (needs_leader) {
            (void)outage_ends_stream((*p)->call, &st);
        }
        if (grpc_call_ended((*p)->call)) {
            *p = drop(*p);
        } else {
            p = &(*p)->next;
        }
    }
    l->led_sweep_ms = sweep ? loop_now_ms(loop) + election_timeout_ms(l->server) : l->led_sweep_ms;
    if (l->led != NULL) {
        loop_timer_set(loop, t, loop_now_ms(loop) + FITNESS_CHECK_MS);
    }
}

void led_stream_add(struct etcd_loop *l, struct grpc_call *c, bool wants_leader)
{
    if (l->led == NULL) {
        l->leader_seen_ms = loop_now_ms(l->loop);
        l->led_timer.fire = on_check;
        loop_timer_set(l->loop, &l->led_timer, loop_now_ms(l->loop) + FITNESS_CHECK_MS);
    }
    struct led_stream *s = xalloc(sizeof(*s));
    *s = (struct led_stream){.wants_leader = wants_leader, .call = grpc_call_ref(c), .next = l->led};
    l->led = s;
}

void led_streams_drop(struct etcd_loop *l)
{
    loop_timer_clear(l->loop, &l->led_timer);
    while (l->led != NULL) {
        l->led = drop(l->led);
    }
}

/* --- learners ------------------------------------------------------------------------------------------------- */

/* Everything that is not named here is refused. etcd also refuses health checks, so a liveness probe would kill its learners. */
static const struct {
    const char *path;
    enum learner_serves serves;
} learner_table[] = {
    {"/etcdserverpb.Maintenance/Status", LEARNER_SERVES},
    {"/etcdserverpb.Maintenance/Snapshot", LEARNER_SERVES},
    {"/etcdserverpb.Maintenance/Defragment", LEARNER_SERVES},
    {"/grpc.health.v1.Health/Check", LEARNER_SERVES},
    {"/grpc.health.v1.Health/List", LEARNER_SERVES},
    {"/grpc.health.v1.Health/Watch", LEARNER_SERVES},
    {"/pintlepb.Insight/Usage", LEARNER_SERVES},
    {"/pintlepb.Insight/Top", LEARNER_SERVES},
    {"/pintlepb.Insight/Clients", LEARNER_SERVES},
    {"/pintlepb.Insight/Timeline", LEARNER_SERVES},
    {"/etcdserverpb.KV/Range", LEARNER_SERVES_SERIALIZABLE},
};

enum learner_serves learner_serves(const char *path)
{
    for (size_t i = 0; i < ARRAY_LEN(learner_table); i++) {
        if (strcmp(learner_table[i].path, path) == 0) {
            return learner_table[i].serves;
        }
    }
    return LEARNER_REFUSES;
}

bool learner_admits(struct grpc_call *c, bool serializable)
{
    if (serializable || !member_status(server_of(c)->member).is_learner) {
        return true;
    }
    status_finish(c, ERR_LEARNER);
    return false;
}
