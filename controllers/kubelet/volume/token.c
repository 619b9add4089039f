/* token.c - service account tokens that are bound to a pod.
 *
 * A token is kept in its volume's state, and renewed after four fifths of its life or after a day.
 */
#include "api/kube/object/json.h"
#include "controllers/frame/action.h"
#include "controllers/kubelet/volume/internal.h"

#define AGE_MAX_US (86400 * TIMESTAMP_SECOND)
#define RETRY_US (10 * TIMESTAMP_SECOND)
#define REQUESTS_AT_ONCE 4u /* other requests wait up to WAIT_MAX_MS */
#define WAIT_STEP_MS 10u
#define WAIT_MAX_MS 2000u

/* A burst of pods shares a few connections. Each new one costs a handshake and memory. */
static struct node_reply post_in_turn(const struct volume_job *job, const char *path,
                                      const struct val *request)
{
    unsigned *n_open = &job->kubelet->volumes->n_token_requests;
    for (unsigned ms = 0; *n_open >= REQUESTS_AT_ONCE && ms < WAIT_MAX_MS; ms += WAIT_STEP_MS) {
        (void)task_sleep(job->task, WAIT_STEP_MS); /* at shutdown it returns at once */
    }
    ++*n_open;
    struct node_reply reply = node_call(job->kubelet, job->task, job->arena, "POST", path, request);
    --*n_open;
    return reply;
}

static struct node_reply request_token(const struct volume_job *job, const struct val *wish)
{
    struct arena *a = job->arena;
    struct val *request = val_new_map(a);
    struct val *spec = val_add(request, "spec", val_new_map(a));
    if (!val_str_is(wish, "audience", "")) {
        val_push(val_add(spec, "audiences", val_new_list(a)),
                 val_new_str(a, val_str(wish, "audience")));
    }
    val_carry(a, spec, wish, "expirationSeconds");
    val_set_str(a, spec, "boundObjectRef.kind", "Pod");
    val_set_str(a, spec, "boundObjectRef.apiVersion", "v1");
    val_set_str(a, spec, "boundObjectRef.name", meta_name(job->pod));
    val_set_str(a, spec, "boundObjectRef.uid", meta_uid(job->pod));
    const char *account = kube_path_of(a, KUBE_RESOURCE(serviceaccounts), meta_namespace(job->pod),
                                       val_str(job->pod, "spec.serviceAccountName"));
    return post_in_turn(job, host_join(a, account, "token"), request);
}

const char *volume_token(struct volume_job *job, const struct val *wish, const struct val **out)
{
    struct arena *a = job->arena;
    struct val *tokens = val_ensure(a, job->state, "tokens", VAL_MAP);
    const char *key = kube_json_text(a, wish);
    struct val *token = val_get(tokens, key);
    int64_t now_us = kubelet_now_us();
    if (val_int(token, "renewAt") <= now_us) {
        struct node_reply reply = request_token(job, wish);
        int64_t age_us = RETRY_US;
        if (reply.fault == NULL) {
            token = val_put(a, tokens, key, val_new_map(a));
            val_carry(a, token, reply.object, "status");
            int64_t life_us = timestamp_at(token, "status.expirationTimestamp") - now_us;
            age_us = life_us > 2 * RETRY_US ? life_us / 5 * 4 : RETRY_US;
        } else if (timestamp_at(token, "status.expirationTimestamp") <= now_us) {
            return str_printf(a, "failed to fetch token: %s", reply.fault);
        }
        val_set_int(a, token, "renewAt", now_us + (age_us < AGE_MAX_US ? age_us : AGE_MAX_US));
    }
    if (val_int(token, "renewAt") < job->renew_at_us) {
        job->renew_at_us = val_int(token, "renewAt");
    }
    *out = val_get(token, "status");
    return NULL;
}
