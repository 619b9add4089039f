/* shed.c - an unfit member refuses the requests that it has not acted on.
 *
 * A refused proposal is in no log, so its client may send it to another member. Refusals go out once
 * a tick: etcd's Go client tries 100 times, and with a single endpoint these attempts then last
 * longer than the request would have waited.
 */
#include "base/assert.h"
#include "raft/member/health.h"
#include "raft/member/internal.h"

/* Without a leader, the other members may be no better, and waiting is the best that a client can do
 * if it does not try again. */
static bool refuses(enum unfit cause, const struct member_op *op)
{
    return op->shed == SHED_ALWAYS ||
           (op->shed == SHED_IF_OTHERS_SERVE && cause != UNFIT_NO_LEADER);
}

void shed_proposals(struct member *m)
{
    enum unfit cause = atomic_load_explicit(&m->health.unfit, memory_order_relaxed);
    for (size_t i = 0; unfit_sheds(cause) && i < m->n_batch; i++) {
        struct member_op *op = m->batch_ops[i];
        if (op != NULL && refuses(cause, op)) {
            op_list_add(&m->refused, waiter_take(m, op->request_id));
        }
    }
}

void shed_tick(struct member *m)
{
    enum unfit cause = atomic_load_explicit(&m->health.unfit, memory_order_relaxed);
    shed_proposals(m);
    struct op_list *reads[] = {&m->reads, &m->reads_next, &m->reads_indexed};
    for (size_t i = 0; unfit_sheds(cause) && i < ARRAY_LEN(reads); i++) {
        for (struct member_op *op = reads[i]->first, *next; op != NULL; op = next) {
            next = op->list_next;
            if (refuses(cause, op)) {
                op_list_remove(reads[i], op);
                op_list_add(&m->refused, op);
            }
        }
    }
    for (struct member_op *op = m->refused.first; op != NULL; op = op->list_next) {
        op->refused = true;
    }
    member_complete_list(m, &m->refused, ERR_NO_LEADER);
}
