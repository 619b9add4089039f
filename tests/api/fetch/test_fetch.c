/* Both clients against a server on their own loop, and the identity that it sees.
 * Scenes run in a task, which cmocka cannot jump out of, so they use ASSERT. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include <openssl/ssl.h>
#include <unistd.h>
#include <uv.h>

#include "api/fetch/fetch.h"
#include "api/http/half_close.h"
#include "api/http/identity.h"
#include "api/http/limits.h"
#include "api/http/server.h"
#include "api/srv/resolve.h"
#include "base/assert.h"
#include "base/clock.h"
#include "base/files.h"
#include "base/text.h"
#include "tests/api/http/tls_certs.h"

#define LONG_BYTES ((size_t)48 << 20) /* more than the sockets' buffers hold */
#define PIECE_BYTES 65536u
#define BURST_CALLS 50u
#define TEXT_BYTES 4096u
#define UPGRADE_LINES "Connection: Upgrade\r\nUpgrade: test\r\n"
#define DAY_S INT64_C(86400)

struct world {
    void (*scene)(struct world *w);
    bool local;
    struct loop *loop;
    struct task *task;
    struct arena *arena;
    struct http_server *server;
    struct fetch_client *client;

    struct http_exchange *kept;
    bool gone;
    size_t n_sent;
    unsigned n_drops; /* requests to drop before one is answered */
    struct http_authorities *trusted;
    int64_t now_s;

    struct fetch_call *call;
    size_t n_received;
    bool done;
};

static struct slice file_text(struct world *w, const char *name)
{
    char *text = arena_alloc(w->arena, TEXT_BYTES);
    FILE *file = fopen(name, "r");
    ASSERT(file != NULL);
    size_t n = fread(text, 1, TEXT_BYTES, file);
    ASSERT(fclose(file) == 0);
    return slice_of(text, n);
}

/* --- the server --- */

static void on_gone(void *arg)
{
    struct world *w = arg;
    http_exchange_kill(w->kept);
    w->gone = true;
    task_wake(w->task);
}

static void pour(void *arg)
{
    static const uint8_t piece[PIECE_BYTES] = {0};
    struct world *w = arg;
    for (; w->n_sent < LONG_BYTES && http_stream_queued(w->kept) == 0; w->n_sent += PIECE_BYTES) {
        http_stream_send(w->kept, slice_of(piece, PIECE_BYTES));
    }
    if (w->n_sent == LONG_BYTES) {
        http_stream_end(w->kept);
    }
}

static void shut_and_count(void *arg, struct slice piece)
{
    struct world *w = arg;
    http_upgrade_shut(w->kept);
    w->n_received += piece.len;
}

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct world *w = arg;
    char remote[HTTP_REMOTE_BYTES];
    http_exchange_remote(x, remote);
    ASSERT(http_exchange_is_local(x) == w->local);
    ASSERT(http_exchange_common_name(x)[0] == '\0'); /* the handshake has verified nothing */
    w->kept = x;
    http_exchange_on_gone(x, on_gone, w);
    if (w->n_drops > 0) {
        w->n_drops--;
        http_exchange_kill(x);
    } else if (strcmp(r->path, "/echo") == 0) {
        http_respond(x, 418, http_request_header(r, r->query), NULL, r->body);
    } else if (strcmp(r->path, "/remote") == 0) {
        http_respond(x, 200, NULL, NULL, slice_str(remote));
    } else if (strcmp(r->path, "/long") == 0) {
        http_stream_begin(x, 200, NULL, NULL);
        http_stream_on_written(x, pour, w);
        pour(w);
    } else if (strcmp(r->path, "/tunnel") == 0) {
        http_upgrade(x, UPGRADE_LINES, shut_and_count, w);
    } else if (strcmp(r->path, "/identity") == 0) {
        const struct http_identity *identity = NULL;
        struct err_ctx ec;
        enum err e = http_exchange_identity(x, w->trusted, w->now_s, &identity, &ec);
        http_respond(x, 200, NULL, NULL, slice_str(e == OK ? identity->common_name : ec.text));
    }
}

/* --- the client --- */

static void use_client(struct world *w, struct fetch_config config)
{
    fetch_client_destroy(&w->client);
    ASSERT(fetch_client_create(w->loop, &config, &w->client, NULL) == OK);
}

