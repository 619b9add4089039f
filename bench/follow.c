/* follow.c - the command follow: one watch stream whose client reads only when it is told to.
 *
 * It prints one line when all watches exist, and then leaves its socket alone until SIGINT. After
 * that it reads until --limit events have come in all, prints their number and disconnects.
 */
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>

#include "bench/bodies.h"
#include "bench/fleet.h"

enum { REPLY_CREATED = 3, REPLY_CANCELED = 4, REPLY_EVENT = 11, EVENT_PREV_KV = 3 };

struct follower {
    struct client_stream *stream;
    uint64_t n_created, n_events, n_previous;
};

static void take_reply(struct follower *f, struct slice reply)
{
    for (struct wire_field field; wire_next(&reply, &field) == OK;) {
        fleet_require(field.number != REPLY_CANCELED, "the server cancelled a watch");
        f->n_created += field.number == REPLY_CREATED;
        if (field.number == REPLY_EVENT) {
            f->n_events++;
            f->n_previous += fleet_field(field.bytes, EVENT_PREV_KV).number != 0;
        }
    }
}

static void on_news(void *arg)
{
    struct follower *f = arg;
    for (struct slice reply; client_stream_front(f->stream, &reply);) {
        take_reply(f, reply);
        client_stream_drop(f->stream);
    }
    const struct client_status *end = client_stream_status(f->stream);
    if (end != NULL) {
        char text[CLIENT_STATUS_TEXT_MAX + 64];
        (void)snprintf(text, sizeof(text), "the watch stream ended: %s", end->text);
        fleet_require(false, text);
    }
}

static void create_watches(struct follower *f, struct fleet *fleet, const struct options *o)
{
    struct bodies bodies;
    bodies_read(&bodies, o->file);
    enum err e =
        client_stream_open(fleet_client(fleet, 0), "/etcdserverpb.Watch/Watch", &f->stream);
    fleet_require(e == OK, "cannot open a watch stream");
    client_stream_on_news(f->stream, on_news, f);
    uint64_t n_asked = 0, began_ns = bench_now_ns();
    do {
        uint64_t due_ns = o->spread ? began_ns + n_asked * 1000000000u / o->rate : 0;
        while (bench_now_ns() < due_ns) {
            fleet_turn(fleet, due_ns);
        }
        (void)fleet_client(fleet, 0); /* the next turn sends the request */
        e = client_stream_send(f->stream, bodies_next(&bodies));
        fleet_require(e == OK, "cannot write to a watch stream");
        n_asked++;
    } while (bodies.at != 0);
    bodies_deinit(&bodies);
    while (f->n_created < n_asked) {
        fleet_turn(fleet, 0);
    }
}

int bench_follow(const struct options *o)
{
    struct fleet fleet;
    struct follower f = {0};
    fleet_open(&fleet, o);
    create_watches(&f, &fleet, o);
    printf("created=%" PRIu64 "\n", f.n_created);
    (void)fflush(stdout);
    struct pollfd interrupt = {.fd = fleet.signal_fd, .events = POLLIN};
    while (!fleet.interrupted && poll(&interrupt, 1, -1) < 1) {
    }
    while (f.n_events < (uint64_t)o->limit) {
        fleet_turn(&fleet, 0);
    }
    printf("events=%" PRIu64 " previous=%" PRIu64 "\n", f.n_events, f.n_previous);
    client_stream_close(&f.stream);
    fleet_close(&fleet);
    return 0;
}
