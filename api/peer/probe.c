/* probe.c - how long the way to another member is, and how far its clock is from ours:
 * GET /raft/probing now and then. */
#include <stdlib.h>

#include "api/peer/internal.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/timestamp.h"

#define NS_PER_S INT64_C(1000000000)
#define DRIFT_MAX_NS NS_PER_S /* etcd's */
#define FRESH_EVERY 8u /* probes */
#define DRIFT_REMINDER_NS (UINT64_C(30) * NS_PER_S)

struct probe {
    struct peer *peer;
    struct loop_timer timer;
    struct net_call call;
    uint64_t since_ns;
    uint64_t drift_due_ns; /* the next warning of drift is not written before this */
    struct bytes answer;
    unsigned n_sent;
    bool fresh; /* this one has a connection of its own */
    bool failing; /* the last one failed, and that was logged */
};

static bool on_data(struct net_call *c, struct slice piece)
{
    struct probe *b = CONTAINER_OF(c, struct probe, call);
    bytes_add(&b->answer, piece.data, piece.len);
    return b->answer.len <= PEER_REFUSAL_BYTES;
}

/* RFC 3339 to nanoseconds since 1970; 0 for any other text. */
static uint64_t parse_time(struct slice text)
{
    int64_t us = 0;
    bool fits = timestamp_parse(text, TIMESTAMP_SECONDS, &us) && us > 0 && us < INT64_MAX / 1000;
    return fits ? (uint64_t)us * 1000u : 0;
}

static enum err read_now(void *arg, const char *name, struct json *j)
{
    return strcmp(name, "Now") == 0 ? json_string(j, arg) : json_skip(j);
}

/* The peer read its clock at some moment of the round trip, so a slow answer is no drift. */
static void check_clock(struct probe *b, uint64_t took_ns)
{
    const struct peer_transport_config *cfg = &b->peer->t->cfg;
    struct json j = {.rest = bytes_slice(&b->answer)};
    struct bytes text = {0};
    enum err e = json_object(&j, read_now, &text);
    uint64_t theirs = e == OK ? parse_time(bytes_slice(&text)) : 0;
    bytes_deinit(&text);
    uint64_t ours = clock_wall_ns(cfg->clock) - took_ns / 2;
    uint64_t drift_ns = ours > theirs ? ours - theirs : theirs - ours;
    if (theirs != 0 && drift_ns > DRIFT_MAX_NS + took_ns / 2 && b->since_ns >= b->drift_due_ns) {
        b->drift_due_ns = b->since_ns + DRIFT_REMINDER_NS;
        log_warn(cfg->log, "prober found high clock drift",
                 F_STR("round-tripper-name", "ROUND_TRIPPER_RAFT_MESSAGE"),
                 F_HEX("remote-peer-id", b->peer->id), F_NS("clock-drift", drift_ns),
                 F_NS("rtt", took_ns));
    }
}

static void wait(struct probe *b)
{
    struct loop *l = b->peer->t->cfg.loop;
    loop_timer_set(l, &b->timer, loop_now_ms(l) + PROBE_MS);
}

static void on_ended(struct net_call *c, enum peer_outcome outcome, const char *reason)
{
    struct probe *b = CONTAINER_OF(c, struct probe, call);
    struct peer *p = b->peer;
    uint64_t took_ns = clock_now_ns(p->t->cfg.clock) - b->since_ns;
    bool ok = outcome == PEER_OK && c->status == 200;
    if (ok && !b->fresh && p->metrics.round_trip != NULL) {
        histogram_observe_ns(p->metrics.round_trip, took_ns);
    }
    if (!ok && !b->failing) {
        log_warn(p->t->cfg.log, "prober detected unhealthy status", F_HEX("remote-peer-id", p->id), F_NS("rtt", took_ns),
                 F_STR("error", outcome == PEER_OK ? "unhandled http status" : reason));
    }
    if (ok) {
        check_clock(b, took_ns);
    }
    bytes_reset(&b->answer);
    b->failing = !ok;
    wait(b);
}

static void on_timer(struct loop *l, struct loop_timer *timer)
{
    (void)l;
    static const struct net_ops ops = {.data = on_data, .ended = on_ended};
    struct probe *b = CONTAINER_OF(timer, struct probe, timer);
    b->since_ns = clock_now_ns(b->peer->t->cfg.clock);
    /* A kept connection does not show what the peer's URL leads to now. The first probe uses one,
     * because the time of a handshake is no round trip. */
    b->fresh = b->n_sent++ % FRESH_EVERY == 1;
    const struct net_request r = {.method = "GET",
                                  .url = b->peer->urls[0],
                                  .path = PEER_PATH_PROBING,
                                  .own_connection = b->fresh,
                                  .timeout_ms = PROBE_MS};
    net_start(b->peer->t->net, &b->call, &ops, &r);
}

void probe_start(struct peer *p)
{
    p->probe = xcalloc(1, sizeof(*p->probe));
    p->probe->peer = p;
    p->probe->timer.fire = on_timer;
    wait(p->probe);
}

void probe_stop(struct peer *p)
{
    if (p->probe != NULL) {
        loop_timer_clear(p->t->cfg.loop, &p->probe->timer);
        net_cancel(&p->probe->call);
        bytes_deinit(&p->probe->answer);
        free(p->probe);
        p->probe = NULL;
    }
}
