/* watchers.c - watch streams, and the command watch. */
#include "bench/watchers.h"

#include <stdlib.h>

#include "base/mem.h"
#include "bench/traffic.h"

enum { ASK_CREATE = 1, ASK_PROGRESS = 3 };
enum { CREATE_KEY = 1, CREATE_END = 2, CREATE_PROGRESS = 4, CREATE_PREV_KV = 6 };
enum { REPLY_CREATED = 3, REPLY_CANCELED = 4, REPLY_EVENT = 11, EVENT_KV = 2, KV_VALUE = 5 };

struct watchers_stream {
    struct watchers *all;
    struct client_stream *stream;
};

static void take_reply(struct watchers *w, struct slice reply, uint64_t now_ns)
{
    uint64_t before = w->n_created + w->n_events;
    for (struct wire_field field; wire_next(&reply, &field) == OK;) {
        fleet_require(field.number != REPLY_CANCELED, "the server cancelled a watch");
        w->n_created += field.number == REPLY_CREATED;
        if (field.number != REPLY_EVENT) {
            continue;
        }
        w->n_events++;
        struct slice value = fleet_field(fleet_field(field.bytes, EVENT_KV).bytes, KV_VALUE).bytes;
        uint64_t due_ns;
        if (value.len >= sizeof(due_ns)) {
            memcpy(&due_ns, value.data, sizeof(due_ns));
            histogram_add(&w->delay, now_ns - due_ns);
        }
    }
    w->n_progress += w->n_created + w->n_events == before;
}

static void on_news(void *arg)
{
    struct watchers_stream *s = arg;
    uint64_t now_ns = bench_now_ns();
    for (struct slice reply; client_stream_front(s->stream, &reply);
         client_stream_drop(s->stream)) {
        take_reply(s->all, reply, now_ns);
    }
    fleet_require(client_stream_status(s->stream) == NULL, "the server ended a watch stream");
}

struct watchers *watchers_create(struct fleet *fleet, uint32_t n_streams)
{
    struct watchers *w = xcalloc(1, sizeof(*w));
    w->fleet = fleet;
    w->n_streams = n_streams;
    w->streams = xcalloc(n_streams, sizeof(*w->streams));
    for (uint32_t i = 0; i < n_streams; i++) {
        struct watchers_stream *s = &w->streams[i];
        s->all = w;
        enum err e =
            client_stream_open(fleet_client(fleet, i), "/etcdserverpb.Watch/Watch", &s->stream);
        fleet_require(e == OK, "cannot open a watch stream");
        client_stream_on_news(s->stream, on_news, s);
    }
    return w;
}

void watchers_destroy(struct watchers **w)
{
    for (uint32_t i = 0; i < (*w)->n_streams; i++) {
        client_stream_close(&(*w)->streams[i].stream);
    }
    free((*w)->streams);
    free(*w);
    *w = NULL;
}

static void ask(struct watchers *w, uint64_t stream, uint32_t what, struct slice content)
{
    struct bytes request = {0};
    wire_add_message(&request, what, content);
    (void)fleet_client(w->fleet, stream);
    enum err e = client_stream_send(w->streams[stream].stream, bytes_slice(&request));
    fleet_require(e == OK, "cannot write to a watch stream");
    bytes_deinit(&request);
}

void watchers_add(struct watchers *w, const char *key, const char *end)
{
    struct bytes create = {0};
    wire_add_bytes(&create, CREATE_KEY, slice_str(key));
    wire_add_bytes(&create, CREATE_END, slice_str(end));
    wire_add_bool(&create, CREATE_PROGRESS, true);
    wire_add_bool(&create, CREATE_PREV_KV, true);
    ask(w, w->n_asked++ % w->n_streams, ASK_CREATE, bytes_slice(&create));
    bytes_deinit(&create);
}

void watchers_request_progress(struct watchers *w)
{
    for (uint32_t i = 0; i < w->n_streams; i++) {
        ask(w, i, ASK_PROGRESS, slice_str(""));
    }
}

void watchers_await(struct watchers *w, uint64_t n_events)
{
    while (w->n_created < w->n_asked || w->n_events < n_events) {
        fleet_turn(w->fleet, 0);
    }
    fleet_require(w->n_events == n_events, "more events than writes: is another client writing?");
}

int bench_watch(const struct options *o)
{
    struct fleet fleet;
    struct traffic traffic;
    fleet_open(&fleet, o);
    traffic_init(&traffic, &fleet);
    uint64_t n_watchers = o->keys * o->watchers;
    uint32_t n_streams = o->connections * o->depth;
    struct watchers *w =
        watchers_create(&fleet, n_streams < n_watchers ? n_streams : (uint32_t)n_watchers);
    for (uint64_t i = 0; i < n_watchers; i++) {
        char key[KEY_BYTES_MAX + 1];
        bench_key(o, o->first + i % o->keys, key);
        watchers_add(w, key, "");
    }
    watchers_await(w, 0);
    fleet_require(o->pid == 0 || bench_memory(o) == 0, "cannot read the server's memory");

    fleet_begin(&fleet);
    for (uint64_t due_ns; (due_ns = traffic_pace(&traffic)) != 0;) {
        traffic_send(&traffic, TRAFFIC_PUT, 0, due_ns);
    }
    watchers_await(w, traffic.n_changes * o->watchers);
    bench_print_latency("event", &w->delay);
    int status = fleet_end(&fleet, w->n_events);
    watchers_destroy(&w);
    fleet_close(&fleet);
    traffic_deinit(&traffic);
    return status;
}
