/* load.c - a run has two phases: connections and watches are opened, then the clock starts.
 *
 * An updating client first creates its own object. After that it sends each answer back with a
 * new tick, as a controller does with the resourceVersion that it last saw.
 *
 * kube-apiserver ends the watch of a client that falls behind. Like an informer, the watcher then
 * resumes after its last whole event, and the clock runs until each watcher has had all events.
 */
#include "bench/kube/load.h"

#include "api/fetch/fetch.h"
#include "api/kube/object/scan.h"
#include "base/clock.h"

#define MARK_BYTES (sizeof(LOAD_NUMBER_MARK) - 1)
#define ANSWER_TIMEOUT_MS 120000u
#define WATCHES_OPENING_MAX 16 /* more would meet the server's overload protection */
#define EMPTY_WATCHES_MAX 10   /* in a row; then the watcher makes no progress */
#define WATCH_QUERY "?watch=1&sendInitialEvents=false&resourceVersionMatch=NotOlderThan"

/* A client or a watcher. */
struct actor {
    struct run *run;
    struct fetch_call *call;
    const char *url;
    struct bytes body; /* of a watch: the last whole event, and what has come of the next */
    int status;
    /* Of a watcher: */
    const char *resume_query; /* NULL until a watch has ended after a whole event */
    int64_t n_events, n_empty_watches;
};

struct run {
    const struct load_plan *plan;
    struct loop *loop;
    struct fetch_client *fetch;
    struct arena *arena;
    const char *headers;
    struct actor *actors; /* the clients, then the watchers */
    int64_t n_actors, n_opened, n_ready;
    int64_t next_number, n_started, n_answered, n_events;
    uint64_t start_ns;
    struct load_result result;
    enum err err;
    struct err_ctx *ec;
};

static void open_next(struct run *run);
static void send_next(struct actor *client);

static uint64_t elapsed_ns(const struct run *run)
{
    return clock_now_ns(clock_real()) - run->start_ns;
}

static void finish(struct run *run)
{
    run->result.seconds = (double)elapsed_ns(run) / 1e9;
    run->result.n_done = run->plan->scene == LOAD_WATCH ? run->n_events : run->n_answered;
    for (int64_t i = 0; i < run->n_actors; i++) {
        fetch_cancel(&run->actors[i].call);
        bytes_deinit(&run->actors[i].body);
    }
    fetch_client_destroy(&run->fetch);
    loop_stop(run->loop);
}

static void finish_if_complete(struct run *run)
{
    if (run->n_started == 0 || run->n_answered < run->n_started ||
        run->n_events < run->n_answered * run->plan->n_watchers) {
        return;
    }
    /* In the sum, one watcher's further events can make up for another's missing ones. */
    for (int64_t i = run->plan->n_clients; i < run->n_actors; i++) {
        if (run->actors[i].n_events < run->n_answered) {
            return;
        }
    }
    finish(run);
}

static void on_unexpected_end(void *arg, const struct fetch_result *result)
{
    struct actor *actor = arg;
    struct run *run = actor->run;
    actor->call = NULL;
    run->err = err_set(run->ec, ERR_IO, "%s ended with status %d: %s", actor->url, result->status,
                       result->err != OK ? result->error
                                         : str_of_slice(run->arena, bytes_slice(&actor->body)));
    finish(run);
}

static void count_ready(struct run *run)
{
    open_next(run);
    if (++run->n_ready < run->n_actors) {
        return;
    }
    run->start_ns = clock_now_ns(clock_real());
    run->result.bytes = 0;
    for (int64_t i = 0; i < run->plan->n_clients; i++) {
        send_next(&run->actors[i]);
    }
}

/* --- clients --- */

static void on_head(void *arg, int status, struct slice fields)
{
    (void)fields;
    struct actor *client = arg;
    client->status = status;
    bytes_reset(&client->body);
}

static void on_data(void *arg, struct slice piece)
{
    struct actor *client = arg;
    client->run->result.bytes += piece.len;
    if (client->run->plan->scene == LOAD_UPDATE || client->status >= 300) {
        bytes_add(&client->body, piece.data, piece.len);
    }
}

