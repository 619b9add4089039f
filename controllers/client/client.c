/* client.c - add the server's address and the credentials to a call. */
#include "controllers/client/client.h"

#include <stdio.h>
#include <stdlib.h>

#include "api/kube/object/json.h"
#include "api/kube/schema/release.h"
#include "base/mem.h"
#include "controllers/frame/action.h"
#include "controllers/frame/records.h"

#define TOKEN_FILE_AGE_MS 60000u /* the kubelet replaces a pod's token long before it expires */
#define TLS_FILES_AGE_MS 1000u
#define SCRATCH_BYTES 2048u
/* What follows a program's name in client-go's user agent. Rules for audit events match on it. */
#ifdef __aarch64__
#define AGENT_SUFFIX "/" KUBE_VERSION " (linux/arm64) kubernetes/unknown"
#else
#define AGENT_SUFFIX "/" KUBE_VERSION " (linux/amd64) kubernetes/unknown"
#endif

static enum err read_token(struct kube_client *client, struct err_ctx *ec)
{
    struct arena *a = xarena_create(SCRATCH_BYTES);
    struct slice text;
    enum err e = str_read_file(a, client->config.token_file, &text, ec);
    if (e == OK) {
        free(client->token);
        client->token = xstrdup(str_trim(a, (const char *)text.data));
    }
    client->token_read_at_ms = loop_now_ms(client->loop);
    arena_destroy(&a);
    return e;
}

static enum err connect_both(struct loop *loop, const struct kubeconfig *config,
                             struct fetch_client **own, struct fetch_client **bare,
                             struct err_ctx *ec)
{
    struct fetch_config anonymous = config->tls;
    anonymous.cert_pem = anonymous.key_pem = (struct slice){0};
    enum err e = kubeconfig_connect(loop, config, own, ec);
    return e != OK ? e : fetch_client_create(loop, &anonymous, bare, ec);
}

enum err kube_client_connect(struct kube_client *client, const struct kubeconfig *config,
                             struct err_ctx *ec)
{
    client->config = *config;
    client->token = config->token != NULL ? xstrdup(config->token) : NULL;
    enum err e = config->token_file != NULL ? read_token(client, ec) : OK;
    return e != OK ? e : connect_both(client->loop, config, &client->own, &client->bare, ec);
}

void kube_client_reload(struct kube_client *client)
{
    struct kube_client_files *files = &client->files;
    const struct fetch_config *old = &client->config.tls;
    struct kubeconfig config = client->config;
    struct arena *a = xarena_create(SCRATCH_BYTES);
    struct err_ctx ec = {{0}};
    struct fetch_client *own = NULL;
    struct fetch_client *bare = NULL;
    files->read_at_ms = loop_now_ms(client->loop);
    bool changed =
        str_read_file(a, files->ca, &config.tls.ca_pem, &ec) == OK && config.tls.ca_pem.len > 0 &&
        str_read_file(a, files->certificate, &config.tls.cert_pem, &ec) == OK &&
        str_read_file(a, files->key, &config.tls.key_pem, &ec) == OK &&
        !(slice_eq(config.tls.ca_pem, old->ca_pem) && slice_eq(config.tls.cert_pem, old->cert_pem));
    if (changed && connect_both(client->loop, &config, &own, &bare, &ec) == OK) {
        fetch_client_destroy(&client->own);
        fetch_client_destroy(&client->bare);
        arena_destroy(&files->contents);
        client->own = own;
        client->bare = bare;
        client->config = config;
        files->contents = a;
        return;
    }
    fetch_client_destroy(&own);
    fetch_client_destroy(&bare);
    arena_destroy(&a);
}

void kube_client_connect_local(struct kube_client *client, struct http_handler handler)
{
    kube_client_connect_through(client, fetch_client_create_local(client->loop, handler));
}

void kube_client_connect_through(struct kube_client *client, struct fetch_client *transport)
{
    client->config.server = "";
    client->own = transport;
}

