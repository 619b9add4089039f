/* test_store.c - one set of claims for both back ends, and lost connections for the remote one.
 *
 * The program is a whole store server on unix sockets in a temporary folder. The tests run in a
 * task on its first loop.
 */
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

#include <cmocka.h>

#include "api/store/at_once.h"
#include "api/store/local.h"
#include "api/store/previous.h"
#include "api/store/remote.h"
#include "api/task/task.h"
#include "base/assert.h"
#include "base/files.h"
#include "base/mem.h"
#include "engine/cold.h"
#include "tools/pintle/run.h"

#define PATIENCE_MS 30000u
#define SOCKET_NAME "clients:1"
#define S(text) slice_str(text)

struct world {
    struct task_pool *tasks;
    struct task *task;
    struct store_port *port;
    struct store *local, *remote;
    struct store *store; /* under test */
    struct store_call call;
    bool done;
    int failures;

    struct store_watch *watch;
    struct bytes seen; /* "key=value<previous " for each event */
    size_t n_seen;
    int64_t progress, compact_revision;
    enum { GO_ON, PAUSE, CLOSE } reaction;
};

static void wake(struct world *w)
{
    w->done = true;
    task_wake(w->task);
}

static void on_done(struct store_call *call)
{
    wake(call->arg);
}

static enum err finish(struct world *w)
{
    w->done = false;
    assert_true(task_await_for(w->task, &w->done, PATIENCE_MS));
    return w->call.err;
}

#define EVENTUALLY(w, condition)                                                                   \
    for (unsigned waited_ms = 0; !(condition); waited_ms++) {                                      \
        assert_true(waited_ms < PATIENCE_MS && task_sleep((w)->task, 1));                          \
    }

static enum err txn(struct world *w, const struct store_op *ops, size_t n_ops)
{
    store_txn(w->store, ops, n_ops, &w->call);
    return finish(w);
}

static enum err range(struct world *w, struct store_range asked)
{
    store_range(w->store, &asked, &w->call);
    return finish(w);
}

/* A NULL value deletes. Returns the revision. */
static int64_t put(struct world *w, const char *key, const char *value)
{
    const struct store_op op = {.key = S(key),
                                .action = value != NULL ? STORE_PUT : STORE_DELETE,
                                .value = S(value != NULL ? value : "")};
    assert_int_equal(txn(w, &op, 1), OK);
    assert_true(w->call.succeeded);
    return w->call.revision;
}

static void on_events(void *arg, const struct store_event *events, size_t n_events)
{
    struct world *w = arg;
    if (w->reaction == PAUSE) {
        store_watch_pause(w->watch);
    } else if (w->reaction == CLOSE) {
        store_watch_close(&w->watch);
    }
    for (const struct store_event *event = events; event < events + n_events; event++) {
        const struct slice parts[] = {event->kv.key, S(event->deleted ? "!" : "="), event->kv.value,
                                      S("<"),        event->previous.value,         S(" ")};
        for (size_t i = 0; i < ARRAY_LEN(parts); i++) {
            bytes_add(&w->seen, parts[i].data, parts[i].len);
        }
    }
    w->n_seen += n_events;
}

static void on_progress(void *arg, int64_t revision)
{
    struct world *w = arg;
    w->progress = revision;
}

static void on_failed(void *arg, enum err err, int64_t compact_revision)
{
    struct world *w = arg;
    w->compact_revision = err == ERR_COMPACTED ? compact_revision : -1;
    store_watch_close(&w->watch);
}

/* The keys a and b. */
static void watch_from(struct world *w, int64_t revision)
{
    const struct store_watch_spec spec = {S("a"),    S("c"),      revision,  true,
                                          on_events, on_progress, on_failed, w};
    w->watch = store_watch_open(w->store, &spec);
}

static void assert_seen(struct world *w, const char *expected)
{
    EVENTUALLY(w, w->seen.len >= strlen(expected));
    bytes_add(&w->seen, "", 1);
    assert_string_equal((const char *)w->seen.data, expected);
    bytes_reset(&w->seen);
}

