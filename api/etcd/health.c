/* health.c - grpc.health.v1.
 *
 * The service "" is what Kubernetes' liveness probes ask. No restart would mend an unfit member, so
 * it always serves, as in etcd. The service "readiness" serves while the member is a fit voter.
 */
#include "api/etcd/internal.h"

#include "api/proto/health.pb-c.h"

#define READINESS "readiness"

enum { SERVING = 1, NOT_SERVING = 2, SERVICE_UNKNOWN = 3 };

/* field 1, the status */
static void send_status(struct grpc_call *c, uint8_t status)
{
    grpc_send(c, (struct slice[]){{(const uint8_t[]){1u << 3 | WIRE_VARINT, status}, 2}}, 1);
}

static uint8_t readiness(const struct etcd_server *s)
{
    const struct member_status st = member_status(s->member);
    return s->access == ETCD_ACCESS_ALL && s->admits == ADMIT_ALL && st.unfit == FIT && !st.is_learner ? SERVING : NOT_SERVING;
}

static uint8_t status_of_service(const struct etcd_server *s, const char *service)
{
    if (service == NULL || service[0] == '\0') {
        return SERVING;
    }
    return strcmp(service, READINESS) == 0 ? readiness(s) : SERVICE_UNKNOWN;
}

/* map<string, HealthCheckResponse> statuses = 1, one entry: "" -> its status. As in etcd, it lists no other. */
static void on_list(struct grpc_call *c, struct slice bytes)
{
    (void)bytes;
    const uint8_t reply[] = {0x0a, 0x06, 0x0a, 0x00, 0x12, 0x02, 0x08, SERVING};
    grpc_reply(c, (struct slice[]){{reply, sizeof(reply)}}, 1);
}

/* A stream that is told of each change of the readiness. */
struct health_watch {
    struct grpc_call *call; /* borrowed: unlinked when it ends */
    uint8_t told;
    struct health_watch *next, **prev;
};

static void on_timer(struct loop *loop, struct loop_timer *t)
{
    struct etcd_loop *l = CONTAINER_OF(t, struct etcd_loop, health_timer);
    uint8_t status = readiness(l->server);
    for (struct health_watch *w = l->health_watches, *next; w != NULL; w = next) {
        next = w->next;
        if (w->told != status) {
            w->told = status;
            send_status(w->call, status);
        }
    }
    if (l->health_watches != NULL) {
        loop_timer_set(loop, t, loop_now_ms(loop) + FITNESS_CHECK_MS);
    }
}

static void follow(struct grpc_call *c, uint8_t told)
{
    struct health_watch *w = arena_alloc(grpc_call_arena(c), sizeof(*w));
    if (w == NULL) {
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    struct etcd_loop *l = loop_of(server_of(c), grpc_call_loop(c));
    *w = (struct health_watch){c, told, l->health_watches, &l->health_watches};
    if (w->next != NULL) {
        w->next->prev = &w->next;
    } else {
        l->health_timer.fire = on_timer;
        loop_timer_set(l->loop, &l->health_timer, loop_now_ms(l->loop) + FITNESS_CHECK_MS);
    }
    l->health_watches = w;
    *grpc_call_state(c) = w;
}

static void on_check(struct grpc_call *c, struct slice bytes)
{
    Grpc__Health__V1__HealthCheckRequest *q = request_decode(c, &grpc__health__v1__health_check_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    uint8_t status = status_of_service(server_of(c), q->service);
    if (status == SERVICE_UNKNOWN) {
        grpc_finish(c, GRPC_NOT_FOUND, "unknown service");
        return;
    }
    send_status(c, status);
    grpc_finish(c, GRPC_OK, NULL);
}

static void on_watch(struct grpc_call *c, struct slice bytes)
{
    Grpc__Health__V1__HealthCheckRequest *q = request_decode(c, &grpc__health__v1__health_check_request__descriptor, bytes);
    if (q == NULL) {
        return;
    }
    uint8_t status = status_of_service(server_of(c), q->service);
    if (q->service != NULL && strcmp(q->service, READINESS) == 0) {
        follow(c, status);
    }
    send_status(c, status);
}

static void on_watch_ended(struct grpc_call *c)
{
    struct health_watch *w = *grpc_call_state(c);
    if (w != NULL) {
        *w->prev = w->next;
        if (w->next != NULL) {
            w->next->prev = w->prev;
        }
    }
}

const struct grpc_method health_methods[] = {
    {.path = "/grpc.health.v1.Health/Check", .kind = GRPC_UNARY, .message = on_check},
    {.path = "/grpc.health.v1.Health/List", .kind = GRPC_UNARY, .message = on_list},
    {.path = "/grpc.health.v1.Health/Watch", .kind = GRPC_SERVER_STREAM, .message = on_watch, .ended = on_watch_ended},
    {.path = NULL},
};
