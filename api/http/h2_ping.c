/* h2_ping.c - the answers to a client's pings, and how many pings it may send.
 *
 * grpc-go estimates the bandwidth with a ping, which it sends whenever data arrives and none is
 * under way. If each were answered at once, every small reply would cost both sides another
 * wake-up, read and write. The estimate serves only to widen the client's window of 64 KiB, which
 * little data cannot fill. So such a ping is answered when H2_BANDWIDTH_PING_BYTES have been sent
 * since the last answer, or H2_BANDWIDTH_PING_MS have passed. The client has no timeout for it.
 * Any other ping is answered at once.
 *
 * The limit on pings and its numbers are grpc-go's (internal/transport/http2_server.go).
 */
#include "api/http/h2_session.h"

static const uint8_t bandwidth_ping[8] = {2, 4, 16, 16, 9, 14, 7, 7};

static void answer(struct conn *c, const uint8_t data[8])
{
    if (nghttp2_submit_ping(c->h2->session, NGHTTP2_FLAG_ACK, data) != 0) {
        conn_kill(c); /* H2_ACKS_MAX */
    }
    conn_mark_dirty(c);
}

static void answer_held(struct conn *c)
{
    struct h2 *h = c->h2;
    h->holds_ping = false;
    h->ping_hold_bytes = H2_BANDWIDTH_PING_BYTES;
    h->ping_hold_until_ms = loop_now_ms(c->hub->loop) + H2_BANDWIDTH_PING_MS;
    answer(c, bandwidth_ping);
}

void h2_ping_review(struct conn *c, size_t sent_bytes)
{
    struct h2 *h = c->h2;
    h->ping_hold_bytes -= sent_bytes < h->ping_hold_bytes ? sent_bytes : h->ping_hold_bytes;
    if (h->holds_ping &&
        (h->ping_hold_bytes == 0 || loop_now_ms(c->hub->loop) >= h->ping_hold_until_ms)) {
        answer_held(c);
    }
}

static bool is_too_many(struct conn *c)
{
    struct h2 *h = c->h2;
    if (c->hub->cfg->h2 == NULL || (c->secure && c->hub->cfg->any_pings_over_tls)) {
        return false; /* only a gRPC server has a ping policy; floods are bounded as chatter */
    }
    uint64_t now = loop_now_ms(c->hub->loop);
    uint64_t apart = h->n_streams == 0 ? H2_IDLE_PING_MS : c->hub->cfg->keepalive_min_ms;
    if (h->reset_strikes) {
        h->reset_strikes = false;
        h->strikes = 0;
    } else if (h->ping_seen && now < h->last_ping_ms + apart) {
        h->strikes++;
    }
    h->ping_seen = true;
    h->last_ping_ms = now;
    return h->strikes > H2_PING_STRIKES_MAX;
}

bool h2_ping_received(struct conn *c, const uint8_t data[8])
{
    struct h2 *h = c->h2;
    if (h->holds_ping || memcmp(data, bandwidth_ping, sizeof(bandwidth_ping)) != 0) {
        answer(c, data);
    } else {
        h->holds_ping = true;
        h2_ping_review(c, 0);
        h2_rearm(c);
    }
    return !is_too_many(c);
}