static int clean_up(void **state)
{
    struct world *w = *state;
    store_watch_close(&w->watch);
    put(w, "a", NULL);
    put(w, "b", NULL);
    put(w, "c", NULL);
    store_call_deinit(&w->call);
    bytes_deinit(&w->seen);
    w->n_seen = 0;
    w->progress = w->compact_revision = 0;
    w->reaction = GO_ON;
    return 0;
}

static void only_the_own_member_reads_at_once(void **state)
{
    struct world *w = *state;
    put(w, "a", "1");
    w->done = false;
    store_get(w->store, S("a"), &w->call);
    store_read_at_once(w->store, &w->call);
    assert_int_equal(w->done, w->store == w->local);
    assert_true(task_await_for(w->task, &w->done, PATIENCE_MS));
    assert_true(w->call.n_kvs == 1 && slice_eq(w->call.kvs[0].value, S("1")));
}

static void ranges_honour_their_options(void **state)
{
    struct world *w = *state;
    int64_t first = put(w, "a", "1");
    put(w, "b", "2");
    int64_t last = put(w, "a", "3");
    const struct {
        struct store_range range;
        size_t n_kvs;
        int64_t count;
        bool more;
        const char *value;
    } rows[] = {
        {{.key = S("a")}, 1, 1, false, "3"},
        {{.key = S("c")}, 0, 0, false, NULL},
        {{S("a"), S("c"), .serializable = true}, 2, 2, false, "3"},
        {{S("a"), S("c"), .limit = 1}, 1, 2, true, "3"},
        {{S("a"), S("c"), .revision = first}, 1, 1, false, "1"},
        {{S("a"), S("c"), .keys_only = true}, 2, 2, false, ""},
        {{S("a"), S("c"), .count_only = true}, 0, 2, false, NULL},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        assert_int_equal(range(w, rows[i].range), OK);
        assert_int_equal(w->call.revision, last);
        assert_int_equal(w->call.n_kvs, rows[i].n_kvs);
        assert_int_equal(w->call.count, rows[i].count);
        assert_int_equal(w->call.more, rows[i].more);
        assert_true(rows[i].value == NULL || slice_eq(w->call.kvs[0].value, S(rows[i].value)));
    }
    assert_int_equal(range(w, (struct store_range){S("a"), S("c"), .bytes_max = 1}), OK);
    assert_int_equal(w->call.n_kvs, w->store == w->local ? 1 : 2);
    assert_int_equal(w->call.more, w->call.n_kvs == 1);
    assert_int_equal(range(w, (struct store_range){S("a"), .revision = last + 1}), ERR_FUTURE_REV);
}

static void a_transaction_does_all_or_returns_the_current_state(void **state)
{
    struct world *w = *state;
    put(w, "c", "kept");
    int64_t revision = put(w, "b", "old");
    struct store_op ops[] = {
        {S("a"), STORE_IF_MOD_REVISION, 0, STORE_PUT, .value = S("new")},
        {S("b"), STORE_IF_MOD_REVISION, revision - 1, .action = STORE_DELETE},
        {S("c"), STORE_IF_VERSION, 1, .action = STORE_KEEP},
    };
    assert_int_equal(txn(w, ops, 3), OK);
    assert_false(w->call.succeeded);
    assert_int_equal(w->call.kvs[0].mod_revision, 0);
    assert_true(slice_eq(w->call.kvs[1].value, S("old")));
    ops[1].expected = w->call.kvs[1].mod_revision;
    assert_int_equal(txn(w, ops, 3), OK);
    assert_true(w->call.succeeded);
    assert_int_equal(w->call.revision, revision + 1);
    watch_from(w, revision + 1);
    assert_seen(w, "a=new< b!<old ");
}

