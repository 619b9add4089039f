/* plain_port.c - bind, serve, and take a server off its loop. */
#include "controllers/client/plain_port.h"

#include <stdlib.h>
#include <unistd.h>

#include "base/text.h"
#include "base/url.h"

#define CLOSE_GRACE_MS 100u

struct closing {
    struct task *task;
    bool done;
};

static enum err bind_address(struct http_server *port, const char *address, struct err_ctx *ec)
{
    const char *colon = strrchr(address, ':');
    int64_t number = 0;
    if (colon == NULL || !str_to_int(colon + 1, &number) || number < 0 || number > UINT16_MAX) {
        return err_set(ec, ERR_INVALID, "\"%s\" is not host:port", address);
    }
    char *host = url_host_copy(address, NULL);
    const char *any = access("/proc/net/if_inet6", F_OK) == 0 ? "" : "0.0.0.0";
    bool is_any = str_in(host, STRINGS("", "0.0.0.0", "::"));
    enum err e = http_server_bind(port, is_any ? any : host, colon + 1, ec);
    free(host);
    return e;
}

enum err plain_port_open(struct loop *loop, const char *const *addresses,
                         struct http_handler handler, struct http_server **out, struct err_ctx *ec)
{
    struct http_server *port = http_server_create(&(struct http_config){
        .http = handler,
        .body_bytes_max = PLAIN_PORT_BODY_BYTES_MAX,
        .connections_max = PLAIN_PORT_CONNECTIONS_MAX,
    });
    for (; *addresses != NULL; addresses++) {
        enum err e = bind_address(port, *addresses, ec);
        if (e != OK) {
            http_server_destroy(&port);
            return e;
        }
    }
    http_server_serve(port, &loop, 1);
    *out = port;
    return OK;
}

static void on_closed(void *arg)
{
    struct closing *closing = arg;
    closing->done = true;
    task_wake(closing->task);
}

void plain_port_close(struct task *task, struct http_server **port)
{
    if (*port == NULL) {
        return;
    }
    struct closing closing = {.task = task};
    http_server_shutdown(*port, CLOSE_GRACE_MS, on_closed, &closing);
    task_await(task, &closing.done);
    task_yield(task); /* the rest of this turn */
    task_yield(task); /* one whole turn */
    http_server_detach(*port);
    http_server_destroy(port);
}

void plain_port_text(struct http_exchange *x, int status, const char *text)
{
    http_respond(x, status, "text/plain; charset=utf-8", NULL, slice_str(text));
}

void plain_port_metrics(struct http_exchange *x, struct metrics *metrics)
{
    struct bytes text = {0};
    metrics_render(metrics, &text);
    http_respond(x, 200, "text/plain; version=0.0.4; charset=utf-8", NULL, bytes_slice(&text));
    bytes_deinit(&text);
}
