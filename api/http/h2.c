/* h2.c - HTTP/2 sessions over nghttp2.
 *
 * Input goes through nghttp2_session_mem_recv as it was read; output is taken frame by frame from
 * nghttp2_session_mem_send into one buffer per turn. Streams use RFC 9218 priorities, whose queue
 * is cheaper than RFC 7540's tree and lets bulk replies give way to small ones.
 *
 * A peer that makes work without asking for anything is bounded here and not by nghttp2, whose own
 * limits know neither a rate for all frames (CVE-2019-9512 and its kin) nor streams that it had to
 * reset itself because of what the peer sent; its bound of resets (CVE-2023-44487) is far above
 * ours, that of CONTINUATIONs (CVE-2024-28182) is set to ours.
 */
#include <stdlib.h>
#include <sys/param.h>

#include "api/h2/library.h"
#include "api/http/budget.h"
#include "api/http/conn.h"
#include "api/http/h2_session.h"
#include "base/assert.h"
#include "base/mem.h"

#define IGNORED_FRAME_TYPE 0xffu /* unassigned, so nghttp2 skips the frame */

/* --- floods
 * ----------------------------------------------------------------------------------------- */

static void refill(struct allowance *a, uint32_t burst, uint32_t per_s, uint64_t now)
{
    uint64_t gained = (now - a->at_ms) * per_s / 1000u;
    if (gained > 0) {
        a->left = gained > burst - a->left ? burst : a->left + (uint32_t)gained;
        a->at_ms = a->left == burst ? now : a->at_ms + gained * 1000u / per_s;
    }
}

static bool spend(struct allowance *a, uint32_t n, uint32_t burst, uint32_t per_s, uint64_t now)
{
    refill(a, burst, per_s, now);
    bool enough = n <= a->left;
    a->left = enough ? a->left - n : 0;
    return enough;
}

static void earn(struct allowance *a, uint32_t n, uint32_t burst)
{
    a->left = n > burst - a->left ? burst : a->left + n;
}

/* GOAWAY with these words, and the end: what still comes is not looked at. */
static void calm_down(struct conn *c, const char *why)
{
    struct h2 *h = c->h2;
    if (h->calmed) {
        return;
    }
    h->calmed = true;
    h->goaway = GOAWAY_FINAL;
    (void)nghttp2_submit_goaway(h->session, NGHTTP2_FLAG_NONE,
                                nghttp2_session_get_last_proc_stream_id(h->session),
                                NGHTTP2_ENHANCE_YOUR_CALM, (const uint8_t *)why, strlen(why));
    conn_finish(c);
}

/* A client that gives up many calls is served in small steps, so that it does not hold up those
 * that wait for theirs. It keeps its connection, since the cause may be that we have stalled.
 *
 * A stream's age does not tell that from a flood: if the loop itself has stalled, a request and its
 * reset are read together. The order does. Callers that wait open further streams meanwhile, so
 * few of them reset the newest one. A flood in any other order meets the higher limit. */
static void stream_unanswered(struct conn *c, const struct h2_stream *s)
{
    struct h2 *h = c->h2;
    uint64_t now = loop_now_ms(c->hub->loop);
    if (now - s->since_ms >= H2_YOUNG_MS) {
        return;
    }
    (void)spend(&h->trust, 1, H2_RESETS_BURST, H2_RESETS_PER_S, now);
    bool is_newest = s->id == nghttp2_session_get_last_proc_stream_id(h->session);
    if (!spend(&h->given_up, 1, H2_GIVEN_UP_BURST, H2_GIVEN_UP_PER_S, now) ||
        (is_newest && !spend(&h->resets, 1, H2_RESETS_BURST, H2_RESETS_PER_S, now))) {
        calm_down(c, "too_many_resets");
    }
}

static void stream_answered(struct h2 *h)
{
    earn(&h->trust, 1, H2_RESETS_BURST);
    earn(&h->resets, 1, H2_RESETS_BURST);
}

/* Frames that carry no part of a request. A client sends at most two WINDOW_UPDATEs for each frame of
 * ours, and a PING to see how fast it was. It may reset each stream once, even all at a time. */