static void bad_writes_are_refused_by_name(void **state)
{
    struct world *w = *state;
    struct store_op ops[] = {{S("a"), .action = STORE_PUT, .lease = 5},
                             {S("a"), .action = STORE_PUT}};
    assert_int_equal(txn(w, ops, 1), ERR_LEASE_NOT_FOUND);
    assert_string_equal(w->call.message, "etcdserver: requested lease not found");
    assert_int_equal(txn(w, ops, 2), ERR_DUPLICATE_KEY);
    const size_t sizes[] = {1700000, 3000000}; /* over the member's limit, and over gRPC's */
    for (size_t i = 0; i < ARRAY_LEN(sizes); i++) {
        void *large = xcalloc(1, sizes[i]);
        ops[1].value = slice_of(large, sizes[i]);
        enum err e = txn(w, &ops[1], 1);
        free(large);
        assert_int_equal(e, ERR_REQUEST_TOO_LARGE);
    }
}

static void a_key_ends_with_its_lease(void **state)
{
    struct world *w = *state;
    struct store_op op = {S("a"), .action = STORE_PUT, .value = S("1")};
    do { /* on a stalled machine the lease can expire first */
        store_grant(w->store, 1, &w->call);
        assert_int_equal(finish(w), OK);
        op.lease = w->call.lease;
    } while (txn(w, &op, 1) == ERR_LEASE_NOT_FOUND);
    watch_from(w, w->call.revision);
    assert_seen(w, "a=1< a!<1 ");
}

static void only_the_member_of_this_process_renews_a_lease(void **state)
{
    struct world *w = *state;
    store_grant(w->store, 3600, &w->call);
    assert_int_equal(finish(w), OK);
    int64_t lease = w->call.lease;
    store_renew(w->store, lease, &w->call);
    assert_int_equal(finish(w), w->store == w->local ? OK : ERR_IO);
    store_renew(w->store, lease ^ 1, &w->call);
    assert_int_equal(finish(w), w->store == w->local ? ERR_LEASE_NOT_FOUND : ERR_IO);
}

static void compaction_ends_old_reads_and_watches(void **state)
{
    struct world *w = *state;
    int64_t old = put(w, "a", "1");
    store_compact(w->store, put(w, "a", "2"), &w->call);
    assert_int_equal(finish(w), OK);
    assert_int_equal(range(w, (struct store_range){S("a"), .revision = old}), ERR_COMPACTED);
    watch_from(w, old);
    EVENTUALLY(w, w->compact_revision == old + 1);
}

/* By that, a follower asks its leader to tell it of each commit at once. */
static void the_port_tells_the_member_whether_it_has_watchers(void **state)
{
    struct world *w = *state;
    EVENTUALLY(w, !w->port->member_port.has_watchers);
    watch_from(w, put(w, "a", "1") + 1);
    EVENTUALLY(w, w->port->member_port.has_watchers);
    store_watch_close(&w->watch);
    EVENTUALLY(w, !w->port->member_port.has_watchers);
}

static void a_watch_can_pause_and_close_in_its_callback(void **state)
{
    struct world *w = *state;
    w->reaction = PAUSE;
    watch_from(w, put(w, "a", "1"));
    assert_seen(w, "a=1< ");
    put(w, "a", "2");
    put(w, "c", "outside");
    put(w, "b", "3");
    assert_int_equal(w->n_seen, 1);
    w->reaction = GO_ON;
    store_watch_resume(w->watch);
    assert_seen(w, "a=2<1 b=3< ");
    w->reaction = CLOSE;
    put(w, "a", NULL);
    assert_seen(w, "a!<2 ");
    put(w, "b", "4");
    assert_int_equal(w->n_seen, 4);
}

enum err __real_engine_kv_try(struct engine *e, struct slice key, int64_t at, struct cold *cold,
                              struct buf **out, struct err_ctx *ec);
enum err __wrap_engine_kv_try(struct engine *e, struct slice key, int64_t at, struct cold *cold,
                              struct buf **out, struct err_ctx *ec);
static _Atomic bool is_next_read_cold;

