/* handlers.c - probes and lifecycle hooks. */
#include <inttypes.h>
#include <strings.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/kube/object/words.h"
#include "api/kube/rpc/dial.h"
#include "node/kubelet/pod/environment.h"
#include "node/kubelet/run/job.h"
#include "node/kubelet/run/probe_counts.h"

#define OUTPUT_BYTES_MAX 10240 /* of each stream of a command, in a message */
#define PROBE_TRIES_MAX 3u     /* in a row, while a probe gives neither a success nor a failure */

static const char *const health_states[] = {"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN",
                                            NULL};
static const struct rpc_field health_request[] = {RPC_ONE(1, "service", STRING), {0}};
static const struct rpc_field health_reply[] = {RPC_CHOICE(1, "status", health_states), {0}};
static const struct rpc_method health_check = {"/grpc.health.v1.Health/Check", health_request,
                                               health_reply};

static const char *const probe_titles[POD_N_PROBES] = {"Startup", "Liveness", "Readiness"};
static const char no_address[] = "the port or the pod's address is unknown";

/* "host:port", or NULL. */
static const char *address_of(const struct pod_job *job, const struct val *handler)
{
    const char *host =
        val_has(handler, "host") ? val_str(handler, "host") : val_str(job->pod, "status.podIP");
    int64_t port = val_int(handler, "port");
    if (port == 0 && !str_to_int(val_str(handler, "port"), &port)) {
        port = val_int(val_find(val_get(job->container, "ports"), "name", val_str(handler, "port")),
                       "containerPort");
    }
    /* With a slash it would name a socket or a path. */
    if (host[0] == '\0' || strchr(host, '/') != NULL || port <= 0 || port > UINT16_MAX) {
        return NULL;
    }
    return str_host_port(job->a, host, port);
}

static struct rpc_result execute(struct pod_job *job, const char *id, const struct val *words,
                                 int64_t timeout_s)
{
    struct val *request = pod_job_request(job, "container_id", id);
    val_set(job->a, request, "cmd", val_clone(job->a, words));
    val_set_int(job->a, request, "timeout", timeout_s);
    uint64_t limit_ms =
        (uint64_t)timeout_s * 1000 + setting_ms(job->k->settings, "runtimeRequestTimeout");
    struct rpc_options options = {.timeout_ms = timeout_s > 0 ? limit_ms : RPC_NO_TIMEOUT,
                                  .cancel = &job->canceled};
    return rpc_call_with(job->k->runtime, job->task, job->a, &cri_exec_sync, request, options);
}

static const char *output_of(struct arena *a, const struct val *reply)
{
    return str_printf(a, "%.*s%.*s", OUTPUT_BYTES_MAX, val_str(reply, "stdout"), OUTPUT_BYTES_MAX,
                      val_str(reply, "stderr"));
}

static const char *probe_exec(struct pod_job *job, const struct val *command, int64_t timeout_s)
{
    struct arena *a = job->a;
    struct val *literals = val_new_map(a);
    VAL_EACH (variable, val_get(job->container, "env")) {
        val_add(literals, val_str(variable, "name"), val_new_str(a, val_str(variable, "value")));
    }
    struct rpc_result result =
        execute(job, job->action.id, pod_expand_words(a, command, literals), timeout_s);
    if (result.code == RPC_DEADLINE_EXCEEDED) {
        return str_printf(a, "command timed out: %s timed out after %" PRId64 "s",
                          str_quote(a, words_join(a, command, " ")), timeout_s);
    }
    job->outcome.undecided = result.code != 0;
    return val_int(result.reply, "exit_code") != 0 ? output_of(a, result.reply) : result.error;
}

static const char *probe_tcp(struct pod_job *job, const char *address, int64_t timeout_s)
{
    const char *fault = NULL;
    int fd = rpc_dial(job->task, job->a, address, (uint64_t)timeout_s * 1000, &fault);
    if (fd >= 0) {
        close(fd);
    }
    return fault;
}

static const char *probe_grpc(struct pod_job *job, const char *address, const char *service,
                              int64_t timeout_s)
{
    struct rpc_channel *channel =
        rpc_channel_create(job->k->loop, address, (uint64_t)timeout_s * 1000);
    struct rpc_result result = rpc_call_with(channel, job->task, job->a, &health_check,
                                             pod_job_request(job, "service", service),
                                             (struct rpc_options){.cancel = &job->canceled});
    rpc_channel_destroy(&channel);
    if (result.code == RPC_UNAVAILABLE) {
        return str_printf(job->a,
                          "timeout: failed to connect service \"%s\" within %" PRId64 "s: %s",
                          address, timeout_s, result.description);
    }
    if (result.code != 0) {
        return str_printf(job->a, "error: health rpc probe failed: %s", result.error);
    }
    const char *state = val_str(result.reply, "status");
    return str_eq(state, "SERVING")
               ? NULL
               : str_printf(job->a, "service unhealthy (responded with \"%s\")", state);
}

