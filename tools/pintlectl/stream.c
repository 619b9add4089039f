/* stream.c - see stream.h. */
#include "tools/pintlectl/stream.h"

#include <stdio.h>

bool stream_open(struct stream *s, const ProtobufCMessage *first, deadline_ns deadline,
                 struct failure *f)
{
    const struct client_pair leader = {"hasleader", slice_str("true")};
    stream_close(s);
    if (s->must_log_in && !conn_log_in(s->conn, deadline, f)) {
        return false;
    }
    s->must_log_in = false;
    for (;;) {
        struct client *client = NULL;
        if (!conn_fresh_client(s->conn, deadline, &client, f)) {
            return false;
        }
        s->generation = conn_generation(s->conn);
        s->opened_ns = now_ns();
        enum err e =
            client_stream_open_with(client, s->path, &leader, s->wants_leader ? 1 : 0, &s->open);
        if (e == OK && conn_send(s->open, first)) {
            return true;
        }
        stream_close(s);
        conn_drop(s->conn);
    }
}

bool stream_is_open(struct stream *s)
{
    if (s->open != NULL && s->generation != conn_generation(s->conn)) {
        s->open = NULL; /* it was freed with its connection */
    }
    return s->open != NULL;
}

void stream_send(struct stream *s, const ProtobufCMessage *message)
{
    if (stream_is_open(s) && !conn_send(s->open, message) &&
        client_stream_status(s->open) == NULL) {
        stream_close(s);
    }
}

bool stream_has_news(struct stream *s)
{
    return stream_is_open(s) &&
           (client_stream_ready(s->open) || client_stream_status(s->open) != NULL);
}

/* Whether the stream should be opened again after the failure. If a new token is needed, it makes
 * the next stream_open log in. */
static bool will_resume(struct stream *s, const struct failure *f)
{
    enum retry_step step = conn_retry(s->conn, &s->retry, f, 0);
    s->must_log_in = step == RETRY_LOG_IN;
    return step != RETRY_GIVE_UP;
}

static enum stream_news receive(struct stream *s, uint32_t timeout_ms, struct bytes *message,
                                struct failure *f)
{
    enum err e = stream_is_open(s) ? client_stream_recv(s->open, timeout_ms, message) : ERR_CLOSED;
    if (e == OK || e == ERR_DEADLINE) {
        return e == OK ? STREAM_MESSAGE : STREAM_NOTHING;
    }
    *f = (struct failure){CLIENT_CODE_UNAVAILABLE, FAILURE_UNAVAILABLE, .text = "connection lost"};
    if (s->open == NULL && s->request == NULL) {
        /* The stream ended because this program dropped its connection. That is no failure of the
         * member that is in use now, so it is not counted against that member. */
        return STREAM_BROKEN;
    }
    if (s->open != NULL && client_stream_status(s->open) != NULL) {
        failure_from(f, client_stream_status(s->open));
    }
    stream_close(s);
    return will_resume(s, f) ? STREAM_BROKEN : STREAM_ENDED;
}

enum stream_news stream_receive(struct stream *s, uint32_t timeout_ms, struct bytes *message,
                                struct failure *f)
{
    enum stream_news news = receive(s, timeout_ms, message, f);
    if (news == STREAM_MESSAGE) {
        s->retry = (struct retry){.call = s->retry.call};
    }
    return news;
}

enum stream_news stream_receive_watch(struct stream *s, uint32_t timeout_ms,
                                      Etcdserverpb__WatchResponse **response, struct failure *f)
{
    struct bytes message = {0};
    enum stream_news news = receive(s, timeout_ms, &message, f);
    Etcdserverpb__WatchResponse *r =
        news == STREAM_MESSAGE
            ? etcdserverpb__watch_response__unpack(NULL, message.len, message.data)
            : NULL;
    bytes_deinit(&message);
    if (news == STREAM_ENDED && (f->code == CLIENT_CODE_OK || f->code == CLIENT_CODE_INTERNAL)) {
        return STREAM_BROKEN; /* etcd's client resumes after these too */
    }
    if (news != STREAM_MESSAGE) {
        return news;
    }
    if (r == NULL) {
        *f = (struct failure){.code = CLIENT_CODE_INTERNAL, .text = "malformed event"};
        stream_close(s);
        return STREAM_ENDED;
    }
    /* A watch whose token is refused is canceled with that reason, and resumes after a login. */
    *f = (struct failure){.code = CLIENT_CODE_UNAUTHENTICATED};
    (void)snprintf(f->text, sizeof(f->text), "%s", r->cancel_reason);
    if (r->canceled && will_resume(s, f)) {
        etcdserverpb__watch_response__free_unpacked(r, NULL);
        stream_close(s);
        return STREAM_BROKEN;
    }
    s->retry = (struct retry){.call = s->retry.call};
    *response = r;
    return STREAM_MESSAGE;
}

void stream_close(struct stream *s)
{
    if (stream_is_open(s)) {
        client_stream_close(&s->open);
    }
}

bool stream_call(struct stream *s, const ProtobufCMessage *request, deadline_ns deadline,
                 struct failure *f)
{
    s->request = request;
    if (!stream_open(s, request, deadline, f)) {
        return false;
    }
    enum err e = client_stream_half_close(s->open);
    (void)e; /* a failure shows in the stream's status */
    return true;
}

bool stream_next(struct stream *s, deadline_ns deadline, struct bytes *message, struct failure *f)
{
    for (uint32_t left; (left = left_ms(deadline, UINT32_MAX)) > 0;) {
        enum stream_news news = stream_receive(s, left, message, f);
        if (news == STREAM_MESSAGE) {
            s->request = NULL;
            return true;
        }
        bool repeatable = news == STREAM_BROKEN && s->request != NULL;
        if (news != STREAM_NOTHING && !(repeatable && stream_call(s, s->request, deadline, f))) {
            return false;
        }
    }
    stream_close(s);
    failure_deadline(f);
    conn_explain_timeout(s->conn, f);
    return false;
}