static bool is_chatter(struct h2 *h, const uint8_t head[H2_FRAME_HEAD_BYTES])
{
    switch (head[3]) {
    case NGHTTP2_HEADERS:
        h->n_resets_free += h->n_resets_free < H2_STREAMS_MAX;
        return false;
    case NGHTTP2_RST_STREAM:
        if (h->n_resets_free == 0) {
            return true;
        }
        h->n_resets_free--;
        return false;
    case NGHTTP2_CONTINUATION: /* H2_CONTINUATIONS_MAX */
        return false;
    case NGHTTP2_DATA:
        return (head[0] | head[1] | head[2]) == 0 && (head[4] & NGHTTP2_FLAG_END_STREAM) == 0;
    default:
        return true;
    }
}

/* Returns false if the peer has sent too much chatter. */
static bool count_frame(struct h2 *h, const uint8_t head[H2_FRAME_HEAD_BYTES])
{
    /* New settings are worked into every stream. */
    size_t n = head[3] == NGHTTP2_SETTINGS ? 1 + h->n_streams / H2_SETTINGS_STREAMS : 1;
    return !is_chatter(h, head) ||
           spend(&h->chatter, (uint32_t)n, H2_CHATTER_BURST, H2_CHATTER_PER_S, h->last_read_ms);
}

static uint32_t stream_id_of(const uint8_t head[H2_FRAME_HEAD_BYTES])
{
    return (head[5] & 0x7fu) << 24 | (uint32_t)head[6] << 16 | (uint32_t)head[7] << 8 | head[8];
}

/* gRPC's C library sends this if a call is cancelled before its headers are written. grpc-go ignores
 * it, while nghttp2 would end the connection with all its other calls. */
static bool resets_unopened_stream(const struct conn *c, const uint8_t head[H2_FRAME_HEAD_BYTES])
{
    return head[3] == NGHTTP2_RST_STREAM && c->hub->cfg->h2 != NULL &&
           stream_id_of(head) > c->h2->newest_id;
}

static bool receive(struct conn *c, const uint8_t *start, const uint8_t *end)
{
    if (nghttp2_session_mem_recv(c->h2->session, start, (size_t)(end - start)) < 0) {
        conn_kill(c);
        return false;
    }
    return true;
}

/* Looks at each frame's head before nghttp2 gets it, since nghttp2 does not report the frames that
 * it ignores. An incomplete head waits in `frame_head`. Returns false if the connection ends. */
static bool receive_frames(struct conn *c, struct slice in)
{
    struct h2 *h = c->h2;
    uint8_t *head = h->frame_head;
    const uint8_t *end = in.data + in.len;
    const uint8_t *unsent = in.data;
    for (const uint8_t *at = in.data;;) {
        size_t skip = MIN(h->frame_left, (size_t)(end - at));
        h->frame_left -= (uint32_t)skip;
        const uint8_t *start = at + skip;
        size_t taken = MIN(H2_FRAME_HEAD_BYTES - h->n_frame_head, (size_t)(end - start));
        memcpy(head + h->n_frame_head, start, taken);
        h->n_frame_head += (uint8_t)taken;
        at = start + taken;
        if (h->n_frame_head < H2_FRAME_HEAD_BYTES) {
            return receive(c, unsent, start);
        }
        h->n_frame_head = 0;
        h->frame_left = (uint32_t)head[0] << 16 | (uint32_t)head[1] << 8 | head[2];
        if (!count_frame(h, head)) {
            calm_down(c, "too_many_frames");
            return false;
        }
        if (head[3] == NGHTTP2_HEADERS) {
            h->newest_id = MAX(h->newest_id, stream_id_of(head));
        } else if (resets_unopened_stream(c, head)) {
            head[3] = IGNORED_FRAME_TYPE;
        }
        if (taken < H2_FRAME_HEAD_BYTES || head[3] == IGNORED_FRAME_TYPE) {
            if (!receive(c, unsent, start) || !receive(c, head, head + H2_FRAME_HEAD_BYTES)) {
                return false;
            }
            unsent = at;
        }
    }
}

static void unlink_stream(struct h2 *h, struct h2_stream *s)
{
    if (h->recent == s) {
        h->recent = NULL;
    }
    if (s->next != NULL) {
        s->next->prev = s->prev;
    }
    *s->prev = s->next;
    h->n_streams--;
    h->partial_bytes -= s->partial_bytes;
    h->queued_bytes -= s->can_pause ? 0 : s->queued_bytes;
    conn_hold(s->conn, H2_STREAM_BYTES + s->partial_bytes + s->queued_bytes + s->kept_bytes, 0);
    s->conn = NULL;
}

