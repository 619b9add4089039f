/* undo_apply.c - the writes of a plan; see undo_plan.h.
 *
 * Each key is written in a transaction of its own, which checks that the key's mod_revision is
 * still the one that the plan has seen. Several such transactions are nested in one request. If the
 * store refuses a request, its keys are sent one by one, since the server may have low limits, or
 * the user may lack the permission for only some of them.
 */
#include "api/proto/rpc.pb-c.h"
#include "tools/pintlectl/undo_plan.h"

#define BATCH_KEYS_MAX 64u
#define BATCH_BYTES_MAX (256u << 10)
#define CODE_INVALID_ARGUMENT 3u

struct guarded {
    const struct undo_row *row;
    Etcdserverpb__Compare compare, *compares;
    Etcdserverpb__PutRequest put;
    Etcdserverpb__DeleteRangeRequest deletion;
    Etcdserverpb__RequestOp write, *writes;
    Etcdserverpb__TxnRequest txn;
    Etcdserverpb__RequestOp nested;
};

struct batch {
    struct ctl *ctl;
    void (*tell)(const struct ctl *, const struct undo_row *, const char *);
    struct undo_result *result;
    struct arena *arena; /* owned; holds the items and their values */
    struct guarded *items[BATCH_KEYS_MAX];
    size_t n, bytes;
};

static struct guarded *guard(struct arena *a, const struct undo_row *row, struct slice value)
{
    struct guarded *g = xarena_alloc(a, sizeof(*g));
    *g = (struct guarded){.row = row,
                          .compare = ETCDSERVERPB__COMPARE__INIT,
                          .compares = &g->compare,
                          .put = ETCDSERVERPB__PUT_REQUEST__INIT,
                          .deletion = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT,
                          .write = ETCDSERVERPB__REQUEST_OP__INIT,
                          .writes = &g->write,
                          .txn = ETCDSERVERPB__TXN_REQUEST__INIT,
                          .nested = ETCDSERVERPB__REQUEST_OP__INIT};
    g->compare.key = g->put.key = g->deletion.key = binary(row->key);
    g->compare.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
    g->compare.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
    g->compare.mod_revision = row->after.mod_revision;
    g->put.value = binary(value);
    if (row->before.mod_revision != 0) {
        g->write.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
        g->write.request_put = &g->put;
    } else {
        g->write.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
        g->write.request_delete_range = &g->deletion;
    }
    g->txn.n_compare = g->txn.n_success = 1;
    g->txn.compare = &g->compares;
    g->txn.success = &g->writes;
    g->nested.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_TXN;
    g->nested.request_txn = &g->txn;
    return g;
}

static bool has_succeeded(const Etcdserverpb__TxnResponse *reply, size_t i)
{
    return i < reply->n_responses &&
           reply->responses[i]->response_case == ETCDSERVERPB__RESPONSE_OP__RESPONSE_RESPONSE_TXN &&
           reply->responses[i]->response_txn->succeeded;
}

static bool send_items(struct batch *b, struct guarded **items, size_t n, struct failure *failure)
{
    Etcdserverpb__RequestOp *ops[BATCH_KEYS_MAX];
    Etcdserverpb__TxnRequest all = ETCDSERVERPB__TXN_REQUEST__INIT;
    for (all.success = ops; all.n_success < n; all.n_success++) {
        ops[all.n_success] = &items[all.n_success]->nested;
    }
    Etcdserverpb__TxnResponse *reply = NULL;
    if (!conn_call(b->ctl->conn, "/etcdserverpb.KV/Txn", n == 1 ? &items[0]->txn.base : &all.base,
                   false, &etcdserverpb__txn_response__descriptor, ctl_deadline(b->ctl),
                   (void *)&reply, failure)) {
        return false;
    }
    for (size_t i = 0; i < n; i++) {
        if (n == 1 ? reply->succeeded : has_succeeded(reply, i)) {
            b->result->n_written++;
        } else {
            b->result->n_overtaken++;
            b->tell(b->ctl, items[i]->row, NULL);
        }
    }
    etcdserverpb__txn_response__free_unpacked(reply, NULL);
    return true;
}

static bool is_refusal(const struct failure *f)
{
    return f->code == CODE_INVALID_ARGUMENT || f->code == CLIENT_CODE_DENIED ||
           f->code == CLIENT_CODE_EXHAUSTED;
}

static bool flush(struct batch *b, struct failure *failure)
{
    bool is_sent = b->n == 0 || send_items(b, b->items, b->n, failure);
    if (!is_sent && !is_refusal(failure)) {
        return false;
    }
    for (size_t i = 0; !is_sent && i < b->n; i++) {
        if (send_items(b, &b->items[i], 1, failure)) {
            continue;
        }
        if (!is_refusal(failure)) {
            return false;
        }
        b->result->n_refused++;
        b->tell(b->ctl, b->items[i]->row, failure->text);
    }
    b->n = b->bytes = 0;
    arena_reset(b->arena);
    return true;
}

static bool add(struct batch *b, const struct undo_plan *plan, const struct undo_row *row,
                struct failure *failure)
{
    size_t bytes = 2 * row->key.len + row->value_bytes;
    if ((b->n == BATCH_KEYS_MAX || b->bytes + bytes > BATCH_BYTES_MAX) && !flush(b, failure)) {
        return false;
    }
    void *value = xarena_alloc(b->arena, row->value_bytes + 1);
    if (!undo_plan_value(plan, row, value)) {
        *failure = (struct failure){CLIENT_CODE_INTERNAL, .text = "cannot read a temporary file"};
        return false;
    }
    b->items[b->n++] = guard(b->arena, row, slice_of(value, row->value_bytes));
    b->bytes += bytes;
    return true;
}

bool undo_apply(struct ctl *ctl, const struct undo_plan *plan,
                void (*tell)(const struct ctl *, const struct undo_row *, const char *),
                struct undo_result *result, struct failure *failure)
{
    struct batch b = {ctl, tell, result, .arena = xarena_create(BATCH_BYTES_MAX)};
    bool is_up = true;
    DICT_EACH_VALUE (const struct undo_row, row, &plan->rows) {
        if (is_up && undo_writes(undo_decide(plan, row))) {
            is_up = add(&b, plan, row, failure);
        }
    }
    is_up = is_up && flush(&b, failure);
    arena_destroy(&b.arena);
    return is_up;
}
