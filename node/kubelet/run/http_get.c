/* http_get.c - the GET of a probe or hook, on a new connection and without a certificate check. */
#include "api/http/fields.h"
#include "node/kubelet/run/http_action.h"
#include "node/kubelet/run/job.h"

#define BODY_BYTES_MAX 10240u /* then the rest is not waited for */
#define TIMEOUT "context deadline exceeded (Client.Timeout"

struct get {
    struct pod_job *job;
    struct fetch_call *call;
    struct pod_http_answer answer;
    struct fetch_trail *trail;
    struct bytes body;
    bool redirects, done;
};

static void end_early(struct get *get)
{
    fetch_cancel(&get->call);
    get->done = true;
    task_wake(get->job->task);
}

/* The body of a redirect does not count, and neither does that of a 101, which has no end. */
static void on_head(void *arg, int status, struct slice fields)
{
    struct get *get = arg;
    get->answer.status = status;
    get->redirects =
        fetch_trail_follow(get->job->a, get->trail, status, http_fields_get(fields, "location"));
    if (get->redirects || get->trail->fault != NULL || status == 101) {
        end_early(get);
    }
}

static void on_data(void *arg, struct slice piece)
{
    struct get *get = arg;
    bytes_add(&get->body, piece.data, MIN(piece.len, BODY_BYTES_MAX - get->body.len));
    if (get->body.len == BODY_BYTES_MAX) {
        end_early(get);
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
    struct fetch_trail trail =
        http_action_begin(a, get, address, job->action.kind == POD_PROBE ? "probe" : "lifecycle");
    uint64_t end_ms =
        timeout_s > 0 ? loop_now_ms(job->k->loop) + (uint64_t)timeout_s * 1000 : UINT64_MAX;
    struct get one;
    do {
        one = (struct get){.job = job, .trail = &trail};
        one.call = fetch_start(pods->http, &trail.request, &callbacks, &one);
        task_await_either(job->task, &one.done, &job->canceled,
                          end_ms - MIN(end_ms, loop_now_ms(job->k->loop)));
        fetch_cancel(&one.call);
    } while (one.redirects);
    const char *body = str_take_bytes(a, &one.body);
    if (one.answer.status != 0 && trail.fault == NULL) {
        return (struct pod_http_answer){
            .status = one.answer.status,
            .body_fault = one.done ? one.answer.fault
                                   : TIMEOUT " or context cancellation while reading body)",
            .body = body};
    }
    const char *fault = one.done ? one.answer.fault : TIMEOUT " exceeded while awaiting headers)";
    return (struct pod_http_answer){
        .fault = str_printf(a, "Get \"%s\": %s", trail.request.url, str_or(trail.fault, fault)),
        .lacks_tls = one.answer.lacks_tls};
}