static const char *probe_http(struct pod_job *job, const char *address, const struct val *get,
                              int64_t timeout_s)
{
    struct pod_http_answer answer = pod_job_http_get(job, get, address, timeout_s);
    if (answer.body_fault != NULL) { /* as upstream, whatever the status */
        job->outcome.undecided = true;
        return answer.body_fault;
    }
    if (answer.fault != NULL || answer.status / 100 == 2) {
        return answer.fault;
    }
    if (answer.status / 100 != 3) {
        return str_printf(job->a, "HTTP probe failed with statuscode: %d", answer.status);
    }
    POD_JOB_EVENT(job, "Warning", "ProbeWarning",
                  "%s probe warning: Probe terminated redirects, Response body: %s",
                  probe_titles[job->action.number], answer.body);
    return NULL;
}

static const char *run_probe(struct pod_job *job, const struct val *probe)
{
    int64_t timeout_s = MAX(1, val_int(probe, "timeoutSeconds"));
    if (val_has(probe, "exec")) {
        return probe_exec(job, val_at(probe, "exec.command"), timeout_s);
    }
    const struct val *get = val_at(probe, "httpGet");
    const struct val *grpc = val_at(probe, "grpc");
    const char *address =
        address_of(job, get != NULL ? get : val_at(probe, grpc != NULL ? "grpc" : "tcpSocket"));
    if (address == NULL) {
        job->outcome.undecided = true;
        return no_address;
    }
    if (get != NULL) {
        return probe_http(job, address, get, timeout_s);
    }
    return grpc != NULL ? probe_grpc(job, address, val_str(grpc, "service"), timeout_s)
                        : probe_tcp(job, address, timeout_s);
}

const char *pod_job_probe(struct pod_job *job)
{
    const char *fault = run_probe(job, job->action.object);
    for (unsigned i = 1; i < PROBE_TRIES_MAX && job->outcome.undecided && !job->canceled; i++) {
        job->outcome.undecided = false;
        fault = run_probe(job, job->action.object);
    }
    const char *result = fault == NULL ? "successful" : "failed";
    probe_counts_add(job->record, job->a, job->action.container, probe_titles[job->action.number],
                     job->outcome.undecided ? "unknown" : result);
    if (fault != NULL && !job->canceled) {
        POD_JOB_EVENT(
            job, "Warning", "Unhealthy", "%s probe %s: %s", probe_titles[job->action.number],
            job->outcome.undecided ? "errored and resulted in unknown state" : "failed", fault);
    }
    return fault;
}

/* Any answer will do. Hooks once ignored their scheme, so manifests name HTTPS for plain ports. */
static const char *hook_http(struct pod_job *job, const struct val *get, int64_t timeout_s)
{
    const char *address = address_of(job, get);
    if (address == NULL) {
        return no_address;
    }
    struct pod_http_answer answer = pod_job_http_get(job, get, address, timeout_s);
    if (!answer.lacks_tls || !val_str_is(get, "scheme", "HTTPS")) {
        return answer.fault;
    }
    struct val *plain = val_clone(job->a, get);
    val_remove(plain, "scheme");
    VAL_EACH (header, val_get(plain, "httpHeaders")) {
        if (strcasecmp(val_str(header, "name"), "Authorization") == 0) {
            val_detach(val_get(plain, "httpHeaders"), header);
        }
    }
    if (pod_job_http_get(job, plain, address, timeout_s).fault != NULL) {
        return answer.fault;
    }
    POD_JOB_EVENT(job, "Warning", "LifecycleHTTPFallback",
                  "The hook names HTTPS, but %s answers only without TLS", address);
    return NULL;
}

const char *pod_job_hook(struct pod_job *job, const char *id, const struct val *hook,
                         int64_t timeout_s)
{
    struct arena *a = job->a;
    if (val_has(hook, "sleep")) {
        task_await_for(job->task, &job->canceled,
                       (uint64_t)MIN(val_int(hook, "sleep.seconds"), INT32_MAX) * 1000);
        return NULL;
    }
    if (val_has(hook, "httpGet")) {
        return hook_http(job, val_get(hook, "httpGet"), timeout_s);
    }
    if (!val_has(hook, "exec")) {
        return "a hook has to be exec, httpGet or sleep";
    }
    const char *command = words_join(a, val_at(hook, "exec.command"), " ");
    struct rpc_result result = execute(job, id, val_at(hook, "exec.command"), 0);
    if (result.code == 0 && val_int(result.reply, "exit_code") == 0) {
        return NULL;
    }
    const char *cause = result.code != 0 ? result.error
                                         : str_printf(a, "command '%s' exited with %" PRId64 ": ",
                                                      command, val_int(result.reply, "exit_code"));
    return str_printf(a,
                      "Exec lifecycle hook ([%s]) for Container \"%s\" in Pod \"%s\" failed "
                      "- error: %s, message: %s",
                      command, job->action.container, pod_title(a, job->pod), cause,
                      str_quote(a, output_of(a, result.reply)));
}

const char *pod_job_pre_stop(struct pod_job *job)
{
    const char *fault = pod_job_hook(job, job->action.id, job->action.object, job->action.number);
    if (fault != NULL && !job->canceled) {
        POD_JOB_EVENT(job, "Warning", "FailedPreStopHook", "PreStopHook failed");
    }
    return fault;
}
