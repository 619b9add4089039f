/* h2_lifetime.c - the timer of an HTTP/2 session: timeouts, keepalive pings and graceful shutdown.
 * It also ends the silence of a session that holds back its SETTINGS until the server is ready
 * (http_config.is_ready).
 *
 * A connection has one timer, which is set to the earliest of these deadlines. The two GOAWAY
 * frames of a graceful shutdown, and the durations, follow grpc-go. */
#include "api/http/h2_session.h"

static const uint8_t drain_ping[8] = {'d', 'r', 'a', 'i', 'n', 0, 0, 1};

static uint64_t sooner(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

void h2_rearm(struct conn *c)
{
    const struct h2 *h = c->h2;
    const struct http_config *cfg = c->hub->cfg;
    uint64_t at = UINT64_MAX;
    if (!h->settings_seen || h->head_id != 0) {
        at = sooner(at, h->since_ms + CONN_SETUP_MS);
    }
    if (h->ping_out) {
        at = sooner(at, h->ping_out_ms + cfg->keepalive_timeout_ms);
    } else if (cfg->keepalive_interval_ms != 0) {
        at = sooner(at, h->last_read_ms + cfg->keepalive_interval_ms);
    }
    if (h->holds_ping) {
        at = sooner(at, h->ping_hold_until_ms);
    }
    if (h->goaway == GOAWAY_NOTICE) {
        at = sooner(at, h->goaway_ms + H2_GOAWAY_MS);
    }
    if (h->is_silent) {
        at = sooner(at, loop_now_ms(c->hub->loop) + H2_SILENT_POLL_MS);
    }
    conn_timer_at(c, at);
}

static void end_streams(struct conn *c)
{
    for (struct h2_stream *s = c->h2->streams, *next; c->hub->draining && s != NULL; s = next) {
        next = s->next;
        s->owner->draining(s);
    }
}

static void final_goaway(struct conn *c)
{
    struct h2 *h = c->h2;
    if (h->goaway != GOAWAY_NOTICE) {
        return;
    }
    h->goaway = GOAWAY_FINAL;
    int32_t last = nghttp2_session_get_last_proc_stream_id(h->session);
    (void)nghttp2_submit_goaway(h->session, NGHTTP2_FLAG_NONE, last, NGHTTP2_NO_ERROR, NULL, 0);
    conn_mark_dirty(c);
    if (h->n_streams == 0) {
        conn_finish(c);
        return;
    }
    end_streams(c);
}

void h2_ping_answered(struct conn *c, const uint8_t data[8])
{
    if (memcmp(data, drain_ping, sizeof(drain_ping)) == 0) {
        final_goaway(c);
    }
}

void h2_drain(struct conn *c)
{
    struct h2 *h = c->h2;
    if (h->is_silent) {
        /* The session has sent nothing yet. A GOAWAY would have to follow SETTINGS, and SETTINGS
         * would make the client start sending calls. So the connection is just closed. */
        conn_kill(c);
        return;
    }
    if (h->goaway == GOAWAY_FINAL && !h->calmed) {
        end_streams(c); /* h2_send_away sent the GOAWAY before the server began to shut down */
    }
    if (h->goaway != GOAWAY_NONE) {
        return;
    }
    /* The first GOAWAY is only a notice: streams that the client opens before it sees the notice
     * are still served. The answer to the ping proves that the client has seen it, and triggers the
     * final GOAWAY. */
    h->goaway = GOAWAY_NOTICE;
    h->goaway_ms = loop_now_ms(c->hub->loop);
    (void)nghttp2_submit_shutdown_notice(h->session);
    (void)nghttp2_submit_ping(h->session, NGHTTP2_FLAG_NONE, drain_ping);
    conn_mark_dirty(c);
    h2_rearm(c);
}

void h2_send_away(struct h2_stream *s)
{
    struct conn *c = s->conn;
    if (c != NULL && c->h2->goaway == GOAWAY_NONE &&
        loop_now_ms(c->hub->loop) >= c->h2->opened_ms + CONN_SEND_AWAY_MS) {
        h2_drain(c);
    }
}

void h2_timer(struct conn *c)
{
    struct h2 *h = c->h2;
    const struct http_config *cfg = c->hub->cfg;
    uint64_t now = loop_now_ms(c->hub->loop);
    if (h->calmed) {
        conn_kill(c); /* the flooding client has not even read our GOAWAY */
        return;
    }
    if ((!h->settings_seen || h->head_id != 0) && now >= h->since_ms + CONN_SETUP_MS) {
        conn_kill(c);
        return;
    }
    if (h->ping_out && now >= h->ping_out_ms + cfg->keepalive_timeout_ms) {
        conn_kill(c);
        return;
    }
    if (!h->ping_out && cfg->keepalive_interval_ms != 0 &&
        now >= h->last_read_ms + cfg->keepalive_interval_ms) {
        h->ping_out = true;
        h->ping_out_ms = now;
        (void)nghttp2_submit_ping(h->session, NGHTTP2_FLAG_NONE, NULL);
        conn_mark_dirty(c);
    }
    h2_ping_review(c, 0);
    if (h->goaway == GOAWAY_NOTICE && now >= h->goaway_ms + H2_GOAWAY_MS) {
        final_goaway(c);
    }
    if (h->is_silent && hub_is_ready(c->hub)) {
        h->is_silent = false;
        conn_mark_dirty(c);
    }
    h2_rearm(c);
}