static const char *url_of(struct world *w, const char *path)
{
    char *url = arena_alloc(w->arena, TEXT_BYTES);
    (void)snprintf(url, TEXT_BYTES, "https://127.0.0.1:%d%s", http_server_port(w->server, 0), path);
    return url;
}

static struct fetch_result ask(struct world *w, struct fetch_request request)
{
    request.url = url_of(w, request.url);
    return fetch_wait(w->task, w->client, &request, w->arena);
}

/* The body, or the error. */
static const char *get(struct world *w, const char *path)
{
    struct fetch_result result = ask(w, (struct fetch_request){.url = path});
    return result.err == OK ? (const char *)result.body.data : result.error;
}

static void run(struct task *task, void *arg)
{
    struct world *w = arg;
    w->task = task;
    if (w->local) {
        w->client = fetch_client_create_local(w->loop, (struct http_handler){handle, w});
    } else {
        use_client(w, (struct fetch_config){.ca_pem = file_text(w, "ca.pem")});
    }
    w->scene(w);
    fetch_client_destroy(&w->client);
    loop_stop(w->loop);
}

static void play(void (*scene)(struct world *w), bool local)
{
    struct world w = {scene, local, loop_create(0), .arena = arena_create(TEXT_BYTES, SIZE_MAX)};
    struct task_pool *pool = task_pool_create(w.loop);
    const struct tls_config files = {
        .cert_file = "server.pem", .key_file = "server.key", .ask_client = true};
    struct tls *tls = NULL;
    assert_int_equal(tls_create(&files, &tls, NULL), OK);
    w.server = http_server_create(&(struct http_config){.http = {handle, &w}});
    http_server_secure(w.server, tls, false);
    assert_int_equal(http_server_bind(w.server, "127.0.0.1", "0", NULL), OK);
    http_server_serve(w.server, &w.loop, 1);
    task_start(pool, run, &w);
    loop_run(w.loop);
    task_pool_destroy(&pool);
    loop_destroy(&w.loop);
    http_server_destroy(&w.server);
    tls_destroy(&tls);
    arena_destroy(&w.arena);
}

/* --- scenes --- */

static void echo(struct world *w)
{
    size_t len = (size_t)5 << 20;
    struct slice body = slice_of(arena_calloc(w->arena, 1, len), len);
    struct fetch_request request = {"PUT", "/echo?x-note", "X-Note: a/b\r\n", .body = body};
    struct fetch_result result = ask(w, request);
    ASSERT(result.status == 418 && slice_eq(result.body, body));
    ASSERT(strcmp(http_fields_get(result.fields, "Content-Type"), "a/b") == 0);
    request.method = "HEAD";
    result = ask(w, request);
    ASSERT(result.err == OK && result.body.len == 0);
    request.method = "POST";
    request.body_bytes_max = len - 1;
    ASSERT(ask(w, request).err == ERR_LIMIT);
}

static void test_bodies_go_both_ways_within_their_limit(void **state)
{
    (void)state;
    play(echo, false);
    play(echo, true);
}

static void time_out(struct world *w)
{
    (void)get(w, "/remote"); /* with a connection the request is sent at once */
    ASSERT(ask(w, (struct fetch_request){.url = "/never", .timeout_ms = 5}).err == ERR_DEADLINE);
    task_await(w->task, &w->gone);
}

static void test_a_timeout_tells_the_handler(void **state)
{
    (void)state;
    play(time_out, false);
    play(time_out, true);
}

static void on_data(void *arg, struct slice piece)
{
    ((struct world *)arg)->n_received += piece.len;
}

static void on_done(void *arg, const struct fetch_result *result)
{
    struct world *w = arg;
    ASSERT(result->err == OK);
    w->done = true;
    task_wake(w->task);
}

static void pause_and_go_on(struct world *w)
{
    static const struct fetch_callbacks callbacks = {.data = on_data, .done = on_done};
    w->call =
        fetch_start(w->client, &(struct fetch_request){.url = url_of(w, "/long")}, &callbacks, w);
    fetch_client_destroy(&w->client);
    fetch_pause(w->call, true);
    for (unsigned i = 0; i < 2000; i++) {
        task_yield(w->task);
    }
    ASSERT(w->n_received == 0 && w->n_sent < LONG_BYTES);
    fetch_pause(w->call, false);
    task_await(w->task, &w->done);
    ASSERT(w->n_received == LONG_BYTES);
}