static void on_answer(void *arg, const struct fetch_result *result)
{
    struct actor *client = arg;
    struct run *run = client->run;
    client->call = NULL;
    if (result->err != OK || result->status >= 300) {
        on_unexpected_end(client, result);
    } else if (run->n_ready == run->n_actors) {
        run->n_answered++;
        send_next(client);
        finish_if_complete(run);
    } else {
        if (run->plan->scene == LOAD_UPDATE) {
            struct slice name = kube_scan_path(bytes_slice(&client->body), "metadata.name");
            client->url = str_printf(run->arena, "%s/%s", client->url,
                                     str_of_slice(run->arena, kube_scan_text(run->arena, name)));
        }
        count_ready(run);
    }
}

static void send_request(struct actor *client, const char *method, const char *url)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_head, .data = on_data, .done = on_answer};
    struct fetch_request request = {.method = method,
                                    .url = url,
                                    .headers = client->run->headers,
                                    .body = bytes_slice(&client->body),
                                    .timeout_ms = ANSWER_TIMEOUT_MS};
    client->call = fetch_start(client->run->fetch, &request, &callbacks, client);
}

/* Write `number` at `offset` bytes behind the start of each `text`. */
static void stamp(struct bytes *body, const char *text, size_t offset, int64_t number)
{
    uint8_t *end = body->data + body->len;
    uint8_t *at = body->data;
    while ((at = memmem(at, (size_t)(end - at), text, strlen(text))) != NULL &&
           offset + MARK_BYTES <= (size_t)(end - at)) {
        at += offset + MARK_BYTES;
        int64_t rest = number;
        for (uint8_t *digit = at; digit > at - MARK_BYTES; rest /= 10) {
            *--digit = (uint8_t)('0' + rest % 10);
        }
    }
}

static void send_create(struct actor *client)
{
    bytes_add_str(&client->body, client->run->plan->body);
    stamp(&client->body, LOAD_NUMBER_MARK, 0, client->run->next_number++);
    send_request(client, "POST", client->url);
}

static void send_next(struct actor *client)
{
    struct run *run = client->run;
    if (run->n_started >= run->plan->n_requests ||
        (int64_t)(elapsed_ns(run) / 1000000) > run->plan->duration_ms) {
        return;
    }
    run->n_started++;
    if (run->plan->scene == LOAD_GET) {
        send_request(client, "GET", client->url);
    } else if (run->plan->scene == LOAD_UPDATE) {
        stamp(&client->body, LOAD_TICK_MEMBER, strlen(LOAD_TICK_MEMBER), run->next_number++);
        send_request(client, "PUT", client->url);
    } else {
        send_create(client);
    }
}

/* --- watchers --- */

static void on_watch_head(void *arg, int status, struct slice fields)
{
    struct actor *watcher = arg;
    on_head(watcher, status, fields);
    if (status == 200 && watcher->run->n_ready < watcher->run->n_actors) {
        count_ready(watcher->run);
    }
}

static void keep_last_event(struct bytes *kept, struct slice piece)
{
    bytes_add(kept, piece.data, piece.len);
    const uint8_t *end = memrchr(kept->data, '\n', kept->len);
    const uint8_t *before = end ? memrchr(kept->data, '\n', (size_t)(end - kept->data)) : NULL;
    if (before != NULL) {
        kept->len -= (size_t)(before + 1 - kept->data);
        memmove(kept->data, before + 1, kept->len);
    }
}

/* An error is a watch's last line, and must not be counted as a change. */
static bool ends_with_error(struct slice kept)
{
    return slice_eq(kube_scan_path(kept, "type"), slice_str("\"ERROR\"")) &&
           memchr(kept.data, '\n', kept.len) != NULL;
}

static void on_events(void *arg, struct slice piece)
{
    struct actor *watcher = arg;
    on_data(watcher, piece);
    if (watcher->status != 200 || piece.len == 0) {
        return;
    }
    keep_last_event(&watcher->body, piece);
    if (ends_with_error(bytes_slice(&watcher->body))) {
        fetch_cancel(&watcher->call);
        on_unexpected_end(watcher, &(struct fetch_result){.status = watcher->status});
        return;
    }
    const uint8_t *end = piece.data + piece.len;
    for (const uint8_t *at = piece.data; (at = memchr(at, '\n', (size_t)(end - at))) != NULL;
         at++) {
        watcher->n_events++;
        watcher->run->n_events++;
    }
    finish_if_complete(watcher->run);
}

