/* admission.c - see admission.h. */
#include <stdio.h>

#include "api/etcd/auth_method.h"
#include "api/etcd/internal.h"
#include "base/text.h"

void etcd_server_restrict(struct etcd_server *s, enum admission admits, const char *reason)
{
    pthread_mutex_lock(&s->refusal_lock);
    if (admits != ADMIT_ALL) {
        (void)snprintf(s->refusal, sizeof(s->refusal), ADMISSION_TEXT "%s", reason);
    }
    s->admits = admits;
    pthread_mutex_unlock(&s->refusal_lock);
}

void admission_refusal(struct etcd_server *s, char out[ADMISSION_REASON_BYTES])
{
    pthread_mutex_lock(&s->refusal_lock);
    memcpy(out, s->refusal, sizeof(s->refusal));
    pthread_mutex_unlock(&s->refusal_lock);
}

static bool is_admitted(enum admission admits, const struct grpc_call *c)
{
    const char *path = grpc_call_method(c)->path;
    bool is_root = slice_eq(grpc_call_common_name(c), slice_str("root"));
    bool rescues = str_eq(path, auth_path_maintenance_status) ||
                   str_eq(path, auth_path_maintenance_snapshot) ||
                   str_eq(path, auth_path_cluster_member_list) ||
                   str_starts(path, "/pintlepb.Insight/");
    return str_starts(path, "/grpc.health.v1.") ||
           (is_root && (admits == ADMIT_ADMINISTRATOR || rescues));
}

bool admission_refuses(struct grpc_call *c)
{
    struct etcd_server *s = server_of(c);
    enum admission admits = s->admits;
    if (admits == ADMIT_ALL || is_admitted(admits, c)) {
        return false;
    }
    if (client_moves(c)) {
        grpc_send_away(c);
    }
    /* These clients repeat a write at their next endpoint only after one exact text. */
    if (client_retries(c)) {
        status_refuse(c);
        return true;
    }
    char text[ADMISSION_REASON_BYTES];
    admission_refusal(s, text);
    grpc_finish(c, GRPC_UNAVAILABLE, text);
    return true;
}