static void test_a_pause_holds_the_sender_and_a_call_outlives_its_client(void **state)
{
    (void)state;
    play(pause_and_go_on, false);
    play(pause_and_go_on, true);
}

static void cancel_on_data(void *arg, struct slice piece)
{
    (void)piece;
    struct world *w = arg;
    ASSERT(w->call != NULL);
    fetch_cancel(&w->call);
}

static void cancel(struct world *w)
{
    static const struct fetch_callbacks callbacks = {.data = cancel_on_data, .done = on_done};
    w->call =
        fetch_start(w->client, &(struct fetch_request){.url = url_of(w, "/long")}, &callbacks, w);
    task_await(w->task, &w->gone);
    ASSERT(!w->done);
}

static void test_a_callback_may_cancel_its_call(void **state)
{
    (void)state;
    play(cancel, false);
    play(cancel, true);
}

static void on_switched(void *arg, int status, struct slice fields)
{
    (void)fields;
    struct world *w = arg;
    ASSERT(status == 101);
    w->done = true;
    task_wake(w->task);
}

static void wind_up(struct world *w)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_switched, .data = on_data, .done = on_done};
    const struct fetch_request request = {.url = url_of(w, "/tunnel"), .headers = UPGRADE_LINES};
    w->call = fetch_start(w->client, &request, &callbacks, w);
    task_await(w->task, &w->done);
    fetch_send(w->call, slice_of(arena_calloc(w->arena, 1, LONG_BYTES), LONG_BYTES));
    fetch_wind_up(w->task, &w->call, true);
    task_await(w->task, &w->gone);
    ASSERT(w->n_received == LONG_BYTES);
}

static void test_a_server_that_ends_its_output_gets_the_rest_of_a_tunnel(void **state)
{
    (void)state;
    play(wind_up, false);
}

static void reuse(struct world *w)
{
    const char *first = get(w, "/remote");
    ASSERT(strcmp(get(w, "/remote"), first) == 0);
    struct fetch_request upgrade = {.url = "/remote", .headers = "Connection: Upgrade\r\n"};
    ASSERT(!slice_eq(ask(w, upgrade).body, slice_str(first)));
    w->n_drops = 1;
    ASSERT(ask(w, (struct fetch_request){.url = "/remote"}).status == 200);
    w->n_drops = 1;
    ASSERT(ask(w, (struct fetch_request){.method = "POST", .url = "/remote"}).err == ERR_IO);
}

static void test_connections_are_kept_and_only_safe_requests_are_repeated(void **state)
{
    (void)state;
    play(reuse, false);
}

static bool refuse_all(const struct sockaddr *address)
{
    (void)address;
    return false;
}

static void verify_server(struct world *w)
{
    struct slice ca = file_text(w, "ca.pem");
    use_client(w, (struct fetch_config){.ca_pem = file_text(w, "other.pem")});
    ASSERT(strstr(get(w, "/echo"), "x509: certificate signed by unknown authority") != NULL);
    ASSERT(ask(w, (struct fetch_request){.url = "/echo"}).err == ERR_AUTH_FAILED);
    use_client(w, (struct fetch_config){.ca_pem = ca, .server_name = "common.test"});
    ASSERT(strstr(get(w, "/echo"), "not valid for common.test") != NULL);
    use_client(w, (struct fetch_config){.ca_pem = ca, .server_name = "hook.test"});
    ASSERT(get(w, "/echo")[0] == '\0');
    use_client(w, (struct fetch_config){.ca_pem = ca, .server_name = "hook.test."});
    ASSERT(get(w, "/echo")[0] == '\0');
    use_client(w, (struct fetch_config){.ca_pem = ca, .server_name = "hook.svc"});
    ASSERT(get(w, "/echo")[0] == '\0');
    struct fetch_config either = {
        .ca_pem = ca, .server_name = "192.0.2.9", .alternative_name = "hook.test"};
    use_client(w, either);
    ASSERT(get(w, "/echo")[0] == '\0');
    either.ca_pem = file_text(w, "other.pem");
    use_client(w, either);
    ASSERT(strstr(get(w, "/echo"), "unknown authority") != NULL);
    either.ca_pem = ca;
    either.alternative_name = "common.test";
    use_client(w, either);
    ASSERT(strstr(get(w, "/echo"), "not valid for 192.0.2.9") != NULL);
    either.alternative_name = "hook.svc"; /* a wildcard does not count for this name */
    use_client(w, either);
    ASSERT(strstr(get(w, "/echo"), "not valid for 192.0.2.9") != NULL);
    either.server_name = NULL;
    use_client(w, either);
    ASSERT(get(w, "/echo")[0] == '\0');
    use_client(w, (struct fetch_config){.ca_pem = file_text(w, "rotation.pem")});
    ASSERT(get(w, "/echo")[0] == '\0');
    use_client(w, (struct fetch_config){.ca_pem = file_text(w, "namesake.pem")});
    ASSERT(strstr(get(w, "/echo"), "x509: certificate signed by unknown authority") != NULL);
    use_client(w, (struct fetch_config){.insecure = true});
    ASSERT(get(w, "/echo")[0] == '\0');
    ASSERT(ask(w, (struct fetch_request){.url = "/echo", .allows = refuse_all}).err == ERR_PERM);
}

