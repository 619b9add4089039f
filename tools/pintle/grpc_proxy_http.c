/* grpc_proxy_http.c - see grpc_proxy_http.h. */
#include "tools/pintle/grpc_proxy_http.h"

#include <stdlib.h>
#include <string.h>

#include "api/fetch/fetch.h"
#include "api/fetch/revoked.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/quote.h"
#include "base/vfs.h"

#define FETCHES_MAX 8u                     /* of /metrics at a time; more: 503 */
#define FETCH_BYTES_MAX (64u * 1024u * 1024u) /* of a page; a longer one is cut off and refused */
#define FETCH_MS 30000u
#define PEM_BYTES_MAX (4u * 1024u * 1024u)

static const char plain_text[] = "text/plain; charset=utf-8";

static void fail(struct http_exchange *x, int status, const char *text)
{
    http_respond(x, status, plain_text, "X-Content-Type-Options: nosniff\r\n", slice_str(text));
}

/* --- /metrics ---------------------------------------------------------------------------------------------------- */

struct fetch {
    struct proxy_pages *pages;
    struct http_exchange *exchange;
};

static void on_fetched(void *arg, const struct fetch_result *result)
{
    struct fetch *f = arg;
    if (result->err == OK) {
        http_respond(f->exchange, 200, "text/plain; version=0.0.4", NULL, result->body);
    } else {
        fail(f->exchange, 500, "Internal server error\n");
    }
    f->pages->n_fetches--;
    free(f);
}

/* The files are read for each request, so renewed certificates take effect. */
static enum err create_client(const struct proxy_pages *p, struct loop *loop,
                              struct fetch_client **out, struct err_ctx *ec)
{
    const char *const paths[] = {p->ca, p->cert, p->key};
    struct bytes pem[ARRAY_LEN(paths)] = {{0}};
    bool has_files = p->ca[0] != '\0' && p->cert[0] != '\0' && p->key[0] != '\0';
    enum err e = OK;
    for (size_t i = 0; e == OK && i < ARRAY_LEN(paths); i++) {
        e = paths[i][0] != '\0' ? vfs_read_file(vfs_real(), paths[i], PEM_BYTES_MAX, &pem[i], ec) : OK;
    }
    const struct fetch_config config = {.ca_pem = bytes_slice(&pem[0]),
                                        .cert_pem = bytes_slice(&pem[1]),
                                        .key_pem = bytes_slice(&pem[2]),
                                        .insecure = !has_files && p->skip_verify};
    e = e != OK ? e : fetch_client_create(loop, &config, out, ec);
    if (e == OK && p->crl[0] != '\0') {
        e = fetch_client_refuse_revoked(*out, p->crl, ec);
        if (e != OK) {
            fetch_client_destroy(out);
        }
    }
    for (size_t i = 0; i < ARRAY_LEN(pem); i++) {
        bytes_deinit(&pem[i]);
    }
    return e;
}

static void metrics_of_server(struct proxy_pages *p, struct http_exchange *x)
{
    static const struct fetch_callbacks callbacks = {.done = on_fetched};
    if (p->n_fetches >= FETCHES_MAX) {
        fail(x, 503, "too many requests\n");
        return;
    }
    struct fetch_client *client = NULL;
    struct err_ctx ec = {{0}};
    if (create_client(p, http_exchange_loop(x), &client, &ec) != OK) {
        log_warn(p->log, "cannot fetch the server's metrics", F_STR("error", ec.text));
        fail(x, 500, "Internal server error\n");
        return;
    }
    bool has_scheme = strstr(p->endpoint, "://") != NULL;
    const char *scheme = has_scheme ? "" : http_exchange_is_secure(x) ? "https://" : "http://";
    char *url = xasprintf("%s%s/metrics", scheme, p->endpoint);
    struct fetch *f = xalloc(sizeof(*f));
    *f = (struct fetch){p, x};
    p->n_fetches++;
    const struct fetch_request request = {
        .url = url, .timeout_ms = FETCH_MS, .body_bytes_max = FETCH_BYTES_MAX, .may_use_proxy = p->use_proxy};
    (void)fetch_start(client, &request, &callbacks, f);
    fetch_client_destroy(&client);
    free(url);
}

/* --- health ------------------------------------------------------------------------------------------------------- */

struct probe {
    struct proxy_pages *pages;
    struct http_exchange *exchange;
};

static void on_health(void *arg, const char *reason)
{
    struct probe *probe = arg;
    struct proxy_pages *p = probe->pages;
    struct bytes b = {0};
    bool healthy = reason[0] == '\0';
    bytes_printf(&b, "{\"health\":\"%s\",\"reason\":", healthy ? "true" : "false");
    quote_json(&b, slice_str(reason));
    bytes_add_str(&b, "}");
    counter_add(healthy ? p->success : p->failures, 1);
    if (healthy) {
        http_respond(probe->exchange, 200, plain_text, NULL, bytes_slice(&b));
    } else {
        bytes_add(&b, "", 1);
        log_warn(p->log, "/health error", F_STR("output", (const char *)b.data), F_INT("status-code", 503));
        b.data[b.len - 1] = '\n';
        http_respond(probe->exchange, 503, plain_text, "X-Content-Type-Options: nosniff\r\n", bytes_slice(&b));
    }
    bytes_deinit(&b);
    free(probe);
}

static void health(struct proxy_pages *p, struct http_exchange *x, const struct http_request *r, bool through_proxy)
{
    if (strcmp(r->method, "GET") != 0) {
        http_respond(x, 405, plain_text, "Allow: GET\r\nX-Content-Type-Options: nosniff\r\n", slice_str("Method Not Allowed\n"));
        log_warn(p->log, "/health error", F_INT("status-code", 405));
        return;
    }
    struct probe *probe = xcalloc(1, sizeof(*probe));
    probe->pages = p;
    probe->exchange = x;
    proxy_check(p->proxy, through_proxy, on_health, probe);
}

/* --- all ------------------------------------------------------------------------------------------------------------ */

static void handle(void *arg, struct http_exchange *x, const struct http_request *r)
{
    struct proxy_pages *p = arg;
    if (strcmp(r->path, "/metrics") == 0) {
        metrics_of_server(p, x);
    } else if (strcmp(r->path, "/health") == 0) {
        health(p, x, r, false);
    } else if (strcmp(r->path, "/proxy/health") == 0) {
        health(p, x, r, true);
    } else if (strcmp(r->path, "/proxy/metrics") == 0) {
        struct bytes b = {0};
        metrics_render(p->metrics, &b);
        http_respond(x, 200, "text/plain; version=0.0.4; charset=utf-8; escaping=underscores", NULL, bytes_slice(&b));
        bytes_deinit(&b);
    } else {
        fail(x, 404, "404 page not found\n");
    }
}

struct http_handler proxy_pages_handler(struct proxy_pages *pages)
{
    pages->success = metrics_counter(pages->metrics, "etcd_server_health_success", "Health requests that were answered as healthy.", NULL);
    pages->failures = metrics_counter(pages->metrics, "etcd_server_health_failures", "Health requests that were answered as unhealthy.", NULL);
    return (struct http_handler){.handle = handle, .arg = pages};
}
