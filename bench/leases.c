/* leases.c - the commands renew and expire: --keys leases, each with one key. */
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "bench/traffic.h"
#include "bench/watchers.h"

enum { GRANT_TTL = 1, RENEW_ID = 1, REPLY_ID = 2, REPLY_TTL = 3 };
enum { SETUP_CALLS_MAX = 1000, SPARE_TTL_S = 60 };

struct renewer {
    struct leases *all;
    struct client_stream *stream;
};

struct leases {
    struct fleet fleet;
    struct traffic traffic;
    int64_t *ids;
    uint64_t n_granted, n_sent, n_renewed, renewals_max;
};

static void on_granted(void *arg, const struct client_status *status, struct slice reply)
{
    struct leases *l = arg;
    fleet_require(status->code == CLIENT_CODE_OK, status->text);
    l->traffic.lease = l->ids[l->n_granted++] = (int64_t)fleet_field(reply, REPLY_ID).value;
    traffic_send(&l->traffic, TRAFFIC_PUT, l->n_granted, bench_now_ns());
}

static void open_leases(struct leases *l, const struct options *o, uint32_t ttl_s)
{
    *l = (struct leases){.ids = xcalloc(o->keys, sizeof(*l->ids))};
    fleet_open(&l->fleet, o);
    traffic_init(&l->traffic, &l->fleet);
    struct bytes grant = {0};
    wire_add_uint(&grant, GRANT_TTL, ttl_s);
    for (uint64_t asked = 0; l->traffic.n_done < o->keys; fleet_turn(&l->fleet, 0)) {
        for (; asked < o->keys && asked < l->traffic.n_done + SETUP_CALLS_MAX; asked++) {
            enum err e =
                client_submit(fleet_client(&l->fleet, asked), "/etcdserverpb.Lease/LeaseGrant",
                              bytes_slice(&grant), CALL_MS, on_granted, l);
            fleet_require(e == OK, "the connection was lost");
        }
    }
    bytes_deinit(&grant);
}

static void close_leases(struct leases *l)
{
    fleet_close(&l->fleet);
    traffic_deinit(&l->traffic);
    free(l->ids);
}

static void renew_next(struct renewer *r)
{
    struct leases *l = r->all;
    if (l->n_sent < l->renewals_max) {
        uint8_t request[1 + WIRE_VARINT_MAX];
        uint8_t *end = wire_put_varint(wire_put_tag(request, RENEW_ID, WIRE_VARINT),
                                       (uint64_t)l->ids[l->n_sent++ % l->n_granted]);
        enum err e = client_stream_send(r->stream, slice_of(request, (size_t)(end - request)));
        fleet_require(e == OK, "cannot write to a keep-alive stream");
    }
}

static void on_renewed(void *arg)
{
    struct renewer *r = arg;
    for (struct slice reply; client_stream_front(r->stream, &reply);) {
        fleet_require((int64_t)fleet_field(reply, REPLY_TTL).value > 0,
                      "a lease expired before its renewal: raise --seconds");
        client_stream_drop(r->stream);
        r->all->n_renewed++;
        renew_next(r);
    }
    fleet_require(client_stream_status(r->stream) == NULL, "the server ended a keep-alive stream");
}

/* Begins the measurement, and renews the leases in turn. */
static void renew(struct leases *l, const struct options *o, uint64_t renewals)
{
    struct renewer *renewers = xcalloc(o->connections, sizeof(*renewers));
    l->renewals_max = renewals;
    fleet_begin(&l->fleet);
    for (uint32_t i = 0; i < o->connections; i++) {
        struct renewer *r = &renewers[i];
        r->all = l;
        enum err e = client_stream_open(fleet_client(&l->fleet, i),
                                        "/etcdserverpb.Lease/LeaseKeepAlive", &r->stream);
        fleet_require(e == OK, "cannot open a keep-alive stream");
        client_stream_on_news(r->stream, on_renewed, r);
        for (uint32_t sent = 0; sent < o->depth; sent++) {
            renew_next(r);
        }
    }
    while (l->n_renewed < l->n_sent) {
        fleet_turn(&l->fleet, 0);
        l->renewals_max = fleet_is_over(&l->fleet, bench_now_ns()) ? 0 : renewals;
    }
    for (uint32_t i = 0; i < o->connections; i++) {
        client_stream_close(&renewers[i].stream);
    }
    free(renewers);
}

int bench_renew(const struct options *o)
{
    struct leases l;
    open_leases(&l, o, o->seconds + SPARE_TTL_S);
    renew(&l, o, o->requests);
    int status = fleet_end(&l.fleet, l.n_renewed);
    close_leases(&l);
    return status;
}

/* One round of renewals gives all leases nearly the same deadline. */
int bench_expire(const struct options *o)
{
    struct leases l;
    open_leases(&l, o, o->seconds);
    struct watchers *deletions = watchers_create(&l.fleet, 1);
    watchers_add(deletions, BENCH_PREFIX, BENCH_PREFIX_END);
    watchers_await(deletions, 0);
    renew(&l, o, o->keys);
    uint64_t first_deadline_ns = l.fleet.began_ns + o->seconds * FLEET_SECOND_NS;
    watchers_await(deletions, o->keys);
    printf("gone_after_s=%.3f ", (double)(int64_t)(bench_now_ns() - first_deadline_ns) / 1e9);
    int status = fleet_end(&l.fleet, o->keys);
    watchers_destroy(&deletions);
    close_leases(&l);
    return status;
}
