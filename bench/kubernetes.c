/* kubernetes.c - the command kube: the load that API servers put on their store.
 *
 * Each connection stands for an API server, and watches all keys. Calls are due at a fixed rate
 * whether or not earlier ones have ended. Lists, progress requests and compactions run beside them.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/mem.h"
#include "bench/traffic.h"
#include "bench/watchers.h"

/* Of 101 calls, the others are updates. A prime, so that each key meets every kind of call. */
enum { CALLS = 101, DELETES = 5, GETS = 20, LEASED = 10 };
enum { TICKS_PER_SECOND = 10, TICKS_PER_LIST = 10, TICKS_PER_COMPACTION = 20 };
enum { PAGE_KEYS = 500, LEASE_TTL_S = 3660 };
enum { KEY = 1, RANGE_END = 2, RANGE_LIMIT = 3, RANGE_REVISION = 4, RANGE_KVS = 2, RANGE_MORE = 3 };
enum { COMPACT_REVISION = 1, GRANT_TTL = 1, GRANTED_ID = 2 };

struct load {
    struct fleet fleet;
    struct traffic traffic;
    struct watchers *watchers;
    struct bytes request;
    uint64_t n_ticks;
    uint64_t list_due_ns; /* 0: no list is under way */
    int64_t list_revision;
    struct histogram lists;
    bool compacting;
    int64_t compacted, compact_next;
    uint64_t n_compactions;
};

static void submit(struct load *l, const char *method, client_done_fn done)
{
    enum err e = client_submit(fleet_client(&l->fleet, 0), method, bytes_slice(&l->request),
                               CALL_MS, done, l);
    fleet_require(e == OK, "the connection was lost");
    l->request.len = 0;
}

static void ask_for_page(struct load *l, struct slice after);

static void on_page(void *arg, const struct client_status *status, struct slice reply)
{
    struct load *l = arg;
    fleet_require(status->code == CLIENT_CODE_OK, status->text);
    if (fleet_field(reply, RANGE_MORE).value == 0) {
        histogram_add(&l->lists, bench_now_ns() - l->list_due_ns);
        l->list_due_ns = 0;
        return;
    }
    l->list_revision = l->list_revision != 0 ? l->list_revision : fleet_revision(reply);
    struct slice last = {0};
    for (struct wire_field field; wire_next(&reply, &field) == OK;) {
        last = field.number == RANGE_KVS ? field.bytes : last;
    }
    ask_for_page(l, fleet_field(last, KEY).bytes);
}

static void ask_for_page(struct load *l, struct slice after)
{
    wire_add_message_head(&l->request, KEY, after.len + 1);
    bytes_add(&l->request, after.data, after.len);
    bytes_add(&l->request, "", 1);
    wire_add_bytes(&l->request, RANGE_END, slice_str(BENCH_PREFIX_END));
    wire_add_int(&l->request, RANGE_LIMIT, PAGE_KEYS);
    wire_add_int(&l->request, RANGE_REVISION, l->list_revision);
    submit(l, "/etcdserverpb.KV/Range", on_page);
}

static void on_compacted(void *arg, const struct client_status *status, struct slice reply)
{
    (void)reply;
    struct load *l = arg;
    fleet_require(status->code == CLIENT_CODE_OK, status->text);
    l->compacting = false;
    l->n_compactions++;
}

static void tick(struct load *l, uint64_t due_ns)
{
    watchers_request_progress(l->watchers);
    if (l->list_due_ns != 0) {
        return; /* a compaction could take the list's revision away */
    }
    if (l->n_ticks % TICKS_PER_COMPACTION == 1 && !l->compacting) {
        if (l->compact_next > l->compacted) {
            l->compacting = true;
            l->compacted = l->compact_next;
            wire_add_int(&l->request, COMPACT_REVISION, l->compacted);
            submit(l, "/etcdserverpb.KV/Compact", on_compacted);
        }
        l->compact_next = l->traffic.revision;
    }
    if (l->n_ticks % TICKS_PER_LIST == TICKS_PER_LIST / 2) {
        l->list_due_ns = due_ns;
        l->list_revision = 0;
        ask_for_page(l, slice_str(BENCH_PREFIX));
    }
}

static void play(struct load *l, int64_t lease)
{
    struct traffic *t = &l->traffic;
    for (uint64_t due_ns; (due_ns = traffic_pace(t)) != 0;) {
        uint64_t place = t->n_sent % CALLS;
        enum traffic_kind write = place < GETS + DELETES ? TRAFFIC_DELETE : TRAFFIC_UPDATE;
        t->lease = place >= CALLS - LEASED ? lease : 0;
        traffic_send(t, place < GETS ? TRAFFIC_GET : write, t->n_sent, due_ns);
        if (due_ns - l->fleet.began_ns >= l->n_ticks * FLEET_SECOND_NS / TICKS_PER_SECOND) {
            tick(l, due_ns);
            l->n_ticks++;
        }
    }
    while (l->list_due_ns != 0 || l->compacting) {
        fleet_turn(&l->fleet, 0);
    }
}

int bench_kube(const struct options *o)
{
    struct load *l = xcalloc(1, sizeof(*l));
    fleet_open(&l->fleet, o);
    traffic_init(&l->traffic, &l->fleet);
    l->watchers = watchers_create(&l->fleet, o->connections);
    for (uint32_t i = 0; i < o->connections; i++) {
        watchers_add(l->watchers, BENCH_PREFIX, BENCH_PREFIX_END);
    }
    watchers_await(l->watchers, 0);
    wire_add_int(&l->request, GRANT_TTL, LEASE_TTL_S + o->seconds);
    struct slice granted =
        fleet_call(&l->fleet, "/etcdserverpb.Lease/LeaseGrant", bytes_slice(&l->request));
    l->request.len = 0;

    fleet_begin(&l->fleet);
    play(l, (int64_t)fleet_field(granted, GRANTED_ID).value);
    watchers_await(l->watchers, l->traffic.n_changes * o->connections);
    printf("conflicts=%" PRIu64 " events=%" PRIu64 " progress=%" PRIu64 " lists=%" PRIu64
           " compactions=%" PRIu64 " ",
           l->traffic.n_conflicts, l->watchers->n_events, l->watchers->n_progress, l->lists.n,
           l->n_compactions);
    bench_print_latency("event", &l->watchers->delay);
    bench_print_latency("list", &l->lists);
    int status = fleet_end(&l->fleet, l->traffic.n_done);
    watchers_destroy(&l->watchers);
    fleet_close(&l->fleet);
    traffic_deinit(&l->traffic);
    bytes_deinit(&l->request);
    free(l);
    return status;
}
