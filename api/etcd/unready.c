/* unready.c - what clients may ask of a member that is not ready yet.
 *
 * A member that restarts without a quorum may hold the last copy of the data, so it answers Status
 * and gives a snapshot. etcd does not answer on its port in that state, so its clients wait. To
 * match that, other unary calls wait here, unless their clients can retry them elsewhere. Streams
 * are refused. Many gRPC clients do not get this far, because api/http does not answer their
 * handshake (http_config.is_ready). */
#include "api/etcd/auth_method.h"
#include "api/etcd/caller.h"
#include "base/budget.h"
#include "base/text.h"

#define POLL_MS 50u
#define WAITING_BYTES_MAX (16u << 20) /* of one loop; over: too many requests */
#define CALL_BYTES 2048u              /* the memory that a waiting call takes besides its message */

struct unready_call {
    struct grpc_call *call; /* referenced */
    const struct late_message *message;
    /* When to refuse the call. UINT64_MAX means never, for a client that would not retry it. */
    uint64_t refuse_ms;
    struct unready_call *next;
};

void etcd_server_set_access(struct etcd_server *s, enum etcd_access access)
{
    s->access = access;
}

bool etcd_server_is_ready(void *server)
{
    return ((const struct etcd_server *)server)->access == ETCD_ACCESS_ALL;
}

bool etcd_server_is_under_repair(const struct etcd_server *s)
{
    static const enum repair_subject of_data[] = {REPAIR_LOG, REPAIR_DIRECTORY, REPAIR_STORE,
                                                  REPAIR_DIGEST};
    char text[REPAIR_TEXT_BYTES];
    for (size_t i = 0; i < ARRAY_LEN(of_data); i++) {
        if (repair_status(s->cfg.repairs, of_data[i], text)) {
            return true;
        }
    }
    return false;
}

/* Whether the call is answered although the member is not ready. Status is withheld from etcd's Go
 * client, because kubeadm and scripts take any answer to it as the sign that a member has rejoined,
 * and go on to restart the next one. The member list may be stale, so it is withheld from clients
 * that would retry the call elsewhere. A member under repair gives only its Status, and only while
 * it waits for a leader, because `pintle up` takes a Status with a leader for readiness. */
static bool is_served(const struct etcd_server *s, const struct grpc_call *c)
{
    const char *path = grpc_call_method(c)->path;
    if (str_starts(path, "/grpc.health.v1.")) {
        return true;
    }
    if (s->access != ETCD_ACCESS_RESCUE) {
        return false;
    }
    bool is_status = strcmp(path, auth_path_maintenance_status) == 0 && !client_is_etcds(c);
    if (etcd_server_is_under_repair(s)) {
        return is_status && member_status(s->member).leader == 0;
    }
    return is_status || strcmp(path, auth_path_maintenance_snapshot) == 0 ||
           (strcmp(path, auth_path_cluster_member_list) == 0 && !client_retries(c));
}

bool unready_admit(const struct etcd_server *s, struct grpc_call *c)
{
    bool can_wait = grpc_call_method(c)->kind == GRPC_UNARY && s->access == ETCD_ACCESS_RESCUE;
    if (is_served(s, c) || can_wait) {
        return true;
    }
    status_refuse(c);
    return false;
}

static void forget(struct etcd_loop *l, struct unready_call **link)
{
    struct grpc_call *call = (*link)->call;
    l->unready_bytes -= CALL_BYTES + (*link)->message->len;
    *link = (*link)->next;
    grpc_call_unref(&call);
}

static void on_poll(struct loop *loop, struct loop_timer *timer)
{
    struct etcd_loop *l = CONTAINER_OF(timer, struct etcd_loop, unready_timer);
    enum etcd_access access = l->server->access;
    for (struct unready_call **link = &l->unready, *u; (u = *link) != NULL;) {
        if (access == ETCD_ACCESS_RESCUE && loop_now_ms(loop) < u->refuse_ms &&
            !grpc_call_ended(u->call)) {
            link = &u->next;
            continue;
        }
        struct grpc_call *call = grpc_call_ref(u->call);
        struct slice message = slice_of(u->message->data, u->message->len);
        forget(l, link);
        if (access == ETCD_ACCESS_ALL && !grpc_call_ended(call)) {
            caller_admit(call, message);
        } else {
            status_refuse(call);
        }
        grpc_call_unref(&call);
    }
    if (l->unready != NULL) {
        loop_timer_set(loop, timer, loop_now_ms(loop) + POLL_MS);
    }
}

bool unready_admit_message(struct grpc_call *c, struct slice bytes)
{
    if (is_served(server_of(c), c)) {
        return true;
    }
    struct etcd_loop *l = loop_of(server_of(c), grpc_call_loop(c));
    struct unready_call *u = arena_alloc(grpc_call_arena(c), sizeof(*u));
    if (u == NULL || l->unready_bytes > budget_of(l->server->cfg.memory_bytes / l->server->n_loops,
                                                  BUDGET_CACHE, WAITING_BYTES_MAX)) {
        if (client_retries(c)) {
            status_refuse(c);
        } else {
            status_finish(c, ERR_TOO_MANY_REQUESTS);
        }
        return false;
    }
    const struct late_message *message = late_message_of(c, bytes);
    if (message == NULL) {
        return false;
    }
    uint64_t now_ms = loop_now_ms(l->loop);
    if (l->unready == NULL) {
        l->unready_timer.fire = on_poll;
        loop_timer_set(l->loop, &l->unready_timer, now_ms + POLL_MS);
    }
    uint64_t refuse_ms = client_retries(c) ? now_ms + *grpc_call_hold_ms(c) : UINT64_MAX;
    *u = (struct unready_call){grpc_call_ref(c), message, refuse_ms, l->unready};
    l->unready = u;
    l->unready_bytes += CALL_BYTES + bytes.len;
    return false;
}

void unready_drop(struct etcd_loop *l)
{
    loop_timer_clear(l->loop, &l->unready_timer);
    while (l->unready != NULL) {
        forget(l, &l->unready);
    }
}
