/* perform.c - from a pod's answer to a verdict, by the rules of upstream's kubelet. */
#include "node/kubelet/probe/perform.h"

#include <inttypes.h>
#include <strings.h>
#include <unistd.h>

#include "api/kube/rpc/dial.h"
#include "api/kube/rpc/rpc.h"
#include "base/text.h"
#include "node/kubelet/probe/http_action.h"

static const char *const health_states[] = {"UNKNOWN", "SERVING", "NOT_SERVING", "SERVICE_UNKNOWN",
                                            NULL};
static const struct rpc_field health_request[] = {RPC_ONE(1, "service", STRING), {0}};
static const struct rpc_field health_reply[] = {RPC_CHOICE(1, "status", health_states), {0}};
static const struct rpc_method health_check = {"/grpc.health.v1.Health/Check", health_request,
                                               health_reply};

/* NULL is a success. */
static struct probe_verdict verdict_of(const char *error)
{
    return (struct probe_verdict){error != NULL ? PROBE_RESULT_FAILURE : PROBE_RESULT_SUCCESS,
                                  str_or(error, "")};
}

static const char *probe_tcp(const struct probe_call *call, const char *address, int64_t timeout_s)
{
    const char *error = NULL;
    int fd = rpc_dial(call->task, call->a, address, (uint64_t)timeout_s * 1000, &error);
    if (fd >= 0) {
        close(fd);
    }
    return error;
}

static const char *probe_grpc(const struct probe_call *call, const char *address, int64_t timeout_s)
{
    struct arena *a = call->a;
    struct val *question = val_new_map(a);
    val_set_str(a, question, "service", val_str(call->request, "grpc.service"));
    struct rpc_channel *channel =
        rpc_channel_create(task_loop(call->task), address, (uint64_t)timeout_s * 1000);
    rpc_channel_set_agent(channel, PROBE_AGENT("probe"));
    struct rpc_result result = rpc_call_with(channel, call->task, a, &health_check, question,
                                             (struct rpc_options){.cancel = call->canceled});
    rpc_channel_destroy(&channel);
    if (result.code == RPC_UNAVAILABLE) {
        return str_printf(a, "timeout: failed to connect service \"%s\" within %" PRId64 "s: %s",
                          address, timeout_s, result.description);
    }
    if (result.code != 0) {
        return str_printf(a, "error: health rpc probe failed: %s", result.error);
    }
    const char *state = val_str(result.reply, "status");
    return str_eq(state, "SERVING")
               ? NULL
               : str_printf(a, "service unhealthy (responded with \"%s\")", state);
}

static struct probe_verdict probe_http(const struct probe_call *call, const struct val *get)
{
    struct probe_http_answer answer = probe_http_get(call, get);
    if (answer.body_error != NULL) { /* as upstream, whatever the status */
        return (struct probe_verdict){PROBE_RESULT_UNKNOWN, answer.body_error};
    }
    if (answer.error != NULL || answer.status / 100 == 2) {
        return verdict_of(answer.error);
    }
    if (answer.status / 100 == 3) {
        return (struct probe_verdict){PROBE_RESULT_WARNING, answer.body};
    }
    return verdict_of(str_printf(call->a, "HTTP probe failed with statuscode: %d", answer.status));
}

/* Any answer will do. Hooks once ignored their scheme, so manifests name HTTPS for plain ports. */
static struct probe_verdict hook_http(const struct probe_call *call, const struct val *get)
{
    struct probe_http_answer answer = probe_http_get(call, get);
    if (!answer.lacks_tls || !val_str_is(get, "scheme", "HTTPS")) {
        return verdict_of(answer.error);
    }
    struct val *plain = val_clone(call->a, get);
    val_remove(plain, "scheme");
    VAL_EACH (header, val_get(plain, "httpHeaders")) {
        if (strcasecmp(val_str(header, "name"), "Authorization") == 0) {
            val_detach(val_get(plain, "httpHeaders"), header);
        }
    }
    return probe_http_get(call, plain).error != NULL
               ? verdict_of(answer.error)
               : (struct probe_verdict){PROBE_RESULT_WARNING, ""};
}

struct probe_verdict probe_perform(const struct probe_call *call)
{
    const struct val *get = val_get(call->request, "httpGet");
    if (get != NULL) {
        return val_bool(call->request, "isHook") ? hook_http(call, get) : probe_http(call, get);
    }
    const char *address = val_str(call->request, "address");
    int64_t timeout_s = val_int(call->request, "timeoutSeconds");
    return verdict_of(val_get(call->request, "grpc") != NULL ? probe_grpc(call, address, timeout_s)
                                                             : probe_tcp(call, address, timeout_s));
}
