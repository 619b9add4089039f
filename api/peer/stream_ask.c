/* stream_ask.c - short questions and their answers on the message streams (raft/peer/exchange.h).
 *
 * A stream can be lost, or stuck behind a large message. So a question that has no answer after
 * half an election timeout, or whose stream ends, is asked again as a request of its own. Only a
 * question that may be asked twice can therefore go this way.
 */
#include <sys/param.h>

#include "api/peer/internal.h"
#include "base/assert.h"

#define ROOM_POLL_MS 2u

static struct slice key_of(const uint64_t *id)
{
    return slice_of(id, sizeof(*id));
}

static void leave_stream(struct peer *p, struct peer_question *q)
{
    TAILQ_REMOVE(&p->asked, q, link);
    (void)dict_remove(&p->asked_by_id, key_of(&q->id));
}

static void ask_again(struct peer *p, struct peer_question *q)
{
    leave_stream(p, q);
    ask_by_request(p->t, q);
}

static void on_late(struct loop *l, struct loop_timer *timer)
{
    struct peer *p = CONTAINER_OF(timer, struct peer, asked_timer);
    struct peer_question *q;
    /* A question that finds no room among the requests keeps its place, where a late answer still
     * reaches it. */
    while ((q = TAILQ_FIRST(&p->asked)) != NULL && q->late_ms <= loop_now_ms(l) &&
           (p->t->n_asks < BRIEF_ASKS_MAX || q->deadline_ms <= transport_now_ms(p->t))) {
        ask_again(p, q);
    }
    if (q != NULL) {
        loop_timer_set(l, timer, MAX(q->late_ms, loop_now_ms(l) + ROOM_POLL_MS));
    }
}

static bool send_exchange(struct peer *p, uint32_t kind, const struct peer_exchange *x)
{
    struct bytes *body = &p->t->scratch;
    bytes_reset(body);
    peer_exchange_encode(x, body);
    return stream_out_extra(p, kind, bytes_slice(body));
}

bool stream_ask(struct peer_transport *t, struct peer_question *q)
{
    struct peer *p = peer_find(t, q->member);
    if (p == NULL || p->extras < PEER_EXTRAS_QUESTIONS || p->asked_by_id.n == STREAM_ASKS_MAX) {
        return false;
    }
    struct link_info info;
    link_info(p->link, &info);
    struct peer_exchange x = {.id = ++t->last_question_id, .body = bytes_slice(&q->body)};
    memcpy(x.target, q->path, sizeof(x.target));
    if (!info.reading[PEER_STREAM_MESSAGE] || !send_exchange(p, PEER_EXTRA_QUESTION, &x)) {
        return false;
    }
    q->id = x.id;
    q->late_ms = loop_now_ms(t->cfg.loop) + MIN(t->cfg.election_ms, q->timeout_ms) / 2;
    TAILQ_INSERT_TAIL(&p->asked, q, link);
    (void)dict_put(&p->asked_by_id, key_of(&q->id), q);
    if (p->asked_by_id.n == 1) {
        p->asked_timer.fire = on_late;
        loop_timer_set(t->cfg.loop, &p->asked_timer, q->late_ms);
    }
    return true;
}

void stream_ask_again(struct peer *p)
{
    while (!TAILQ_EMPTY(&p->asked)) {
        ask_again(p, TAILQ_FIRST(&p->asked));
    }
    dict_deinit(&p->asked_by_id);
    loop_timer_clear(p->t->cfg.loop, &p->asked_timer);
}

static void take_answer(struct peer *p, const struct peer_exchange *x)
{
    struct peer_question *q = dict_get(&p->asked_by_id, key_of(&x->id));
    if (q != NULL) {
        leave_stream(p, q);
        q->status = x->status;
        bytes_add(&q->answer, x->body.data, x->body.len);
        ask_answer(q, OK);
    }
}

enum err stream_ask_receive(struct peer *p, uint32_t kind, struct slice frame)
{
    if (kind != PEER_EXTRA_QUESTION && kind != PEER_EXTRA_ANSWER) {
        return OK;
    }
    struct peer_exchange x;
    enum err e = peer_exchange_decode(frame, &x);
    const struct peer_transport_config *cfg = &p->t->cfg;
    if (e == OK && kind == PEER_EXTRA_ANSWER) {
        take_answer(p, &x);
    } else if (e == OK && cfg->on_question != NULL) {
        cfg->on_question(cfg->other.arg, p->id, &x);
    }
    return e;
}

void peer_answer_member(struct peer_transport *t, uint64_t member, const struct peer_exchange *x)
{
    struct peer *p = peer_find(t, member);
    if (p != NULL) {
        (void)send_exchange(p, PEER_EXTRA_ANSWER, x); /* without an answer, it asks again */
    }
}