/* --- what nghttp2 reports
 * --------------------------------------------------------------------------- */

static struct h2_stream *find(nghttp2_session *session, struct h2 *h, int32_t id)
{
    if (h->recent == NULL || h->recent->id != id) {
        h->recent = nghttp2_session_get_stream_user_data(session, id);
    }
    return h->recent;
}

static struct h2_stream *open_stream(struct conn *c, int32_t id)
{
    struct h2 *h = c->h2;
    const struct h2_handler *owner = h->grpc ? c->hub->cfg->h2 : &h2_exchange_handler;
    struct h2_stream *s = owner->open(h->grpc ? c->hub->app : c->hub);
    *s = (struct h2_stream){.conn = c, .owner = owner, .id = id};
    s->since_ms = s->output.moved_ms = loop_now_ms(c->hub->loop);
    s->next = h->streams;
    s->prev = &h->streams;
    if (s->next != NULL) {
        s->next->prev = &s->next;
    }
    h->streams = s;
    h->n_streams++;
    conn_hold(c, 0, H2_STREAM_BYTES);
    h->recent = s;
    (void)nghttp2_session_set_stream_user_data(h->session, s->id, s);
    return s;
}

/* Streams may refer to the same buffer, so they keep no more than all of the loop's answers do. */
static size_t unread_bytes(const struct conn *c)
{
    size_t pinned = c->hub->pinned_bytes;
    return c->h2->queued_bytes + (c->shared_bytes < pinned ? c->shared_bytes : pinned);
}

static bool must_yield(const struct conn *c)
{
    return c->h2->queued_bytes > H2_QUEUED_BYTES_FEW && c->h2->grpc && hub_is_over_budget(c->hub);
}

static int on_begin_headers(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct conn *c = arg;
    struct h2 *h = c->h2;
    h->head_bytes = 0;
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0;
    }
    h->head_id = frame->hd.stream_id;
    h->is_silent = false; /* this client does not wait for SETTINGS, so it has chosen this server */
    if (unread_bytes(c) > H2_QUEUED_BYTES_MAX || must_yield(c) || h->goaway == GOAWAY_FINAL) {
        (void)nghttp2_submit_rst_stream(session, NGHTTP2_FLAG_NONE, frame->hd.stream_id,
                                        NGHTTP2_REFUSED_STREAM);
        return 0;
    }
    (void)open_stream(c, frame->hd.stream_id);
    return 0;
}

static int on_header(nghttp2_session *session, const nghttp2_frame *frame, const uint8_t *name,
                     size_t name_len, const uint8_t *value, size_t value_len, uint8_t flags,
                     void *arg)
{
    (void)flags;
    struct conn *c = arg;
    struct h2 *h = c->h2;
    h->head_bytes += (uint32_t)(name_len + value_len + 32);
    if (h->head_bytes > 2 * h->head_bytes_max) {
        return NGHTTP2_ERR_CALLBACK_FAILURE;
    }
    if (frame->hd.type != NGHTTP2_HEADERS || frame->headers.cat != NGHTTP2_HCAT_REQUEST) {
        return 0; /* trailers of a request are ignored */
    }
    struct h2_stream *s = find(session, h, frame->hd.stream_id);
    if (s == NULL || s->reset) {
        return 0;
    }
    if (h->head_bytes > h->head_bytes_max) {
        h2_reset(s, NGHTTP2_FRAME_SIZE_ERROR);
        return 0;
    }
    s->owner->header(s, slice_of(name, name_len), slice_of(value, value_len));
    return 0;
}

static void ping_received(struct conn *c, const nghttp2_ping *ping)
{
    if ((ping->hd.flags & NGHTTP2_FLAG_ACK) != 0) {
        h2_ping_answered(c, ping->opaque_data);
    } else if (!h2_ping_received(c, ping->opaque_data)) {
        calm_down(c, "too_many_pings");
    }
}

static void request_received(struct conn *c, struct h2_stream *s, bool ended)
{
    c->h2->head_id = 0;
    if (s == NULL || s->reset) {
        return;
    }
    s->remote_closed = ended;
    s->owner->request(s);
}