enum err __wrap_engine_kv_try(struct engine *e, struct slice key, int64_t at, struct cold *cold,
                              struct buf **out, struct err_ctx *ec)
{
    *out = NULL;
    return atomic_exchange(&is_next_read_cold, false)
               ? ERR_BUSY
               : __real_engine_kv_try(e, key, at, cold, out, ec);
}

static void choose_b(void *arg, const struct store_event *events, size_t n_events, bool *wanted)
{
    (void)arg;
    for (size_t i = 0; i < n_events; i++) {
        wanted[i] = slice_eq(events[i].kv.key, S("b"));
    }
}

static void the_own_member_reads_only_the_chosen_previous_values(void **state)
{
    struct world *w = *state;
    if (w->store != w->local) {
        return;
    }
    watch_from(w, put(w, "a", "1"));
    store_watch_choose_previous(w->watch, choose_b);
    put(w, "a", "2");
    put(w, "b", "3");
    put(w, "b", NULL);
    put(w, "a", NULL);
    put(w, "b", "4");
    assert_seen(w, "a=1< a=2< b=3< b!<3 a!< b=4< ");
    is_next_read_cold = true;
    put(w, "b", "5");
    put(w, "a", "6");
    put(w, "a", "7");
    assert_seen(w, "b=5<4 a=6< a=7<6 ");
    for (unsigned i = 0; i < 70; i++) {
        put(w, "a", "8");
    }
    EVENTUALLY(w, w->n_seen == 79);
    bytes_reset(&w->seen);
    put(w, "a", "9");
    assert_seen(w, "a=9< ");
}

static void progress_comes_after_the_events_it_covers(void **state)
{
    struct world *w = *state;
    int64_t first = put(w, "a", "1");
    int64_t last = put(w, "c", "outside");
    watch_from(w, first);
    store_watch_request_progress(w->watch, last);
    EVENTUALLY(w, w->progress != 0);
    assert_int_equal(w->progress, last);
    assert_int_equal(w->n_seen, 1);
}

static void an_idle_store_reports_progress(void **state)
{
    struct world *w = *state;
    int64_t last = put(w, "a", "1");
    watch_from(w, last + 1);
    store_watch_request_progress(w->watch, 0);
    EVENTUALLY(w, w->progress == last);
}

/* --- the remote back end alone --- */

/* Break this process's connection to its own server. */
static void cut_connection(void)
{
    unsigned n_cut = 0;
    for (int fd = 0; fd < FD_SETSIZE; fd++) {
        struct sockaddr_un peer = {0};
        socklen_t len = sizeof(peer);
        if (getpeername(fd, (struct sockaddr *)&peer, &len) == 0 &&
            strcmp(peer.sun_path, SOCKET_NAME) == 0) {
            n_cut += shutdown(fd, SHUT_RDWR) == 0;
        }
    }
    assert_int_equal(n_cut, 1);
}

static void a_write_without_an_answer_is_not_repeated(void **state)
{
    struct world *w = *state;
    store_txn(w->store, &(struct store_op){S("a"), .action = STORE_PUT}, 1, &w->call);
    task_yield(w->task); /* it is sent in this turn, and its answer needs two more */
    cut_connection();
    assert_int_equal(finish(w), ERR_TIMEOUT);
    put(w, "b", "later");
    assert_int_equal(range(w, (struct store_range){.key = S("a")}), OK);
    assert_true(w->call.n_kvs == 0 || w->call.kvs[0].version == 1);
}

static void reads_and_watches_outlive_connections(void **state)
{
    struct world *w = *state;
    watch_from(w, put(w, "a", "1"));
    assert_seen(w, "a=1< ");
    for (int round = 0; round < 3; round++) {
        cut_connection();
        assert_int_equal(range(w, (struct store_range){.key = S("a")}), OK);
        w->store = w->local;
        put(w, "a", "2");
        cut_connection();
        put(w, "a", "1");
        w->store = w->remote;
        assert_seen(w, "a=2<1 a=1<2 ");
    }
}

