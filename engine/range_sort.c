/* range_sort.c - ranges that are not read in key order. Their keys are collected in a list, which
 * is charged to the memory budget for sorting, sorted, and cut to the limit. */
#include <stdlib.h>

#include "engine/range_internal.h"

/* A sorted range with keys_only keeps copies of its keys, so that it need not read their records.
 * It does so only while less than an eighth of the sorting budget is in use. The records of later
 * keys are read from the store. */
#define COPY_PARTS 8u

static int64_t order_of(const Etcdserverpb__RangeRequest *r, const struct key_version *v,
                        size_t ordinal)
{
    switch ((int)r->sort_target) {
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VERSION:
        return v->version;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__CREATE:
        return v->create_revision;
    case ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__MOD:
        return v->mod.main;
    default: /* KEY; for VALUE, load_values replaces this later */
        return (int64_t)ordinal;
    }
}

/* The tie-breaker among keys that sort equal, which must come out in key order. A descending result
 * is sorted ascending and then reversed, so its ties are numbered backwards. */
static uint32_t place_of(const Etcdserverpb__RangeRequest *r, size_t ordinal)
{
    bool descends = r->sort_order == ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND;
    return descends ? UINT32_MAX - (uint32_t)ordinal : (uint32_t)ordinal;
}

enum err range_sort_hold(struct range_read *rr, size_t bytes, struct err_ctx *ec)
{
    /* A range with keys_only may exceed the budget by as much as copies of keys can take. Those
     * copies are only an optimization, and must not make a range fail that would fit without
     * them. */
    size_t copies = rr->r->keys_only ? rr->e->sort_bytes_max / COPY_PARTS : 0;
    rr->sort_bytes += bytes;
    if (atomic_fetch_add(&rr->e->sort_bytes, bytes) + bytes <= rr->e->sort_bytes_max + copies) {
        return OK;
    }
    bool fits_alone = rr->earlier_sort_bytes + rr->sort_bytes <= rr->e->sort_bytes_max + copies;
    return err_set(ec, fits_alone ? ERR_NO_MEM : ERR_LIMIT,
                   "sorted ranges hold more than %zu bytes", rr->e->sort_bytes_max);
}

void range_sort_reserve(struct range_read *rr)
{
    if (rr->n_refs < ENGINE_STEP_KEYS || rr->cap_refs - rr->n_refs >= 2 * ENGINE_STEP_KEYS) {
        return;
    }
    rr->cap_refs = 2 * rr->cap_refs + 2 * ENGINE_STEP_KEYS;
    struct range_ref *refs = xalloc(rr->cap_refs * sizeof(*refs));
    for (size_t i = 0; i < rr->n_refs; i++) {
        refs[i] = rr->refs[i];
        (void)effort_spend(rr->effort, 2);
    }
    free(rr->refs);
    rr->refs = refs;
}

enum err range_sort_add(struct range_read *rr, const struct key_version *versions, size_t n,
                        struct err_ctx *ec)
{
    if (n > RANGE_REFS_MAX - rr->n_refs) {
        return err_set(ec, ERR_LIMIT, "more than %u keys to sort", RANGE_REFS_MAX);
    }
    enum err err =
        rr->n_refs >= ENGINE_STEP_KEYS ? range_sort_hold(rr, n * sizeof(*rr->refs), ec) : OK;
    if (err != OK) {
        return err;
    }
    if (n > rr->cap_refs - rr->n_refs) {
        rr->cap_refs = rr->cap_refs == 0 ? RANGE_WALK_BATCH : 2 * rr->cap_refs;
        ASSERT(n <= rr->cap_refs - rr->n_refs);
        rr->refs = xrealloc(rr->refs, rr->cap_refs * sizeof(*rr->refs));
    }
    for (const struct key_version *v = versions; v < versions + n; v++, rr->n_refs++) {
        rr->refs[rr->n_refs] = (struct range_ref){.main = v->mod.main,
                                                  .sub = (uint32_t)v->mod.sub,
                                                  .kv_bytes = v->kv_bytes,
                                                  .reply_bytes = v->kv_bytes,
                                                  .place = place_of(rr->r, rr->n_refs),
                                                  .order = order_of(rr->r, v, rr->n_refs)};
    }
    return OK;
}

enum err range_sort_add_key(struct range_read *rr, const struct key_step *s, struct err_ctx *ec)
{
    enum err err = range_sort_add(rr, &s->version, 1, ec);
    if (err != OK) {
        return err;
    }
    struct range_ref *ref = &rr->refs[rr->n_refs - 1];
    ref->reply_bytes = (uint32_t)kv_encoded_size(&s->kv);
    size_t bytes = sizeof(*ref->kv) + ref->reply_bytes;
    if (rr->r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE ||
        atomic_load(&rr->e->sort_bytes) + bytes > rr->e->sort_bytes_max / COPY_PARTS) {
        return OK;
    }
    RARE("a sorted range of keys keeps a copy of a key");
    ref->kv = kv_encode_buf(&s->kv);
    rr->holds_kvs = true;
    return range_sort_hold(rr, bytes, ec);
}

static int by_number(const void *a, const void *b)
{
    const struct range_ref *x = a;
    const struct range_ref *y = b;
    return x->order != y->order ? (x->order > y->order) - (x->order < y->order)
                                : (x->place > y->place) - (x->place < y->place);
}

static int by_value(const void *a, const void *b)
{
    const struct range_ref *x = a;
    const struct range_ref *y = b;
    int c = slice_cmp(slice_of(x->kv->data + (x->order >> 32), (size_t)(x->order & UINT32_MAX)),
                      slice_of(y->kv->data + (y->order >> 32), (size_t)(y->order & UINT32_MAX)));
    return c != 0 ? c : (x->place > y->place) - (x->place < y->place);
}

static enum err sort_refs(struct range_read *rr)
{
    bool by_values = rr->r->sort_target == ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__VALUE;
    if (rr->r->sort_target != ETCDSERVERPB__RANGE_REQUEST__SORT_TARGET__KEY &&
        !effort_sort(rr->effort, rr->refs, rr->n_refs, sizeof(*rr->refs),
                     by_values ? by_value : by_number)) {
        return ERR_BUSY;
    }
    if (rr->r->sort_order != ETCDSERVERPB__RANGE_REQUEST__SORT_ORDER__DESCEND) {
        return OK;
    }
    for (size_t i = 0, k = rr->n_refs; i + 1 < k; i++) {
        k--;
        struct range_ref swap = rr->refs[i];
        rr->refs[i] = rr->refs[k];
        rr->refs[k] = swap;
        (void)effort_spend(rr->effort, 1);
    }
    return OK;
}

static void cut_refs(struct range_read *rr, struct range_info *info)
{
    if (rr->r->limit > 0 && (uint64_t)rr->n_refs > (uint64_t)rr->r->limit) {
        info->more = true;
        for (size_t i = (size_t)rr->r->limit; i < rr->n_refs; i++) {
            buf_unref(&rr->refs[i].kv);
            (void)effort_spend(rr->effort, 1);
        }
        rr->n_refs = (size_t)rr->r->limit;
    }
    info->n_kvs = (int64_t)rr->n_refs;
    rr->left = info->n_kvs;
    for (size_t i = 0; i < rr->n_refs; i++) {
        info->kvs_bytes += range_field_bytes(rr->refs[i].reply_bytes);
    }
}

enum err range_sort(struct range_read *rr, struct range_info *info)
{
    enum err err = sort_refs(rr);
    if (err == OK) {
        cut_refs(rr, info);
    }
    return err;
}