void kube_client_deinit(struct kube_client *client)
{
    fetch_client_destroy(&client->own);
    fetch_client_destroy(&client->bare);
    arena_destroy(&client->files.contents);
    free(client->token);
    records_clear(&client->series);
}

static struct fetch_request request_of(struct kube_client *client, const struct kube_call *call,
                                       struct arena *a)
{
    if (client->files.ca != NULL &&
        loop_now_ms(client->loop) - client->files.read_at_ms >= TLS_FILES_AGE_MS) {
        kube_client_reload(client);
    }
    if (client->config.token_file != NULL &&
        loop_now_ms(client->loop) - client->token_read_at_ms > TOKEN_FILE_AGE_MS) {
        (void)read_token(client, NULL); /* the last token stays in use */
    }
    struct bytes lines = {0};
    bytes_add_str(&lines, str_or(client->headers, ""));
    http_lines_add(&lines, "User-Agent",
                   str_printf(a, "%s" AGENT_SUFFIX, str_or(call->agent, client->agent)));
    http_lines_add(&lines, "Accept", str_or(call->accept, "application/json"));
    if (call->body.len > 0) {
        http_lines_add(&lines, "Content-Type", str_or(call->content_type, "application/json"));
    }
    if (call->user != NULL) {
        http_lines_add(&lines, "Impersonate-User", call->user);
    }
    if (call->token == NULL) {
        bytes_add_str(&lines, str_or(client->config.headers, ""));
    }
    const char *token = str_or(call->token, client->token);
    if (token != NULL) {
        http_lines_add(&lines, "Authorization", str_printf(a, "Bearer %s", token));
    }
    const struct kube_servers *servers = client->servers;
    const char *server = servers != NULL ? servers->urls[servers->current] : client->config.server;
    return (struct fetch_request){
        .method = call->method,
        .url = str_printf(a, "%s%s", str_or(call->server, server), call->path),
        .headers = str_take_bytes(a, &lines),
        .body = call->body,
        .timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : KUBE_CLIENT_TIMEOUT_MS,
        .head_timeout_ms = call->head_timeout_ms,
        .body_bytes_max = KUBE_CLIENT_REPLY_BYTES_MAX,
        .proxy = client->config.proxy,
    };
}

/* A server would take the certificate and ignore the token. */
static struct fetch_client *transport_for(const struct kube_client *client,
                                          const struct kube_call *call)
{
    return call->token != NULL && client->bare != NULL ? client->bare : client->own;
}

struct fetch_call *kube_client_start(struct kube_client *client, const struct kube_call *call,
                                     const struct fetch_callbacks *callbacks, void *arg)
{
    struct arena *a = xarena_create(SCRATCH_BYTES);
    struct fetch_request request = request_of(client, call, a);
    struct fetch_call *started = fetch_start(transport_for(client, call), &request, callbacks, arg);
    arena_destroy(&a);
    return started;
}

struct series {
    struct counter *requests;
    struct histogram *durations;
};

static void create_series(const struct kube_client *client, const char *method, const char *code,
                          struct series *series)
{
    static const double bounds[] = {0.005, 0.025, 0.1, 0.25, 0.5, 1, 2, 4, 8, 15, 30, 60};
    const char *scheme_end = strstr(client->config.server, "://");
    const char *host = scheme_end != NULL ? scheme_end + strlen("://") : "localhost";
    struct bytes labels = {0};
    struct arena *a = xarena_create(0);
    metrics_label(&labels, "host", host);
    const char *of_host = str_take_bytes(a, &labels);
    series->requests = metrics_counter(
        client->metrics, "rest_client_requests_total", "Requests to the API server.",
        str_printf(a, "code=\"%s\",%s,method=\"%s\"", code, of_host, method));
    series->durations = metrics_histogram_of(
        client->metrics, "rest_client_request_duration_seconds",
        "Time until the API server's answer, without watches.",
        str_printf(a, "%s,verb=\"%s\"", of_host, method), bounds, ARRAY_LEN(bounds));
    arena_destroy(&a);
}

