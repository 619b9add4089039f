/* http_get.c - the GET of a probe or hook, on a new connection and without a certificate check. */
#include <strings.h>

#include "api/fetch/url.h"
#include "api/http/fields.h"
#include "base/url_reference.h"
#include "controllers/kubelet/run/job.h"

#define REDIRECTS_MAX 10u
#define BODY_BYTES_MAX 10240u /* then the rest is not waited for */

struct get {
    struct pod_job *job;
    struct fetch_call *call;
    struct pod_http_answer answer;
    const char *location;
    struct bytes body;
    bool done;
};

static void on_head(void *arg, int status, struct slice fields)
{
    struct get *get = arg;
    get->answer.status = status;
    get->location = str_copy(get->job->a, http_fields_get(fields, "location"));
}

static void on_data(void *arg, struct slice piece)
{
    struct get *get = arg;
    bytes_add(&get->body, piece.data, MIN(piece.len, BODY_BYTES_MAX - get->body.len));
    if (get->body.len == BODY_BYTES_MAX) {
        fetch_cancel(&get->call);
        get->done = true;
        task_wake(get->job->task);
    }
}

static void on_done(void *arg, const struct fetch_result *result)
{
    struct get *get = arg;
    get->call = NULL;
    get->answer.fault = result->err != OK ? str_copy(get->job->a, result->error) : NULL;
    get->answer.lacks_tls = result->err == ERR_CORRUPT;
    get->done = true;
    task_wake(get->job->task);
}

static void set_headers(const struct pod_job *job, const struct val *spec,
                        struct fetch_request *request)
{
    struct bytes lines = {0};
    bool has_agent = false;
    bool has_accept = false;
    VAL_EACH (header, val_get(spec, "httpHeaders")) {
        const char *name = str_lower(job->a, val_str(header, "name"));
        has_agent |= str_eq(name, "user-agent");
        has_accept |= str_eq(name, "accept");
        bool removed = val_str(header, "value")[0] == '\0' &&
                       str_in(name, STRINGS("user-agent", "accept", "host"));
        if (!removed && str_eq(name, "host")) {
            request->host = url_reference_escape(job->a, val_str(header, "value"));
        } else if (!removed && !str_in(name, STRINGS("content-length", "transfer-encoding"))) {
            http_lines_add(&lines, val_str(header, "name"), val_str(header, "value"));
        }
    }
    if (!has_agent) {
        http_lines_add(&lines, "User-Agent",
                       job->action.kind == POD_PROBE ? "kube-probe/1.36" : "kube-lifecycle/1.36");
    }
    if (!has_accept) {
        http_lines_add(&lines, "Accept", "*/*");
    }
    http_lines_add(&lines, "Connection", "close");
    request->headers = str_take_bytes(job->a, &lines);
}

/* Go on to where a redirect leads. Returns false for any other answer, and for another host. */
static bool follow(struct arena *a, struct fetch_request *request, int status, const char *location)
{
    if (location[0] == '\0' ||
        !((status >= 301 && status <= 303) || status == 307 || status == 308)) {
        return false;
    }
    struct fetch_url from;
    struct fetch_url to;
    const char *next = url_reference_resolve(a, request->url, location);
    if (!fetch_url_parse(request->url, &from) || !fetch_url_parse(next, &to) ||
        strcasecmp(from.address.host, to.address.host) != 0) {
        return false;
    }
    request->url = next;
    request->host = url_reference_has_scheme(location) ? NULL : request->host;
    return true;
}

struct pod_http_answer pod_job_http_get(struct pod_job *job, const struct val *get,
                                        const char *address, int64_t timeout_s)
{
    static const struct fetch_callbacks callbacks = {
        .head = on_head, .data = on_data, .done = on_done};
    struct arena *a = job->a;
    struct node_pods *pods = job->k->pods;
    struct err_ctx ec = {0};
    if (pods->http == NULL &&
        fetch_client_create(job->k->loop, &(struct fetch_config){.insecure = true}, &pods->http,
                            &ec) != OK) {
        return (struct pod_http_answer){.fault = str_copy(a, ec.text)};
    }
    struct fetch_request request = {
        .url = str_printf(a, "%s://%s%s", val_str_is(get, "scheme", "HTTPS") ? "https" : "http",
                          address, url_reference_target(a, val_str(get, "path"))),
        .head_bytes_max = (size_t)10 << 20, /* as in Go's client */
    };
    set_headers(job, get, &request);
    uint64_t end_ms =
        timeout_s > 0 ? loop_now_ms(job->k->loop) + (uint64_t)timeout_s * 1000 : UINT64_MAX;
    struct pod_http_answer failure = {.fault = "stopped after 10 redirects"};
    for (unsigned i = 0; i < REDIRECTS_MAX; i++) {
        struct get one = {.job = job, .location = ""};
        one.call = fetch_start(pods->http, &request, &callbacks, &one);
        task_await_either(job->task, &one.done, &job->canceled,
                          end_ms - MIN(end_ms, loop_now_ms(job->k->loop)));
        fetch_cancel(&one.call);
        const char *body = str_take_bytes(a, &one.body);
        one.answer.fault = one.done ? one.answer.fault : "context deadline exceeded";
        if (one.answer.status == 0) {
            failure = one.answer;
            break;
        }
        if (!follow(a, &request, one.answer.status, one.location)) {
            return (struct pod_http_answer){
                .status = one.answer.status, .body_fault = one.answer.fault, .body = body};
        }
    }
    failure.fault = str_printf(a, "Get \"%s\": %s", request.url, failure.fault);
    return failure;
}
