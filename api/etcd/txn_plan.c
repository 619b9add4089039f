/* txn_plan.c - see txn_plan.h. */
#include "api/etcd/txn_plan.h"

#include <stdlib.h>

#include "api/etcd/cold.h"
#include "api/etcd/reencode.h"
#include "base/arena_adopt.h"
#include "base/budget.h"
#include "base/mem.h"

struct planning {
    struct grpc_call *call;
    void (*follow)(struct grpc_call *c, const struct txn_plan *plan, struct slice bytes);
    struct buf *request; /* ref */
    struct buf *mended;  /* ref; unless NULL, it is proposed instead */
    uint32_t ops_max;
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

static enum err work(void *arg)
{
    struct planning *p = arg;
    if (*grpc_call_end_flag(p->call)) {
        return ERR_CANCELED;
    }
    void *message = NULL;
    p->arena = arena_create(0, STREAM_MESSAGE_BYTES);
    struct slice copy = {arena_dup(p->arena, p->request->data, p->request->len), p->request->len};
    p->fault = copy.data == NULL ? DECODE_MALFORMED
                                 : decode_generally(&etcdserverpb__txn_request__descriptor, copy,
                                                    p->arena, &message);
    if (p->fault == DECODE_OK) {
        p->plan = txn_plan_of(message, p->ops_max);
        p->mended = reencode_if_ambiguous(message, buf_slice(p->request));
    }
    if (p->plan.is_read_only) {
        p->plan.kept = message;
    } else {
        arena_destroy(&p->arena);
    }
    return OK;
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
        p->follow(p->call, &p->plan, buf_slice(p->mended != NULL ? p->mended : p->request));
    }
}

static void worked(void *arg, enum err e)
{
    struct planning *p = arg;
    atomic_fetch_sub(&server_of(p->call)->planned_bytes, p->request->len);
    if (!grpc_call_ended(p->call)) {
        conclude(p, e);
    }
    arena_destroy(&p->arena);
    buf_unref(&p->request);
    buf_unref(&p->mended);
    free(p);
}

void txn_plan_on_worker(struct grpc_call *c, struct slice bytes,
                        void (*follow)(struct grpc_call *c, const struct txn_plan *plan,
                                       struct slice bytes))
{
    struct etcd_server *s = server_of(c);
    size_t bytes_max = budget_of(s->cfg.memory_bytes, BUDGET_CALLS, TXN_PLAN_QUEUE_BYTES);
    if (atomic_fetch_add(&s->planned_bytes, bytes.len) > bytes_max) {
        atomic_fetch_sub(&s->planned_bytes, bytes.len);
        status_finish(c, ERR_TOO_MANY_REQUESTS);
        return;
    }
    struct planning *p = xalloc(sizeof(*p));
    *p = (struct planning){
        .call = c, .follow = follow, .request = buf_copy(bytes), .ops_max = s->cfg.max_txn_ops};
    cold_work(c, work, worked, p);
}