static void test_the_server_is_verified(void **state)
{
    (void)state;
    play(verify_server, false);
}

static unsigned n_handshake_steps;

__typeof__(SSL_connect) real_connect __asm__("__real_SSL_connect");
__typeof__(SSL_connect) counted_connect __asm__("__wrap_SSL_connect");

int counted_connect(SSL *ssl)
{
    n_handshake_steps++;
    return real_connect(ssl);
}

static void judge_turn(uv_check_t *check)
{
    (void)check;
    ASSERT(n_handshake_steps <= SHAKES_PER_TURN);
    n_handshake_steps = 0;
}

static void count_answer(void *arg, const struct fetch_result *result)
{
    struct world *w = arg;
    ASSERT(result->err == OK && result->status == 200);
    w->done = ++w->n_received == BURST_CALLS;
    task_wake(w->task);
}

static void burst(struct world *w)
{
    static const struct fetch_callbacks callbacks = {.done = count_answer};
    static uv_check_t check;
    n_handshake_steps = 0;
    ASSERT(uv_check_init(loop_uv(w->loop), &check) == 0 && uv_check_start(&check, judge_turn) == 0);
    const struct fetch_request request = {.url = url_of(w, "/remote")};
    for (unsigned i = 0; i < BURST_CALLS; i++) {
        w->call = fetch_start(w->client, &request, &callbacks, w);
    }
    fetch_client_destroy(&w->client); /* the quota must last as long as the calls */
    task_await(w->task, &w->done);
    uv_close((uv_handle_t *)&check, NULL);
}

static void test_a_burst_of_handshakes_is_spread_over_turns(void **state)
{
    (void)state;
    play(burst, false);
}

/* Every name has three IPv6 addresses where nobody answers, and then the real one. */
static struct {
    uint16_t silent_port;
    resolve_done_fn *done;
} resolver;

static void on_resolved(void *arg, const struct resolved *real)
{
    struct resolved all = {.addresses[3] = real->addresses[0], .n = 4};
    for (size_t i = 0; i < 3; i++) {
        ASSERT(resolve_literal("::ffff:127.0.0.1", resolver.silent_port, &all.addresses[i]));
    }
    resolver.done(arg, &all);
}

__typeof__(resolve_host) real_resolve_host __asm__("__real_resolve_host");
__typeof__(resolve_host) wrapped_resolve_host __asm__("__wrap_resolve_host");

struct lookup *wrapped_resolve_host(struct uv_loop_s *loop, const char *host, uint16_t port,
                                    resolve_done_fn *done, void *arg)
{
    (void)host;
    resolver.done = done;
    return real_resolve_host(loop, "127.0.0.1", port, on_resolved, arg);
}

static void fall_back(struct world *w)
{
    struct host_address address;
    ASSERT(resolve_literal("127.0.0.1", 0, &address));
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    int filler = socket(AF_INET, SOCK_STREAM, 0); /* with a full queue the listener is silent */
    ASSERT(bind(listener, &address.any, address.len) == 0 && listen(listener, 0) == 0);
    ASSERT(getsockname(listener, &address.any, &address.len) == 0);
    ASSERT(connect(filler, &address.any, address.len) == 0);
    resolver.silent_port = ntohs(address.v4.sin_port);
    const struct fetch_request request = {
        .url = "/echo",
        .address = str_host_port(w->arena, "hook.test", http_server_port(w->server, 0)),
        .timeout_ms = 10000}; /* a webhook's default */
    ASSERT(ask(w, request).status == 418);
    close(filler);
    close(listener);
}