/* gRPC's C core and gRPC for Java allow the server no streams. gRPC for Go, which etcdctl and the
 * kubelet's probes use, and Pintle's own client leave this setting out. Without TLS, nothing else tells
 * them apart. */
static bool forbids_streams(const nghttp2_settings *settings)
{
    for (size_t i = 0; i < settings->niv; i++) {
        if (settings->iv[i].settings_id == NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS) {
            return settings->iv[i].value == 0;
        }
    }
    return false;
}

static int on_frame_recv(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct conn *c = arg;
    struct h2 *h = c->h2;
    bool ended = (frame->hd.flags & NGHTTP2_FLAG_END_STREAM) != 0;
    switch (frame->hd.type) {
    case NGHTTP2_HEADERS:
        if (frame->headers.cat == NGHTTP2_HCAT_REQUEST) {
            request_received(c, find(session, h, frame->hd.stream_id), ended);
            break;
        }
        /* The trailers of a request end its body as an empty DATA frame does. */
        __attribute__((fallthrough));
    case NGHTTP2_DATA:
        if (ended) {
            struct h2_stream *s = find(session, h, frame->hd.stream_id);
            if (s != NULL && !s->remote_closed) {
                s->remote_closed = true;
                if (!s->reset) {
                    s->owner->half_closed(s);
                }
            }
        }
        break;
    case NGHTTP2_SETTINGS:
        if (!h->settings_seen && !c->secure && !forbids_streams(&frame->settings)) {
            h->is_silent = false; /* this client may have come to save a snapshot or to probe */
        }
        h->settings_seen = true;
        h2_trailer_see_settings(&h->trailer, &frame->settings);
        break;
    case NGHTTP2_PING:
        ping_received(c, &frame->ping);
        break;
    default: /* the rest is nghttp2's business */
        break;
    }
    return 0;
}

static int on_data_chunk(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *data,
                         size_t len, void *arg)
{
    (void)flags;
    struct conn *c = arg;
    struct h2_stream *s = find(session, c->h2, id);
    if (s != NULL && !s->reset) {
        s->owner->data(s, slice_of(data, len));
    }
    return 0;
}

static int on_frame_send(nghttp2_session *session, const nghttp2_frame *frame, void *arg)
{
    struct conn *c = arg;
    if (frame->hd.type != NGHTTP2_HEADERS && frame->hd.type != NGHTTP2_DATA) {
        return 0;
    }
    c->h2->reset_strikes = true;
    h2_ping_review(c, frame->hd.length);
    earn(&c->h2->chatter, 3, H2_CHATTER_BURST);
    struct h2_stream *s = find(session, c->h2, frame->hd.stream_id);
    if (s != NULL) {
        s->sent = true;
    }
    if ((frame->hd.flags & NGHTTP2_FLAG_END_STREAM) == 0) {
        return 0;
    }
    /* The answer is complete: a client that is still sending may stop. */
    if (s != NULL && !s->remote_closed && !s->reset) {
        h2_reset(s, NGHTTP2_NO_ERROR);
    }
    return 0;
}

static int on_stream_close(nghttp2_session *session, int32_t id, uint32_t error_code, void *arg)
{
    struct conn *c = arg;
    struct h2 *h = c->h2;
    if (h->head_id == id) {
        h->head_id = 0;
    }
    struct h2_stream *s = find(session, h, id);
    if (s == NULL) {
        h->recent = NULL;
        return 0;
    }
    if (s->sent) {
        stream_answered(h);
    } else if (!s->reset) {
        stream_unanswered(c, s); /* by the peer, or by nghttp2 for what the peer sent */
    }
    unlink_stream(h, s);
    s->owner->closed(s, error_code);
    return 0;
}