static const struct series *series_of(struct kube_client *client, const char *method, int status)
{
    char key[32];
    (void)snprintf(key, sizeof(key), "%.16s %d", method, status);
    struct series *series = records_ensure(&client->series, key, sizeof(*series));
    if (series->requests == NULL) {
        create_series(client, method, status != 0 ? strchr(key, ' ') + 1 : "<error>", series);
    }
    return series;
}

void kube_client_count(struct kube_client *client, const char *method, int status)
{
    if (client->metrics != NULL) {
        counter_add(series_of(client, method, status)->requests, 1);
    }
}

void kube_client_measure(struct kube_client *client, const char *method,
                         const struct fetch_result *result, uint64_t started_ms)
{
    if (client->servers != NULL) {
        kube_servers_judge(client->servers, result->err == OK ? result->status : 0, started_ms,
                           loop_now_ms(client->loop));
    }
    if (client->metrics != NULL) {
        const struct series *series =
            series_of(client, str_or(method, "GET"), result->err == OK ? result->status : 0);
        counter_add(series->requests, 1);
        histogram_observe(series->durations,
                          (double)(loop_now_ms(client->loop) - started_ms) / 1000);
    }
}

const char *kube_client_error(struct arena *a, const struct fetch_result *result)
{
    if (result->err != OK) {
        return result->error;
    }
    if (result->status >= 200 && result->status < 300) {
        return NULL;
    }
    const char *message = val_str(kube_json_parse(a, result->body, NULL), "message");
    return message[0] != '\0' ? message : str_printf(a, "the server answered %d", result->status);
}

static const char *reason_of(struct arena *a, const struct fetch_result *result)
{
    if (result->err == OK) {
        return val_str(kube_json_parse(a, result->body, NULL), "reason");
    }
    if (result->err == ERR_AUTH_FAILED || result->err == ERR_CORRUPT) {
        return KUBE_REASON_TLS;
    }
    if (result->err == ERR_STOPPED) {
        return KUBE_REASON_REFUSED;
    }
    return result->err == ERR_NOT_FOUND ? KUBE_REASON_UNRESOLVED : "";
}

int kube_client_wait(struct kube_client *client, struct task *task, const struct kube_call *call,
                     struct arena *a, struct val **reply)
{
    struct fetch_request request = request_of(client, call, a);
    uint64_t started_ms = loop_now_ms(client->loop);
    struct fetch_result result = fetch_wait(task, transport_for(client, call), &request, a);
    if (call->server == NULL) {
        kube_client_measure(client, call->method, &result, started_ms);
    }
    if (call->answer_fields != NULL) {
        *call->answer_fields = result.fields;
    }
    const char *error = kube_client_error(a, &result);
    *reply = error == NULL ? kube_json_parse(a, result.body, NULL) : NULL;
    if (val_is(*reply, VAL_MAP)) {
        return result.status;
    }
    *reply = val_new_map(a);
    val_set_str(a, *reply, "message", str_or(error, "the answer is no JSON object"));
    val_set_str(a, *reply, "reason", reason_of(a, &result));
    return result.err == OK && error != NULL ? result.status : 0;
}

struct api_reply kube_client_call(struct kube_client *client, struct task *task, struct arena *a,
                                  const char *method, const char *path, const struct val *body)
{
    const struct kube_call call = {
        .method = method,
        .path = path,
        .content_type = str_eq(method, "PATCH") ? ACTION_STRATEGIC_PATCH : NULL,
        .body = slice_str(body != NULL ? kube_json_text(a, body) : ""),
        .timeout_ms = KUBE_CLIENT_CALL_MS,
    };
    struct val *answer = NULL;
    int code = kube_client_wait(client, task, &call, a, &answer);
    return code / 100 == 2 ? (struct api_reply){.code = code, .object = answer}
                           : (struct api_reply){NULL, val_str(answer, "message"), code,
                                                val_str(answer, "reason")};
}