static void test_a_silent_ip_family_gives_way_to_the_other(void **state)
{
    (void)state;
    play(fall_back, false);
}

static void verify_client(struct world *w)
{
    static const struct {
        const char *cert, *key; /* NULL: the connection of the row before */
        const char *trusted;
        int64_t days;
        const char *expected;
    } rows[] = {
        {NULL, NULL, "ca.pem", 0, "no client certificate"},
        {"alice.pem", "alice.key", "ca.pem", 0, "alice"},
        {NULL, NULL, "other.pem", 0, "x509: unable to get local issuer"},
        {NULL, NULL, "namesake.pem", 0, "x509: unable to get local issuer"},
        {NULL, NULL, "ca.pem", 3, "x509: certificate has expired"},
        {NULL, NULL, "ca.pem", -3, "x509: certificate is not yet valid"},
        {NULL, NULL, "ca.pem", 0, "alice"},
        {"server.pem", "server.key", "ca.pem", 0, "extended key usage forbids"},
    };
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        if (rows[i].cert != NULL) {
            use_client(w, (struct fetch_config){.cert_pem = file_text(w, rows[i].cert),
                                                .key_pem = file_text(w, rows[i].key),
                                                .insecure = true});
        }
        ASSERT(http_authorities_create(file_text(w, rows[i].trusted), &w->trusted, NULL) == OK);
        w->now_s = (int64_t)(clock_wall_ns(clock_real()) / 1000000000u) + rows[i].days * DAY_S;
        ASSERT(strstr(get(w, "/identity"), rows[i].expected) != NULL);
        http_authorities_destroy(&w->trusted);
    }
}

static void test_a_client_certificate_is_judged_by_bundle_time_and_purpose(void **state)
{
    (void)state;
    play(verify_client, false);
}

static int make_certificates(void **state)
{
    char *dir = strdup("/tmp/pintle-fetch-XXXXXX");
    ASSERT(dir != NULL && mkdtemp(dir) != NULL && chdir(dir) == 0);
    struct authority ca = certs_authority("ca", NULL);
    struct authority between = certs_authority("between", &ca);
    struct authority other = certs_authority("other", NULL);
    const struct cert_spec server = {.name = "common.test",
                                     .sans = "IP:127.0.0.1,DNS:hook.test,DNS:*.svc",
                                     .usage = "serverAuth"};
    certs_write_authority(dir, "ca", &ca, NULL);
    struct authority namesake = certs_authority("ca", NULL);
    certs_write_authority(dir, "namesake", &namesake, NULL);
    certs_write_authority(dir, "rotation", &namesake, &ca);
    certs_authority_free(&namesake);
    certs_write_authority(dir, "other", &other, NULL);
    certs_make(dir, "server", &server, &ca, NULL);
    certs_make(dir, "alice", &(struct cert_spec){.name = "alice"}, &between, between.cert);
    certs_authority_free(&ca);
    certs_authority_free(&between);
    certs_authority_free(&other);
    *state = dir;
    return 0;
}

static int remove_certificates(void **state)
{
    files_remove(*state);
    free(*state);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_bodies_go_both_ways_within_their_limit),
        cmocka_unit_test(test_a_timeout_tells_the_handler),
        cmocka_unit_test(test_a_pause_holds_the_sender_and_a_call_outlives_its_client),
        cmocka_unit_test(test_a_callback_may_cancel_its_call),
        cmocka_unit_test(test_a_server_that_ends_its_output_gets_the_rest_of_a_tunnel),
        cmocka_unit_test(test_connections_are_kept_and_only_safe_requests_are_repeated),
        cmocka_unit_test(test_the_server_is_verified),
        cmocka_unit_test(test_a_burst_of_handshakes_is_spread_over_turns),
        cmocka_unit_test(test_a_silent_ip_family_gives_way_to_the_other),
        cmocka_unit_test(test_a_client_certificate_is_judged_by_bundle_time_and_purpose),
    };
    return cmocka_run_group_tests(tests, make_certificates, remove_certificates);
}