/* The payload goes straight to its place in the output. on_send_data follows at once. */
static ssize_t on_pull(nghttp2_session *session, int32_t id, uint8_t *buf, size_t room,
                       uint32_t *flags, nghttp2_data_source *source, void *arg)
{
    (void)session;
    (void)id;
    (void)buf;
    struct conn *c = arg;
    struct h2_stream *s = source->ptr;
    bool last = false;
    uint8_t *frame = bytes_reserve(c->h2->out, H2_FRAME_HEAD_BYTES + room);
    int64_t n = s->owner->pull(s, frame + H2_FRAME_HEAD_BYTES, room, &last);
    *flags |= NGHTTP2_DATA_FLAG_NO_COPY;
    if (n < 0) {
        s->reset = true; /* nghttp2 sends the RST_STREAM */
        return NGHTTP2_ERR_TEMPORAL_CALLBACK_FAILURE;
    }
    progress_add(&s->output, (size_t)n, c->hub->loop);
    progress_add(&c->h2->output, (size_t)n, c->hub->loop);
    if (last) {
        *flags |= NGHTTP2_DATA_FLAG_EOF | (s->has_trailers ? NGHTTP2_DATA_FLAG_NO_END_STREAM : 0u);
    } else if (n == 0) {
        s->deferred = true;
        return NGHTTP2_ERR_DEFERRED;
    }
    return (ssize_t)n;
}

static int on_send_data(nghttp2_session *session, nghttp2_frame *frame, const uint8_t *head,
                        size_t len, nghttp2_data_source *source, void *arg)
{
    (void)session;
    (void)source;
    ASSERT(frame->data.padlen == 0);
    struct h2 *h = ((struct conn *)arg)->h2;
    memcpy(h->out->data + h->out->len, head, H2_FRAME_HEAD_BYTES);
    h->out->len += H2_FRAME_HEAD_BYTES + len;
    h2_trailer_write(&h->trailer, h->out, len);
    return h->out->len < h->out_bytes_max ? 0 : NGHTTP2_ERR_PAUSE;
}

/* --- session
 * ---------------------------------------------------------------------------------------- */

