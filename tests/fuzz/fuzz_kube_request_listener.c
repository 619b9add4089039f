/* fuzz_kube_request_listener.c - a connection to a Kubernetes listener: HTTP/1.x, HTTP/2, queries
 * and WebSocket frames. The first byte sets the size of the pieces. Answers come a turn late. */
#include "api/kube/request/socket.h"
#include "base/url_escape.h"
#include "tests/api/http/mem_conn.h"

struct world {
    struct arena *arena;
    struct http_exchange *waiting;
    bool upgrade;
    struct kube_socket *socket;
};

static void on_data(void *arg, struct slice piece, bool first)
{
    kube_socket_send(((struct world *)arg)->socket, piece, first);
}

static void on_ended(void *arg)
{
    kube_socket_close(&((struct world *)arg)->socket);
}

static void answer(struct world *w)
{
    static const struct kube_socket_callbacks callbacks = {on_data, on_ended};
    if (w->waiting == NULL) {
        return;
    }
    struct kube_request r = {.arena = w->arena,
                             .exchange = w->waiting,
                             .method = "GET",
                             .headers = val_new_map(w->arena),
                             .upgrade = w->upgrade};
    w->waiting = NULL;
    val_set_str(r.arena, r.headers, "upgrade", "websocket");
    val_set_str(r.arena, r.headers, "sec-websocket-key", "key");
    val_set_str(r.arena, r.headers, "sec-websocket-version", "13");
    if (kube_socket_accept(&r, NULL, &callbacks, w, &w->socket) != NULL) {
        http_stream_begin(r.exchange, 200, "text/plain", "A: b\r\n");
        http_stream_send(r.exchange, slice_str("answer"));
        http_stream_end(r.exchange);
    }
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct world *w = arg;
    answer(w);
    ASSERT(strpbrk(r->method, " \r\n") == NULL && strpbrk(r->path, " \r\n") == NULL);
    const char *query = r->query;
    for (struct url_param param; url_query_next(w->arena, &query, &param);) {
        ASSERT(param.value.data[param.value.len] == '\0');
    }
    w->waiting = x;
    w->upgrade = r->upgrade;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct world w = {.arena = xarena_create(4096)};
    struct mem_site site = {.cfg = {.http = {handle, &w},
                                    .prefer_h2 = true,
                                    .any_method = true,
                                    .head_bytes_max = 1u << 20,
                                    .body_bytes_max = 16,
                                    .streams_max = 100}};
    mem_site_open(&site);
    for (size_t at = 1, n = 0; at < size && !site.mc.closed; at += n) {
        n = size - at <= data[0] ? size - at : data[0] + 1u;
        answer(&w);
        conn_input(&site.mc.conn, slice_of(data + at, n));
        hub_flush(&site.hub);
    }
    loop_skip(site.loop, CONN_STALL_MS);
    hub_drain(&site.hub);
    answer(&w);
    mem_site_close(&site);
    answer(&w);
    ASSERT(w.socket == NULL);
    arena_destroy(&w.arena);
    return 0;
}
