/* bystander.c - the command bystander: what an ordinary client sees while others are served.
 *
 * A linearizable read, a put and the renewal of a short lease each have a thread and a connection,
 * so none waits behind another. One line says that they have begun. After SIGINT each makes one
 * more call, so a lease that was lost at the very end is noticed. A failure is counted, not fatal.
 */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <time.h>
#include <unistd.h>

#include "base/assert.h"
#include "bench/fleet.h"

#define PAUSE_NS 10000000 /* between calls, so a stall can be that much longer than the wait */
#define LEASE_TTL_S 2u    /* the shortest that the default election timeout allows */
enum { KEY = 1, PUT_VALUE = 2, GRANT_TTL = 1, GRANT_ID = 2, LEASE_ID = 1, RENEWED_TTL = 3 };

static const char key[] = "/bystander";

struct caller {
    const char *name;
    bool (*call)(struct caller *c); /* false: see `status` */
    const struct options *options;
    const atomic_bool *stopping;
    pthread_t thread;
    struct client *client;          /* owned; NULL: the next call connects */
    struct client_stream *renewals; /* the client's */
    struct bytes request, reply;
    struct client_status status;
    uint64_t lease; /* its id; an expired one may linger, so each grant takes the next */
    bool has_lease;
    uint64_t n_calls, n_failed, n_lost, longest_ns;
};

/* Sends `request`, and empties it. */
static bool ask(struct caller *c, const char *path)
{
    enum err e =
        client_call(c->client, path, bytes_slice(&c->request), CALL_MS, &c->status, &c->reply);
    bytes_reset(&c->request);
    return e == OK && c->status.code == CLIENT_CODE_OK;
}

static bool read_key(struct caller *c)
{
    wire_add_bytes(&c->request, KEY, slice_str(key));
    return ask(c, "/etcdserverpb.KV/Range");
}

static bool write_key(struct caller *c)
{
    wire_add_bytes(&c->request, KEY, slice_str(key));
    wire_add_bytes(&c->request, PUT_VALUE, slice_str(c->name));
    return ask(c, "/etcdserverpb.KV/Put");
}

static bool grant_lease(struct caller *c)
{
    wire_add_uint(&c->request, GRANT_TTL, LEASE_TTL_S);
    wire_add_uint(&c->request, GRANT_ID, ++c->lease);
    c->has_lease = ask(c, "/etcdserverpb.Lease/LeaseGrant");
    return c->has_lease;
}

static bool renew_lease(struct caller *c)
{
    if (!c->has_lease) {
        return grant_lease(c);
    }
    if (c->renewals == NULL &&
        client_stream_open(c->client, "/etcdserverpb.Lease/LeaseKeepAlive", &c->renewals) != OK) {
        return false;
    }
    wire_add_uint(&c->request, LEASE_ID, c->lease);
    bool answered = client_stream_send(c->renewals, bytes_slice(&c->request)) == OK &&
                    client_stream_recv(c->renewals, CALL_MS, &c->reply) == OK;
    bytes_reset(&c->request);
    if (answered) {
        c->has_lease = (int64_t)fleet_field(bytes_slice(&c->reply), RENEWED_TTL).value > 0;
        c->n_lost += !c->has_lease;
    } else if (client_stream_status(c->renewals) != NULL) {
        c->status = *client_stream_status(c->renewals);
    }
    return answered;
}

/* After a failure, the next call gets a new connection. */
static bool call_once(struct caller *c)
{
    struct err_ctx ec = {{0}};
    c->status = (struct client_status){.text = "no answer"};
    bool good =
        (c->client != NULL || bench_connect(c->options, CONNECT_MS, &c->client, &ec) == OK) &&
        c->call(c);
    if (!good) {
        if (c->n_failed++ == 0) {
            (void)fprintf(stderr, "pintle-bench: %s: %s\n", c->name,
                          c->client == NULL ? ec.text : c->status.text);
        }
        client_stream_close(&c->renewals);
        client_close(&c->client);
    }
    return good;
}

static void *keep_calling(void *arg)
{
    struct caller *c = arg;
    for (bool is_last = false; !is_last; c->n_calls++) {
        (void)nanosleep(&(struct timespec){.tv_nsec = PAUSE_NS}, NULL);
        is_last = atomic_load(c->stopping);
        uint64_t began_ns = bench_now_ns();
        (void)call_once(c);
        uint64_t took_ns = bench_now_ns() - began_ns;
        c->longest_ns = took_ns > c->longest_ns ? took_ns : c->longest_ns;
    }
    return NULL;
}

static void finish(struct caller *c)
{
    if (c->has_lease && c->client != NULL) {
        wire_add_uint(&c->request, LEASE_ID, c->lease);
        (void)ask(c, "/etcdserverpb.Lease/LeaseRevoke"); /* otherwise it expires */
    }
    client_close(&c->client);
    bytes_deinit(&c->request);
    bytes_deinit(&c->reply);
}

int bench_bystander(const struct options *o)
{
    sigset_t interrupt;
    sigemptyset(&interrupt);
    sigaddset(&interrupt, SIGINT);
    sigprocmask(SIG_BLOCK, &interrupt, NULL);
    atomic_bool stopping = false;
    struct caller callers[] = {{.name = "read", .call = read_key},
                               {.name = "write", .call = write_key},
                               {.name = "renew", .call = renew_lease}};
    struct caller *renewer = &callers[ARRAY_LEN(callers) - 1];
    renewer->lease = (uint64_t)getpid() << 20;
    for (struct caller *c = callers; c <= renewer; c++) {
        c->options = o;
        c->stopping = &stopping;
        fleet_require(call_once(c), "the bystander cannot begin");
    }
    uint64_t first_lease = renewer->lease;
    for (struct caller *c = callers; c <= renewer; c++) {
        fleet_require(pthread_create(&c->thread, NULL, keep_calling, c) == 0, "no more threads");
    }
    printf("lease=%" PRIu64 "\n", first_lease);
    (void)fflush(stdout);
    while (sigwaitinfo(&interrupt, NULL) != SIGINT) {
    }
    atomic_store(&stopping, true);
    uint64_t n_calls = 0;
    uint64_t n_failed = 0;
    for (struct caller *c = callers; c <= renewer; c++) {
        pthread_join(c->thread, NULL);
        finish(c);
        n_calls += c->n_calls;
        n_failed += c->n_failed;
        printf("%s_ms=%.3f ", c->name, (double)c->longest_ns / 1e6);
    }
    printf("calls=%" PRIu64 " failed=%" PRIu64 " lost=%" PRIu64 "\n", n_calls, n_failed,
           renewer->n_lost);
    return 0;
}
