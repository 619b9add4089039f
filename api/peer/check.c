/* check.c - whether large packets pass between this member and another.
 *
 * A wrong MTU lets heartbeats through but stops entries. The check sends a large request that has a
 * large answer, and if that times out a small one, to tell this case from a silent peer. It uses a
 * connection that carries no raft messages, because a lost TCP segment blocks everything behind it.
 * Any HTTP status counts as an answer, since etcd replies with 404.
 */
#include <stdlib.h>

#include "api/peer/internal.h"
#include "base/assert.h"
#include "base/mem.h"

struct check {
    struct peer_question question;
    uint8_t padding[PEER_CHECK_BYTES];
};

static void on_answered(struct peer_question *q)
{
    struct peer_transport *t = q->arg;
    bytes_deinit(&q->answer);
    bool large = q->body.len > 0;
    if (large && q->err == ERR_TIMEOUT && !t->stopping) {
        q->body.len = 0;
        ask_post(t, q);
        return;
    }
    enum link_news whole =
        q->status == PEER_CHECK_STRANDED ? LINK_NEWS_CHECK_STRANDED : LINK_NEWS_CHECK_WHOLE;
    enum link_news answered = large ? whole : LINK_NEWS_CHECK_NARROW;
    if (q->err != ERR_STOPPED && !t->stopping) {
        member_link_news(t->member, q->member, q->err == OK ? answered : LINK_NEWS_CHECK_SILENT);
    }
    free(CONTAINER_OF(q, struct check, question));
}

void check_link(void *transport, uint64_t id)
{
    struct peer_transport *t = transport;
    if (atomic_load_explicit(&t->closed, memory_order_acquire)) {
        return;
    }
    struct check *c = xcalloc(1, sizeof(*c));
    c->question = (struct peer_question){
        .member = id,
        .method = "POST",
        .path = PEER_CHECK_PATH,
        .body = {.data = c->padding, .len = sizeof(c->padding), .cap = sizeof(c->padding)},
        .timeout_ms = t->cfg.election_ms,
        .loop = t->cfg.loop,
        .answered = on_answered,
        .arg = t,
    };
    ask_post(t, &c->question);
}
