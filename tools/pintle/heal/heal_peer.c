/* heal_peer.c - the requests for digests and for records on the peer port, on both sides. See
 * heal.h and docs/internals/peer-protocol.md. */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "api/http/work.h"
#include "engine/digest.h"
#include "engine/resync.h"
#include "raft/peer/headers.h"
#include "tools/pintle/heal/heal_internal.h"

#define CONTENT_TYPE "application/octet-stream"
#define QUESTION_BYTES_MAX 4096u /* a longer request gets the status 400 */

void heal_answered(struct heal *h)
{
    pthread_mutex_lock(&h->lock);
    if (--h->n_unanswered == 0) {
        pthread_cond_broadcast(&h->changed);
    }
    pthread_mutex_unlock(&h->lock);
}

static void on_answer(struct peer_question *q)
{
    heal_answered(q->arg);
}

void heal_question(struct heal *h, size_t i, uint64_t member, const char *path, struct slice body,
                   uint32_t timeout_ms)
{
    struct peer_question *q = &h->questions[i];
    bytes_deinit(&q->body);
    bytes_deinit(&q->answer);
    h->question_type = question_type_of(member_engine(h->server->member), CONTENT_TYPE);
    *q = (struct peer_question){
        .member = member,
        .method = "POST",
        .content_type = h->question_type.text,
        .timeout_ms = timeout_ms,
        .loop = h->server->peer_loop,
        .answered = on_answer,
        .arg = h,
    };
    (void)snprintf(q->path, sizeof(q->path), "%s?to=%" PRIx64, path, member);
    bytes_add(&q->body, body.data, body.len);
}

bool heal_ask(struct heal *h, size_t n)
{
    h->n_unanswered = n; /* needs no lock, since no request is outstanding */
    for (size_t i = 0; i < n; i++) {
        peer_ask_member(h->server->peers, &h->questions[i]);
    }
    return heal_wait(h);
}

bool heal_wait(struct heal *h)
{
    pthread_mutex_lock(&h->lock);
    while (h->n_unanswered > 0 && !h->stopping) {
        pthread_cond_wait(&h->changed, &h->lock);
    }
    bool running = !h->stopping;
    pthread_mutex_unlock(&h->lock);
    return running;
}

static void refuse(struct http_exchange *x, int status, const char *reason)
{
    http_respond(x, status, "text/plain", NULL, slice_str(reason));
}

static void serve_digest(struct heal *h, struct http_exchange *x, struct slice question)
{
    struct digest digest;
    struct bytes body = {0};
    engine_digest(member_engine(h->server->member), &digest);
    digest_encode(&digest, &body);
    if (slice_eq(question, slice_str(HEAL_WITH_TABLES))) {
        engine_tables_digest(member_engine(h->server->member), &digest);
        digest_encode(&digest, &body);
    }
    http_respond(x, 200, CONTENT_TYPE, NULL, bytes_slice(&body));
    bytes_deinit(&body);
}

struct reply {
    uv_work_t work;
    struct heal *heal;
    struct http_exchange *exchange;
    struct bytes question, answer;
    enum err err;
};

static void build_reply(uv_work_t *work)
{
    struct reply *r = CONTAINER_OF(work, struct reply, work);
    struct err_ctx ec = {{0}};
    r->err = engine_resync_answer(member_engine(r->heal->server->member), bytes_slice(&r->question),
                                  &r->answer, &ec);
}

static void send_reply(uv_work_t *work, int status)
{
    (void)status; /* if the work was canceled, r->err is still ERR_STOPPED */
    struct reply *r = CONTAINER_OF(work, struct reply, work);
    r->heal->answering = false;
    if (r->err == OK) {
        http_respond(r->exchange, 200, CONTENT_TYPE, NULL, bytes_slice(&r->answer));
    } else {
        refuse(r->exchange, r->err == ERR_INVALID ? 400 : 500, err_text(r->err));
    }
    bytes_deinit(&r->question);
    bytes_deinit(&r->answer);
    free(r);
}

/* Answers a peer's request for records. A member hands its data out only if it has itself recently
 * seen a peer with another digest, and it works on only one such request at a time. */
static void serve_resync(struct heal *h, struct http_exchange *x, struct slice question)
{
    if (clock_now_ms(clock_real()) >= h->offer_until_ms || atomic_exchange(&h->answering, true)) {
        refuse(x, 409, "no resync is on offer");
        return;
    }
    struct reply *r = xalloc(sizeof(*r));
    *r = (struct reply){.heal = h, .exchange = x, .err = ERR_STOPPED};
    bytes_add(&r->question, question.data, question.len);
    loop_queue_work(http_exchange_loop(x), &r->work, build_reply, send_reply);
}

/* Whether the request names this cluster and this member. An address may have passed to another
 * member, whose digest would otherwise count twice in the asker's vote. */
static bool is_addressed_here(const struct origin *origin, const struct http_request *r)
{
    char cluster[PEER_ID_TEXT_BYTES];
    char query[sizeof("to=") + PEER_ID_TEXT_BYTES];
    peer_id_format(origin->cluster_id, cluster);
    (void)snprintf(query, sizeof(query), "to=%" PRIx64, origin->member_id);
    return strcmp(http_request_header(r, PEER_HEADER_CLUSTER_ID), cluster) == 0 &&
           strcmp(r->query, query) == 0;
}

/* Answers remote_find_process (remote.h). `asker` is the id of the process that asks. The status
 * 409 tells it that it has reached itself, and 200 that another process runs as this member. */
static void serve_process(const struct origin *origin, struct http_exchange *x, const char *asker)
{
    uint64_t id = 0;
    bool same = peer_id_parse(slice_str(asker), &id) == OK && id == origin->process_id;
    http_respond(x, same ? 409 : 200, CONTENT_TYPE, NULL, slice_str(""));
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct heal *h = arg;
    bool digest = strcmp(r->path, HEAL_DIGEST_PATH) == 0;
    const char *asker = digest ? http_request_header(r, REMOTE_HEADER_PROCESS) : "";
    if (asker[0] != '\0' && is_addressed_here(&h->server->origin, r)) {
        serve_process(&h->server->origin, x, asker);
    } else if (h->digest_interval_ms == 0 || (!digest && strcmp(r->path, HEAL_RESYNC_PATH) != 0)) {
        struct http_handler other = etcd_server_peer_http(h->server->etcd);
        other.handle(other.arg, x, r);
    } else if (strcmp(r->method, "POST") != 0 || r->too_large || r->body.len > QUESTION_BYTES_MAX) {
        refuse(x, 400, "malformed question");
    } else if (!is_addressed_here(&h->server->origin, r)) {
        refuse(x, 412, "cluster ID or member ID mismatch");
    } else if (question_is_foreign(member_engine(h->server->member), r)) {
        refuse(x, 412, QUESTION_HISTORY_REFUSAL);
    } else if (digest) {
        serve_digest(h, x, r->body);
    } else {
        serve_resync(h, x, r->body);
    }
}

struct http_handler heal_peer_http(struct heal *h)
{
    return (struct http_handler){.handle = handle, .arg = h};
}
