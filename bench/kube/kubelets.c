/* kubelets.c - one watch fills a queue of chores, and a few requests at a time work it off.
 *
 * After any failure the watch starts again, and its initial events bring back what is undone.
 */
#include "bench/kube/kubelets.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/queue.h>

#include "api/fetch/fetch.h"
#include "api/kube/object/scan.h"
#include "base/mem.h"

#define REQUESTS_MAX 16u
#define REWATCH_MS 500u
#define SCRATCH_BYTES 4096u

static const char running[] = "{\"status\":{\"phase\":\"Running\",\"conditions\":[{\"type\":"
                              "\"Ready\",\"status\":\"True\"}]}}";

struct chore {
    STAILQ_ENTRY(chore) link;
    bool removes;
    char *url; /* owned */
};

struct kubelets {
    struct loop_timer rewatch; /* first, so that the timer leads here */
    struct loop *loop;
    struct fetch_client *fetch;
    struct fetch_call *watch;
    struct arena *scratch;
    const char *url, *headers;
    struct bytes line; /* the event that is arriving */
    STAILQ_HEAD(, chore) chores;
    unsigned n_requests;
};

static void start_chores(struct kubelets *k);

static void recover(struct kubelets *k, const struct fetch_result *result)
{
    (void)fprintf(stderr, "kubelets: status %d %s; watching again\n", result->status,
                  result->err != OK ? result->error : "");
    loop_timer_set(k->loop, &k->rewatch, loop_now_ms(k->loop) + REWATCH_MS);
}

static void on_answer(void *arg, const struct fetch_result *result)
{
    struct kubelets *k = arg;
    if (result->err != OK || (result->status >= 300 && result->status != 404)) {
        recover(k, result);
    }
    k->n_requests--;
    start_chores(k);
}

static void start_chores(struct kubelets *k)
{
    static const struct fetch_callbacks callbacks = {.done = on_answer};
    for (; k->n_requests < REQUESTS_MAX && !STAILQ_EMPTY(&k->chores); k->n_requests++) {
        struct chore *chore = STAILQ_FIRST(&k->chores);
        STAILQ_REMOVE_HEAD(&k->chores, link);
        struct fetch_request request = {.method = chore->removes ? "DELETE" : "PATCH",
                                        .url = chore->url,
                                        .headers = k->headers,
                                        .body = slice_str(chore->removes ? "" : running)};
        fetch_start(k->fetch, &request, &callbacks, k);
        free(chore->url);
        free(chore);
    }
}

static const char *text_at(const struct kubelets *k, const char *path)
{
    return str_of_slice(k->scratch,
                        kube_scan_text(k->scratch, kube_scan_path(bytes_slice(&k->line), path)));
}

static void take_event(struct kubelets *k)
{
    arena_reset(k->scratch);
    const char *type = text_at(k, "type");
    bool removes =
        !str_eq(type, "DELETED") &&
        !str_in(text_at(k, "object.metadata.deletionGracePeriodSeconds"), STRINGS("", "0"));
    if (removes ||
        (str_eq(type, "ADDED") && str_eq(text_at(k, "object.status.phase"), "Pending"))) {
        struct chore *chore = xalloc(sizeof(*chore));
        chore->removes = removes;
        chore->url = xasprintf(
            "%s/api/v1/namespaces/%s/pods/%s%s", k->url, text_at(k, "object.metadata.namespace"),
            text_at(k, "object.metadata.name"), removes ? "?gracePeriodSeconds=0" : "/status");
        STAILQ_INSERT_TAIL(&k->chores, chore, link);
    }
}

static void on_events(void *arg, struct slice piece)
{
    struct kubelets *k = arg;
    while (piece.len > 0) {
        const uint8_t *end = memchr(piece.data, '\n', piece.len);
        size_t len = end != NULL ? (size_t)(end - piece.data) + 1 : piece.len;
        bytes_add(&k->line, piece.data, len);
        piece = slice_of(piece.data + len, piece.len - len);
        if (end != NULL) {
            take_event(k);
            bytes_reset(&k->line);
        }
    }
    start_chores(k);
}

static void on_watch_end(void *arg, const struct fetch_result *result)
{
    struct kubelets *k = arg;
    k->watch = NULL;
    recover(k, result);
}

static void start_watch(struct loop *loop, struct loop_timer *timer)
{
    static const struct fetch_callbacks callbacks = {.data = on_events, .done = on_watch_end};
    (void)loop;
    struct kubelets *k = (struct kubelets *)timer;
    struct fetch_request request = {
        .url =
            str_printf(k->scratch, "%s/api/v1/pods?watch=1&fieldSelector=spec.nodeName!=", k->url),
        .headers = k->headers};
    fetch_cancel(&k->watch);
    bytes_reset(&k->line);
    k->watch = fetch_start(k->fetch, &request, &callbacks, k);
}

enum err kubelets_run(const char *url, const char *token, struct err_ctx *ec)
{
    char *headers = xasprintf("Authorization: Bearer %s\r\nUser-Agent: kubelet\r\n"
                              "Content-Type: application/strategic-merge-patch+json\r\n",
                              token);
    struct kubelets k = {.rewatch.fire = start_watch,
                         .loop = loop_create(0),
                         .scratch = xarena_create(SCRATCH_BYTES),
                         .url = url,
                         .headers = headers};
    STAILQ_INIT(&k.chores);
    enum err e =
        fetch_client_create(k.loop, &(struct fetch_config){.insecure = true}, &k.fetch, ec);
    if (e == OK) {
        start_watch(k.loop, &k.rewatch);
        loop_run(k.loop);
    }
    arena_destroy(&k.scratch);
    loop_destroy(&k.loop);
    free(headers);
    return e;
}
