/* dashboard.c - the command `dashboard`: a web server on loopback for one read-only page.
 *
 * Every path begins with a random token, which keeps other users of the host out. The token is not
 * in a cookie, because a browser sends cookies to all ports of a host. The Host header must name
 * loopback, which keeps out a web site whose own name resolves to it (DNS rebinding). Requests are
 * answered from the poller's latest answers, so none of them waits for a member.
 */
#include <inttypes.h>
#include <openssl/crypto.h>
#include <stdio.h>
#include <strings.h>
#include <sys/random.h>

#include "api/fetch/url.h"
#include "api/http/server.h"
#include "base/quote.h"
#include "base/text.h"
#include "raft/member/fitness.h"
#include "recovery/diagnosis/summary.h"
#include "tools/pintlectl/commands.h"
#include "tools/pintlectl/dashboard_files.h"
#include "tools/pintlectl/dashboard_poll.h"

#define TOKEN_BYTES 16U
#define CONNECTIONS_MAX 256U
#define BODY_BYTES_MAX 1024U /* no valid request has a body */
#define FOLLOW_EVERY_MS 100U
#define PATIENCE_MS 2500U /* a member whose last status is older counts as silent */
#define ARENA_BYTES 4096U

#define HEADERS                                                                                    \
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; "           \
    "img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; "                    \
    "frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'\r\n"         \
    "Cache-Control: no-store\r\n"                                                                  \
    "Cross-Origin-Opener-Policy: same-origin\r\n"                                                  \
    "Cross-Origin-Resource-Policy: same-origin\r\n"                                                \
    "Referrer-Policy: no-referrer\r\n"                                                             \
    "X-Content-Type-Options: nosniff\r\n"

struct dashboard {
    struct loop_timer timer; /* first, so that its callback finds the rest */
    struct poller *poller;
    const char *root; /* "/TOKEN/" */
    int64_t port;     /* of --port; 0: any */
};

/* Whether a Host header names loopback. Its port is not checked, because a browser that connects
 * through an SSH tunnel may use another port. */
static bool is_loopback_name(const char *host)
{
    struct fetch_address address;
    return fetch_address_parse(slice_str(host), 80, &address) &&
           (str_eq(address.host, "127.0.0.1") || str_eq(address.host, "::1") ||
            strcasecmp(address.host, "localhost") == 0);
}

static bool is_from_the_page(const struct http_request *r)
{
    const char *scheme = "http://";
    return is_loopback_name(r->host) &&
           (r->origin[0] == '\0' ||
            (str_starts(r->origin, scheme) && str_eq(r->origin + strlen(scheme), r->host)));
}

static bool has_token(const struct dashboard *d, const char *path)
{
    size_t len = strlen(d->root);
    return strlen(path) >= len && CRYPTO_memcmp(path, d->root, len) == 0;
}

static void refuse(struct http_exchange *x, int status, const char *headers, const char *why)
{
    http_respond(x, status, "text/plain; charset=utf-8", headers, slice_str(why));
}

static void add_causes(struct bytes *out)
{
    bytes_add_str(out, "\"causes\":[");
    for (enum unfit cause = FIT + 1; cause < UNFIT_CAUSES; cause++) {
        bytes_printf(out, "%s{\"name\":\"%s\",\"text\":", cause > FIT + 1 ? "," : "",
                     unfit_name(cause));
        quote_json(out, slice_str(unfit_text(cause)));
        bytes_add_str(out, ",\"next_step\":");
        quote_json(out, slice_str(unfit_next_step(cause)));
        bytes_add_str(out, "}");
    }
    bytes_add_str(out, "]");
}