static void calls_end_when_no_endpoint_answers(void **state)
{
    static const char *const endpoints[] = {"unix://absent:1", NULL};
    struct world *w = *state;
    struct store *store = NULL;
    const struct store_remote_config config = {.endpoints = endpoints};
    assert_int_equal(store_remote_create(task_loop(w->task), &config, &store, NULL), OK);
    w->call.timeout_ms = 30;
    store_get(store, S("a"), &w->call);
    w->call.timeout_ms = 0;
    assert_int_equal(finish(w), ERR_NO_LEADER);
    store_get(store, S("a"), &w->call);
    store_destroy(&store);
    assert_int_equal(w->call.err, ERR_STOPPED);
}

/* --- the program --- */

#define TEST(function) cmocka_unit_test_prestate_setup_teardown(function, NULL, clean_up, w)

static void run_groups(struct task *task, void *arg)
{
    struct world *w = arg;
    const struct CMUnitTest both[] = {
        TEST(ranges_honour_their_options),
        TEST(only_the_own_member_reads_at_once),
        TEST(a_transaction_does_all_or_returns_the_current_state),
        TEST(bad_writes_are_refused_by_name),
        TEST(a_key_ends_with_its_lease),
        TEST(only_the_member_of_this_process_renews_a_lease),
        TEST(compaction_ends_old_reads_and_watches),
        TEST(the_port_tells_the_member_whether_it_has_watchers),
        TEST(a_watch_can_pause_and_close_in_its_callback),
        TEST(the_own_member_reads_only_the_chosen_previous_values),
        TEST(progress_comes_after_the_events_it_covers),
        TEST(an_idle_store_reports_progress),
    };
    const struct CMUnitTest connections[] = {
        TEST(a_write_without_an_answer_is_not_repeated),
        TEST(reads_and_watches_outlive_connections),
        TEST(calls_end_when_no_endpoint_answers),
    };
    w->task = task;
    w->store = w->local;
    w->failures = cmocka_run_group_tests_name("local", both, NULL, NULL);
    w->store = w->remote;
    w->failures += cmocka_run_group_tests_name("remote", both, NULL, NULL);
    w->failures += cmocka_run_group_tests(connections, NULL, NULL);
    (void)raise(SIGTERM);
}

static void start(void *arg, struct store_port *port)
{
    static const char *const endpoints[] = {"unix://absent:1", "unix://" SOCKET_NAME, NULL};
    const struct store_remote_config config = {.endpoints = endpoints};
    struct world *w = arg;
    w->tasks = task_pool_create(port->loop);
    w->port = port;
    w->local = store_local_create(port);
    ASSERT(store_remote_create(port->loop, &config, &w->remote, NULL) == OK);
    (void)task_start(w->tasks, run_groups, w);
}

static void stop(void *arg, void (*stopped)(void *host), void *host)
{
    struct world *w = arg;
    store_destroy(&w->local);
    store_destroy(&w->remote);
    stopped(host);
}

static void destroy(void *arg)
{
    struct world *w = arg;
    task_pool_destroy(&w->tasks);
}

int main(void)
{
    char folder[] = "/tmp/pintle-test-store-XXXXXX";
    ASSERT(mkdtemp(folder) != NULL && chdir(folder) == 0);
    char *argv[] = {"pintle",
                    "--listen-client-urls=unix://clients:1",
                    "--advertise-client-urls=unix://clients:1",
                    "--listen-peer-urls=unix://peers:1",
                    "--initial-advertise-peer-urls=unix://peers:1",
                    "--election-timeout=500",
                    "--io-loops=1",
                    "--unsafe-no-fsync",
                    "--log-level=error",
                    NULL};
    char *environment[] = {NULL};
    struct world w = {.failures = 1, .call = {.done = on_done, .arg = &w}};
    const struct server_guest guest = {.start = start, .stop = stop, .destroy = destroy, .arg = &w};
    (void)server_main((int)ARRAY_LEN(argv) - 1, argv, environment, &guest);
    files_remove(folder);
    return w.failures;
}
