/* txn_plan.c - see txn_plan.h. */
#include "api/etcd/txn_plan.h"

#include <stdlib.h>

#include "api/etcd/cold.h"
#include "api/etcd/reencode.h"
#include "base/arena_adopt.h"
#include "base/mem.h"

struct planning {
    struct grpc_call *call;
    void (*follow)(struct grpc_call *c, const struct txn_plan *plan, struct slice bytes);
    struct slice request; /* in the call's arena */
    /* ref; the request encoded again (reencode.h), which is proposed instead; usually NULL */
    struct buf *mended;
    uint32_t ops_max;
    size_t arena_bytes;  /* the memory that decoding the request takes */
    struct arena *arena; /* owned; holds plan.kept until the call's arena takes it */
    enum decode_fault fault;
    struct txn_plan plan;
};

struct txn_plan txn_plan_of(const Etcdserverpb__TxnRequest *r, uint32_t ops_max)
{
    struct txn_plan plan = {.cost = engine_txn_cost(r), .err = engine_check_txn(r, ops_max)};
    if (plan.err == OK) {
        plan.is_read_only = engine_txn_is_read_only(r, &plan.is_serializable);
        plan.growth = plan.is_read_only ? GROWTH_NONE : engine_txn_growth(r);
    }
    return plan;
}

static enum err check(void *arg, struct effort *effort)
{
    struct planning *p = arg;
    p->fault =
        decode_check(&etcdserverpb__txn_request__descriptor, p->request, effort, &p->arena_bytes);
    return effort->left == 0 ? ERR_BUSY : OK;
}

static enum err make_plan(void *arg, struct effort *effort)
{
    struct planning *p = arg;
    void *message = NULL;
    p->arena = arena_create(0, STREAM_MESSAGE_BYTES);
    p->fault = decode_checked(&etcdserverpb__txn_request__descriptor, p->request, p->arena, effort,
                              &message);
    if (p->fault == DECODE_OK) {
        p->plan = txn_plan_of(message, p->ops_max);
        p->mended = reencode_if_ambiguous(message, p->request);
    }
    if (p->plan.is_read_only) {
        p->plan.kept = message;
    } else {
        arena_destroy(&p->arena);
    }
    return effort->left == 0 ? ERR_BUSY : OK;
}

static void conclude(struct planning *p, enum err e)
{
    if (e != OK) {
        status_finish(p->call, e);
    } else if (p->fault != DECODE_OK) {
        request_refuse_fault(p->call, p->fault);
    } else if (p->plan.kept != NULL && !arena_adopt(grpc_call_arena(p->call), p->arena)) {
        status_finish(p->call, ERR_LIMIT);
    } else {
        /* Give the reservation for decoding back. What is still in use belongs to the call's arena
         * now, and is charged with that. */
        (void)grpc_call_reserve(p->call, 0);
        p->follow(p->call, &p->plan, p->mended != NULL ? buf_slice(p->mended) : p->request);
    }
}

static void on_planned(void *arg, enum err e)
{
    struct planning *p = arg;
    if (!grpc_call_ended(p->call)) {
        conclude(p, e);
    }
    arena_destroy(&p->arena);
    buf_unref(&p->mended);
    free(p);
}

static void on_checked(void *arg, enum err e)
{
    struct planning *p = arg;
    if (e != OK || p->fault != DECODE_OK) {
        on_planned(p, e);
    } else {
        cold_read(p->call, p->arena_bytes, make_plan, on_planned, p);
    }
}

void txn_plan_on_worker(struct grpc_call *c, struct slice bytes,
                        void (*follow)(struct grpc_call *c, const struct txn_plan *plan,
                                       struct slice bytes))
{
    struct slice request = {arena_dup(grpc_call_arena(c), bytes.data, bytes.len), bytes.len};
    if (request.data == NULL) {
        status_finish(c, ERR_REQUEST_TOO_LARGE);
        return;
    }
    struct planning *p = xalloc(sizeof(*p));
    *p = (struct planning){
        .call = c, .follow = follow, .request = request, .ops_max = server_of(c)->cfg.max_txn_ops};
    cold_read(c, 0, check, on_checked, p);
}
