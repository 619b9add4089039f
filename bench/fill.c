/* fill.c - the command fill: it puts objects as fast as the server takes them.
 *
 * Each put is a revision of its own, as in Kubernetes. This load may be more than the disk can
 * take, so a put that fails is repeated a few times, and the result says how often that happened.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "bench/fleet.h"
#include "bench/objects.h"

#define ATTEMPTS_MAX 10u /* for one object; then the program ends with code 1 */

struct fill {
    struct bench bench;
    struct objects objects;
    uint64_t n_begun, n_repeated;
};

/* One of the --depth puts in flight. */
struct put {
    struct fill *fill;
    uint64_t object;
    unsigned n_attempts;
};

static void on_done(void *arg, const struct client_status *status, struct slice reply);

static void attempt(struct put *p)
{
    struct fill *f = p->fill;
    p->n_attempts++;
    enum err e = client_submit(f->bench.client, "/etcdserverpb.KV/Put",
                               objects_put(&f->objects, p->object), CALL_MS, on_done, p);
    fleet_require(e == OK, "the connection was lost");
}

static void begin_next(struct put *p)
{
    struct fill *f = p->fill;
    const struct options *o = f->bench.options;
    if (f->n_begun < o->requests) {
        p->object = o->spread ? objects_pick(&f->objects) : f->n_begun % o->keys;
        p->n_attempts = 0;
        f->n_begun++;
        attempt(p);
    }
}

static void on_done(void *arg, const struct client_status *status, struct slice reply)
{
    (void)reply;
    struct put *p = arg;
    if (status->code == CLIENT_CODE_OK) {
        begin_next(p);
    } else {
        fleet_require(p->n_attempts < ATTEMPTS_MAX, status->text);
        p->fill->n_repeated++;
        attempt(p);
    }
}

int bench_fill(const struct options *o)
{
    struct fill f = {0};
    objects_init(&f.objects, o);
    fleet_require(bench_open(&f.bench, o), "cannot connect");
    struct put *puts = xcalloc(o->depth, sizeof(*puts));
    uint64_t began_ns = bench_now_ns();
    for (uint32_t i = 0; i < o->depth; i++) {
        puts[i].fill = &f;
        begin_next(&puts[i]);
    }
    while (client_in_flight(f.bench.client) > 0) {
        enum err e = client_pump(f.bench.client, CALL_MS);
        fleet_require(e == OK || e == ERR_DEADLINE, "the connection was lost");
    }
    printf("requests=%" PRIu64 " repeated=%" PRIu64 " seconds=%.3f\n", f.n_begun, f.n_repeated,
           (double)(bench_now_ns() - began_ns) / 1e9);
    bench_close(&f.bench);
    objects_deinit(&f.objects);
    free(puts);
    return 0;
}