void h2_options_create(struct hub *h)
{
    ASSERT(nghttp2_session_callbacks_new(&h->h2_callbacks) == 0);
    nghttp2_session_callbacks *cb = h->h2_callbacks;
    nghttp2_session_callbacks_set_on_begin_headers_callback(cb, on_begin_headers);
    nghttp2_session_callbacks_set_on_header_callback(cb, on_header);
    nghttp2_session_callbacks_set_on_frame_recv_callback(cb, on_frame_recv);
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(cb, on_data_chunk);
    nghttp2_session_callbacks_set_on_frame_send_callback(cb, on_frame_send);
    nghttp2_session_callbacks_set_send_data_callback(cb, on_send_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(cb, on_stream_close);
    ASSERT(nghttp2_option_new(&h->h2_option) == 0);
    nghttp2_option *o = h->h2_option;
    h2_library_lift_limits(o);
    nghttp2_option_set_no_closed_streams(o, 1);
    nghttp2_option_set_no_auto_ping_ack(o, 1);
    /* Go's clients put whole URLs into :authority, which strict checking refuses; what matters of a
     * request's head is checked where it is used. */
    nghttp2_option_set_no_http_messaging(o, 1);
    nghttp2_option_set_max_outbound_ack(o, H2_ACKS_MAX);
    nghttp2_option_set_max_settings(o, H2_SETTINGS_MAX);
    nghttp2_option_set_stream_reset_rate_limit(o, UINT32_MAX, UINT32_MAX); /* stream_unanswered */
    nghttp2_option_set_max_continuations(o, hub_head_bytes_max(h) /
                                                (H2_HEADER_LIST_BYTES_MAX / H2_CONTINUATIONS_MAX));
    nghttp2_option_set_max_send_header_block_length(o, H2_ANSWER_HEAD_BYTES_MAX);
}

void h2_options_destroy(struct hub *h)
{
    nghttp2_session_callbacks_del(h->h2_callbacks);
    nghttp2_option_del(h->h2_option);
}

bool h2_start(struct conn *c)
{
    struct h2 *h = xcalloc(1, sizeof(*h));
    c->h2 = h;
    h->head_bytes_max = hub_head_bytes_max(c->hub);
    h->grpc = c->hub->cfg->h2 != NULL && (!c->secure || c->hub->cfg->http.handle == NULL);
    nghttp2_mem memory = {&c->hub->slab, slab_malloc, slab_free, slab_calloc, slab_realloc};
    if (nghttp2_session_server_new3(&h->session, c->hub->h2_callbacks, c, c->hub->h2_option,
                                    &memory) != 0) {
        return false;
    }
    uint32_t streams = c->hub->cfg->streams_max;
    const nghttp2_settings_entry settings[] = {
        {NGHTTP2_SETTINGS_MAX_CONCURRENT_STREAMS,
         streams < H2_STREAMS_MAX ? streams : H2_STREAMS_MAX},
        {NGHTTP2_SETTINGS_INITIAL_WINDOW_SIZE, H2_STREAM_WINDOW_BYTES},
        {NGHTTP2_SETTINGS_MAX_HEADER_LIST_SIZE, h->head_bytes_max},
        {NGHTTP2_SETTINGS_NO_RFC7540_PRIORITIES, 1},
    };
    if (nghttp2_submit_settings(h->session, NGHTTP2_FLAG_NONE, settings, ARRAY_LEN(settings)) !=
            0 ||
        nghttp2_session_set_local_window_size(h->session, NGHTTP2_FLAG_NONE, 0,
                                              (int32_t)H2_CONN_WINDOW_BYTES) != 0) {
        return false;
    }
    h->since_ms = loop_now_ms(c->hub->loop);
    h->opened_ms = h->since_ms;
    h->last_read_ms = h->since_ms;
    h->given_up = (struct allowance){H2_GIVEN_UP_BURST, h->since_ms};
    h->resets = (struct allowance){H2_RESETS_BURST, h->since_ms};
    h->trust = h->resets;
    h->chatter = (struct allowance){H2_CHATTER_BURST, h->since_ms};
    h->frame_left = NGHTTP2_CLIENT_MAGIC_LEN;
    h->is_silent = !c->is_own_client && !hub_is_ready(c->hub);
    h2_rearm(c);
    if (c->hub->draining) {
        h2_drain(c);
    }
    return true;
}

void h2_stop(struct conn *c)
{
    struct h2 *h = c->h2;
    while (h->streams != NULL) {
        struct h2_stream *s = h->streams;
        unlink_stream(h, s);
        s->owner->closed(s, NGHTTP2_CANCEL);
    }
    nghttp2_session_del(h->session);
    free(h);
    c->h2 = NULL;
}

void h2_input(struct conn *c, struct slice in)
{
    struct h2 *h = c->h2;
    if (h->calmed) {
        return;
    }
    h->last_read_ms = loop_now_ms(c->hub->loop);
    if (h->ping_out) {
        h->ping_out = false; /* any byte proves that the peer lives, as in grpc-go */
        h2_rearm(c);
    }
    bool settled = h->settings_seen && h->head_id == 0;
    if (!receive_frames(c, in)) {
        return;
    }
    refill(&h->trust, H2_RESETS_BURST, H2_RESETS_PER_S, h->last_read_ms);
    c->wary = H2_RESETS_BURST - h->trust.left > H2_RESETS_FEW;
    conn_mark_dirty(c);
    if (settled && h->head_id != 0) {
        h->since_ms = h->last_read_ms;
        h2_rearm(c);
    }
    if (c->writing && h2_frames_waiting(c) > H2_FRAMES_WAITING_MAX) {
        conn_reading(c, false);
    }
}

size_t h2_frames_waiting(const struct conn *c)
{
    return nghttp2_session_get_outbound_queue_size(c->h2->session);
}

bool h2_gather(struct conn *c, struct bytes *out, size_t bytes_max)
{
    struct h2 *h = c->h2;
    if (h->is_silent) {
        return false;
    }
    h->out = out;
    h->out_bytes_max = bytes_max;
    while (out->len < bytes_max) {
        const uint8_t *p;
        ssize_t n = nghttp2_session_mem_send(h->session, &p);
        if (n < 0) {
            conn_kill(c);
            return false;
        }
        if (n == 0) {
            break;
        }
        bytes_add(out, p, (size_t)n);
    }
    const struct h2_handler *app = c->hub->cfg->h2;
    if (app != NULL && app->before_write != NULL) {
        app->before_write(c->hub->app);
    }
    conn_reading(c, true);
    if (h->calmed) {
        return false; /* the GOAWAY is ahead of all DATA, and who floods is owed no more */
    }
    if (nghttp2_session_want_write(h->session) != 0) {
        return out->len >= bytes_max;
    }
    if (nghttp2_session_want_read(h->session) == 0 ||
        (h->goaway == GOAWAY_FINAL && h->n_streams == 0)) {
        c->finish = true;
    }
    return false;
}

/* --- for the owners of streams
 * ---------------------------------------------------------------------- */

void h2_route_to_grpc(struct h2_stream *s, struct slice fields)
{
    struct conn *c = s->conn;
    c->h2->grpc = true;
    unlink_stream(c->h2, s);
    struct h2_stream *call = open_stream(c, s->id);
    for (struct http_field field; !call->reset && http_fields_next(&fields, &field);) {
        call->owner->header(call, slice_str(field.name), slice_str(field.value));
    }
    request_received(c, call, s->remote_closed);
    s->owner->closed(s, NGHTTP2_NO_ERROR);
}

void h2_respond(struct h2_stream *s, const nghttp2_nv *head, size_t n, bool body)
{
    if (s->conn == NULL || s->reset) {
        return;
    }
    ASSERT(!s->responded);
    s->responded = true;
    s->output.moved_ms = loop_now_ms(s->conn->hub->loop);
    const nghttp2_data_provider provider = {.source.ptr = s, .read_callback = on_pull};
    if (nghttp2_submit_response(s->conn->h2->session, s->id, head, n, body ? &provider : NULL) !=
        0) {
        conn_kill(s->conn); /* out of memory */
        return;
    }
    conn_mark_dirty(s->conn);
}

void h2_trailers(struct h2_stream *s, const nghttp2_nv *trailers, size_t n)
{
    if (s->conn == NULL || h2_trailer_take(&s->conn->h2->trailer, trailers, n)) {
        return;
    }
    s->has_trailers = true;
    if (nghttp2_submit_trailer(s->conn->h2->session, s->id, trailers, n) != 0) {
        conn_kill(s->conn);
    }
}

const char *h2_common_name(const struct h2_stream *s)
{
    return s->conn != NULL ? s->conn->common_name : "";
}

struct client_origin *h2_origin(const struct h2_stream *s)
{
    return s->conn->origin;
}

void h2_resume(struct h2_stream *s)
{
    if (s->conn == NULL || !s->deferred) {
        return;
    }
    s->deferred = false;
    s->output.moved_ms = loop_now_ms(s->conn->hub->loop);
    (void)nghttp2_session_resume_data(s->conn->h2->session, s->id);
    conn_mark_dirty(s->conn);
}

bool h2_must_yield(const struct h2_stream *s)
{
    return s->conn != NULL && must_yield(s->conn);
}

void h2_reset(struct h2_stream *s, uint32_t error_code)
{
    if (s->conn == NULL || s->reset) {
        return;
    }
    s->reset = true;
    (void)nghttp2_submit_rst_stream(s->conn->h2->session, NGHTTP2_FLAG_NONE, s->id, error_code);
    conn_mark_dirty(s->conn);
}

void h2_urgency(struct h2_stream *s, int urgency, bool shared)
{
    if (s->conn == NULL) {
        return;
    }
    s->conn->sends_bulk = s->conn->sends_bulk || urgency > NGHTTP2_EXTPRI_DEFAULT_URGENCY;
    const nghttp2_extpri pri = {.urgency = (uint32_t)urgency, .inc = shared ? 1 : 0};
    (void)nghttp2_session_change_extpri_stream_priority(s->conn->h2->session, s->id, &pri, 1);
}

bool h2_partial_set(struct h2_stream *s, size_t bytes)
{
    if (s->conn == NULL) {
        return true;
    }
    struct h2 *h = s->conn->h2;
    size_t others = h->partial_bytes - s->partial_bytes;
    if (bytes > 0 && others + bytes > H2_PARTIAL_BYTES_MAX) {
        return false;
    }
    h->partial_bytes = others + bytes;
    conn_hold(s->conn, s->partial_bytes, bytes);
    s->partial_bytes = bytes;
    return true;
}

void h2_queued_set(struct h2_stream *s, size_t bytes)
{
    if (s->conn == NULL) {
        return;
    }
    if (bytes > H2_QUEUED_BYTES_FEW) {
        s->conn->sends_bulk = true;
    }
    s->conn->h2->queued_bytes += s->can_pause ? 0 : bytes - s->queued_bytes;
    conn_hold(s->conn, s->queued_bytes, bytes);
    s->queued_bytes = bytes;
}

void h2_kept_set(struct h2_stream *s, size_t bytes)
{
    if (s->conn != NULL) {
        conn_hold(s->conn, s->kept_bytes, bytes);
        s->kept_bytes = bytes;
    }
}
