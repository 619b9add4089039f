/* gap.c - see gap.h. */
#include "recovery/changes/gap.h"

#include <sys/param.h>

#include "base/wire.h"

/* The store counts all keys up to the end of the range for each Range request, whatever its limit.
 * So the keys are listed without values in a fixed number of parts, which keeps that work linear. */
#define LIST_PARTS 64
#define LIST_KEYS_MIN 1024
#define PAGE_KEYS 64u /* per request for values; few, because a value may have megabytes */

struct merge {
    struct reading *reading;
    struct live *live;
    int64_t revision;
    struct range_read *old; /* owned; the cursor over the backup's copy */
    struct bytes field;
    struct kv_view front; /* the copy's next key, decoded from `field`; version 0 at the end */
};

static enum err advance(struct merge *m, struct err_ctx *ec)
{
    size_t n = 0;
    bytes_reset(&m->field);
    m->front = (struct kv_view){0};
    enum err e = engine_range_chunk(m->old, 1, SIZE_MAX, &m->field, &n);
    if (e == OK && n > 0) {
        struct slice rest = bytes_slice(&m->field);
        struct wire_field kv;
        e = wire_next(&rest, &kv);
        e = e == OK ? kv_decode(kv.bytes, &m->front) : e;
    }
    return e == OK ? OK : err_set(ec, e, "read the copy of the backup: %s", err_text(e));
}

/* Visits the copy's keys before the store's next key `key` as deleted. An empty `key` marks the end
 * of the store's keys. */
static enum err pass_deleted(struct merge *m, struct slice key, struct err_ctx *ec)
{
    enum err e = OK;
    while (e == OK && m->front.version > 0 && (key.len == 0 || slice_cmp(m->front.key, key) < 0)) {
        if (reading_wants(m->reading, m->front.key)) {
            e = reading_visit(m->reading, &m->front, &(struct kv_view){0}, m->revision, 0, ec);
        }
        e = e == OK ? advance(m, ec) : e;
    }
    return e;
}

static void set_to_successor(struct bytes *out, ProtobufCBinaryData key)
{
    bytes_reset(out);
    bytes_add(out, key.data, key.len);
    bytes_add(out, "", 1);
}

/* Reads the `n` listed keys at `kvs` with their values. The caller frees *page, also after an
 * error. */
static enum err fetch_values(struct merge *m, Mvccpb__KeyValue *const *kvs, size_t n,
                             Etcdserverpb__RangeResponse **page, struct err_ctx *ec)
{
    struct bytes end = {0};
    set_to_successor(&end, kvs[n - 1]->key);
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = kvs[0]->key;
    request.range_end = live_binary(bytes_slice(&end));
    request.revision = m->revision;
    enum err e = live_range(m->live, &request, page, ec);
    bytes_deinit(&end);
    return e == OK && (*page)->n_kvs != n
               ? err_set(ec, ERR_INVALID, "the store gave other keys for the same revision")
               : e;
}

/* Merges at most PAGE_KEYS listed keys with the copy. Their values are fetched only if a wanted key
 * among them has changed. */
static enum err merge_page(struct merge *m, Mvccpb__KeyValue *const *kvs, size_t n,
                           struct err_ctx *ec)
{
    Etcdserverpb__RangeResponse *page = NULL;
    enum err e = OK;
    for (size_t i = 0; e == OK && i < n; i++) {
        const struct kv_view listed = live_view(kvs[i]);
        e = pass_deleted(m, listed.key, ec);
        bool existed = m->front.version > 0 && slice_eq(m->front.key, listed.key);
        const struct kv_view before = existed ? m->front : (struct kv_view){0};
        if (e == OK && before.mod_revision != listed.mod_revision &&
            reading_wants(m->reading, listed.key)) {
            e = page == NULL ? fetch_values(m, kvs, n, &page, ec) : OK;
            const struct kv_view after = live_view(e == OK ? page->kvs[i] : NULL);
            e = e == OK ? reading_visit(m->reading, &before, &after, m->revision, 0, ec) : e;
        }
        e = e == OK && existed ? advance(m, ec) : e;
    }
    etcdserverpb__range_response__free_unpacked(page, NULL);
    return e;
}

static enum err walk_store(struct merge *m, Etcdserverpb__RangeRequest request, struct err_ctx *ec)
{
    struct bytes next = {0};
    request.revision = m->revision;
    request.keys_only = true;
    request.limit = LIST_KEYS_MIN;
    enum err e = OK;
    for (bool more = true; more;) {
        Etcdserverpb__RangeResponse *list = NULL;
        e = live_range(m->live, &request, &list, ec);
        for (size_t i = 0; e == OK && i < list->n_kvs; i += PAGE_KEYS) {
            e = merge_page(m, list->kvs + i, MIN(list->n_kvs - i, PAGE_KEYS), ec);
        }
        more = e == OK && list->more && list->n_kvs > 0;
        if (more) {
            set_to_successor(&next, list->kvs[list->n_kvs - 1]->key);
            request.key = live_binary(bytes_slice(&next));
            request.limit = MAX(request.limit, list->count / LIST_PARTS);
        }
        etcdserverpb__range_response__free_unpacked(list, NULL);
    }
    bytes_deinit(&next);
    return e == OK ? pass_deleted(m, (struct slice){0}, ec) : e;
}

enum err gap_bridge(struct engine *copy, struct live *live, struct reading *reading,
                    struct err_ctx *ec)
{
    struct merge m = {.reading = reading, .live = live, .revision = live->start};
    Etcdserverpb__RangeRequest request = ETCDSERVERPB__RANGE_REQUEST__INIT;
    request.key = live_binary(live->key);
    request.range_end = live_binary(live->end);
    struct range_info info;
    enum err e = reading->visit->gap(reading->visit->arg, engine_revision(copy), live->start, ec);
    e = e == OK ? engine_range_open(copy, &request, 0, &m.old, &info, ec) : e;
    e = e == OK ? advance(&m, ec) : e;
    e = e == OK ? walk_store(&m, request, ec) : e;
    engine_range_close(&m.old);
    bytes_deinit(&m.field);
    reading->done = live->start;
    return e;
}
