/* probe.c - how long the way to another member is, how far its clock is from ours, and whether
 * it compresses its store as we do: GET /raft/probing now and then. */
#include <stdlib.h>

#include "api/peer/internal.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/mem.h"
#include "base/metrics.h"
#include "base/timestamp.h"
#include "raft/member/compression.h"

#define NS_PER_S INT64_C(1000000000)
#define DRIFT_MAX_NS NS_PER_S /* etcd's */
#define FRESH_EVERY 8u /* probes */
#define DRIFT_REMINDER_NS (UINT64_C(30) * NS_PER_S)
/* A new server of pintle-kube compresses only once it has read its cluster's record. */
#define DIFFERENT_ANSWERS_TO_WARN 2u

struct probe {
    struct peer *peer;
    struct loop_timer timer;
    struct net_call call;
    uint64_t since_ns;
    uint64_t drift_due_ns; /* the next warning of drift is not written before this */
    struct bytes answer;
    unsigned n_sent;
    uint64_t n_different; /* answers in a row with another --compress-values than ours */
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

struct probe_answer {
    struct bytes now;
    bool compresses; /* etcd never says so */
};

static enum err read_field(void *arg, const char *name, struct json *j)
{
    struct probe_answer *answer = arg;
    if (strcmp(name, "Compresses") == 0) {
        return json_bool(j, &answer->compresses);
    }
    return strcmp(name, "Now") == 0 ? json_string(j, &answer->now) : json_skip(j);
}

/* The peer read its clock at some moment of the round trip, so a slow answer is no drift. */
static void check_clock(struct probe *b, uint64_t theirs, uint64_t took_ns)
{
    const struct peer_transport_config *cfg = &b->peer->t->cfg;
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

/* It warns once, and again only after the two members have agreed in between. */
static void check_compression(struct probe *b, bool theirs)
{
    const struct peer *p = b->peer;
    bool ours = member_wants_compression(p->t->member);
    b->n_different = ours != theirs ? b->n_different + 1 : 0;
    if (b->n_different == DIFFERENT_ANSWERS_TO_WARN) {
        log_warn(p->t->cfg.log,
                 "members differ in compression; the plain one reaches its quota first, and then stops all writes",
                 F_HEX("remote-peer-id", p->id), F_STR("remote-peer-url", p->urls[0]),
                 F_BOOL("local-member-compresses", ours), F_BOOL("remote-peer-compresses", theirs),
                 F_STR("next-step", "give all members the same --compress-values, and defragment those that changed; "
                                    "etcd cannot compress"));
    }
}

static void check_answer(struct probe *b, uint64_t took_ns)
{
    struct json j = {.rest = bytes_slice(&b->answer)};
    struct probe_answer answer = {0};
    if (json_object(&j, read_field, &answer) == OK) {
        check_clock(b, parse_time(bytes_slice(&answer.now)), took_ns);
        check_compression(b, answer.compresses);
    }
    bytes_deinit(&answer.now);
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
        check_answer(b, took_ns);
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