/* NULL if the event has no version. */
static const char *query_after(struct arena *a, struct slice event)
{
    struct slice version = kube_scan_path(event, "object.metadata.resourceVersion");
    return version.len > 0 ? str_printf(a, "?watch=1&resourceVersion=%s",
                                        str_of_slice(a, kube_scan_text(a, version)))
                           : NULL;
}

static void open_watch(struct actor *watcher, const char *query);

static void on_watch_end(void *arg, const struct fetch_result *result)
{
    struct actor *watcher = arg;
    struct run *run = watcher->run;
    struct slice kept = bytes_slice(&watcher->body);
    if (kept.len > 0 && memchr(kept.data, '\n', kept.len) != NULL) {
        watcher->resume_query = query_after(run->arena, kept);
        watcher->n_empty_watches = 0;
    } else {
        watcher->n_empty_watches++;
    }
    if (result->err != OK || result->status != 200 || watcher->resume_query == NULL ||
        watcher->n_empty_watches > EMPTY_WATCHES_MAX) {
        on_unexpected_end(watcher, result);
        return;
    }
    run->result.n_resumed++;
    open_watch(watcher, watcher->resume_query);
}

static void open_watch(struct actor *watcher, const char *query)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_watch_head, .data = on_events, .done = on_watch_end};
    struct run *run = watcher->run;
    watcher->url = str_printf(run->arena, "%s%s", run->plan->url, query);
    bytes_reset(&watcher->body);
    struct fetch_request request = {.url = watcher->url, .headers = run->headers};
    watcher->call = fetch_start(run->fetch, &request, &callbacks, watcher);
}

/* --- the first phase --- */

static const char *discovery_url(struct arena *a, const char *url)
{
    const char *host = strstr(url, "//");
    host = host != NULL ? host + 2 : url;
    return str_printf(a, "%.*s/api", (int)(host + strcspn(host, "/") - url), url);
}

/* Watchers come first, or they would take the connections that clients have opened. */
static void open_next(struct run *run)
{
    const struct load_plan *plan = run->plan;
    if (run->n_opened < plan->n_watchers) {
        open_watch(&run->actors[plan->n_clients + run->n_opened++], WATCH_QUERY);
        return;
    }
    for (struct actor *client = run->actors; run->n_opened < run->n_actors; client++) {
        run->n_opened++;
        if (plan->scene == LOAD_UPDATE) {
            send_create(client);
        } else {
            send_request(client, "GET", discovery_url(run->arena, plan->url));
        }
    }
}

enum err load_run(const struct load_plan *plan, struct load_result *out, struct err_ctx *ec)
{
    struct run run = {.plan = plan,
                      .loop = loop_create(0),
                      .arena = xarena_create(0),
                      .n_actors = plan->n_clients + plan->n_watchers,
                      .next_number = plan->first,
                      .ec = ec};
    run.headers =
        str_printf(run.arena,
                   "Authorization: Bearer %s\r\nAccept: %s\r\nContent-Type: application/json\r\n"
                   "User-Agent: pintle-bench-kube\r\n",
                   plan->token, plan->accept);
    run.actors = xarena_calloc(run.arena, (size_t)run.n_actors, sizeof(*run.actors));
    for (int64_t i = 0; i < run.n_actors; i++) {
        run.actors[i] = (struct actor){.run = &run, .url = plan->url};
    }
    run.err =
        fetch_client_create(run.loop, &(struct fetch_config){.insecure = true}, &run.fetch, ec);
    if (run.err == OK) {
        for (int i = 0; i < WATCHES_OPENING_MAX; i++) {
            open_next(&run);
        }
        loop_run(run.loop);
        *out = run.result;
    }
    loop_destroy(&run.loop);
    arena_destroy(&run.arena);
    return run.err;
}