static void send_state(struct dashboard *d, struct http_exchange *x)
{
    struct bytes json = {0};
    struct arena *a = xarena_create(ARENA_BYTES);
    const struct store_view view = poller_view(d->poller, a, PATIENCE_MS);
    bytes_printf(&json, "{\"wall_s\":%" PRId64 ",\"port\":%" PRId64 ",", view.facts->wall_s,
                 d->port);
    store_summary_json(&json, &view, store_findings_of(a, &view));
    arena_destroy(&a);
    bytes_add_str(&json, ",");
    add_causes(&json);
    bytes_add_str(&json, ",");
    poller_json(d->poller, &json);
    bytes_add_str(&json, "}");
    http_respond(x, 200, "application/json", HEADERS, bytes_slice(&json));
    bytes_deinit(&json);
}

static const char *content_type(const char *name)
{
    return str_ends(name, ".js")    ? "text/javascript; charset=utf-8"
           : str_ends(name, ".css") ? "text/css; charset=utf-8"
           : str_ends(name, ".svg") ? "image/svg+xml"
                                    : "text/html; charset=utf-8";
}

static void send_file(struct http_exchange *x, const char *name)
{
    for (const struct dashboard_file *file = dashboard_files; file->name != NULL; file++) {
        if (str_eq(file->name, name)) {
            http_respond(x, 200, content_type(name), HEADERS, file->content);
            return;
        }
    }
    refuse(x, 404, HEADERS, "There is no such page.\n");
}

static void on_request(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct dashboard *d = arg;
    if (!is_from_the_page(r) || !has_token(d, r->path)) {
        refuse(x, 403, HEADERS, "Open the whole address that `pintlectl dashboard` printed.\n");
        return;
    }
    const char *name = r->path + strlen(d->root);
    if (!str_in(r->method, STRINGS("GET", "HEAD"))) {
        refuse(x, 405, HEADERS "Allow: GET, HEAD\r\n", "The dashboard is read-only.\n");
    } else if (str_eq(name, "state")) {
        send_state(d, x);
    } else {
        send_file(x, name[0] == '\0' ? "index.html" : name);
    }
}

static void on_timer(struct loop *loop, struct loop_timer *timer)
{
    poller_follow_members(((struct dashboard *)timer)->poller);
    loop_timer_set(loop, timer, loop_now_ms(loop) + FOLLOW_EVERY_MS);
}

static const char *make_root(struct arena *a)
{
    uint8_t token[TOKEN_BYTES];
    ASSERT(getrandom(token, sizeof(token), 0) == sizeof(token));
    return str_printf(a, "/%s/", str_hex(a, slice_of(token, sizeof(token))));
}

/* It runs until a signal ends the process: there is nothing to save. */
int dashboard_run(struct ctl *ctl)
{
    ctl_configure(ctl);
    if ((uint64_t)flag_number(&ctl->flags, OPT_PORT) > UINT16_MAX) {
        ctl_fail(EXIT_BAD_ARGS, "--port must be at most %u", UINT16_MAX);
    }
    struct dashboard d = {.timer.fire = on_timer,
                          .root = make_root(ctl->arena),
                          .port = flag_number(&ctl->flags, OPT_PORT)};
    const struct http_config config = {.http = {.handle = on_request, .arg = &d},
                                       .body_bytes_max = BODY_BYTES_MAX,
                                       .connections_max = CONNECTIONS_MAX};
    struct http_server *server = http_server_create(&config);
    struct err_ctx ec = {{0}};
    const char *port = str_printf(ctl->arena, "%" PRId64, d.port);
    if (http_server_bind(server, "127.0.0.1", port, &ec) != OK) {
        ctl_fail(EXIT_ERROR, "%s", ec.text);
    }
    d.poller = poller_start(ctl);
    struct loop *loop = loop_create(0);
    http_server_serve(server, &loop, 1);
    on_timer(loop, &d.timer);
    (void)printf("http://127.0.0.1:%u%s\n", http_server_port(server, 0), d.root);
    (void)fflush(stdout);
    (void)fputs("Open this address in a browser, and keep it private. Ctrl-C stops the page.\n",
                stderr);
    loop_run(loop);
    return 0;
}
