/* store.c - tail, rows, and reads over tail and backend. */
#include "engine/store.h"

#include <assert.h>
#include <stdlib.h>

#include "base/prefetch.h"
#include "base/rare.h"
#include "engine/engine_internal.h"
#include "engine/key_block.h"

#define TAIL_CHUNKS_FIRST THRESHOLD(16u, 2u)
#define ROWS_FIRST 16u
/* Records looked up before the first of them is checked, so that memory delivers meanwhile. */
#define FETCH_AHEAD THRESHOLD(BACKEND_FIND_MAX, 3u)
#define SCATTERED_REVISIONS 4 /* records that are so far apart on average share no pages */
#define READ_AHEAD_RECORDS 16u /* so many neighbours are taken for part of a longer run */
static_assert(ENGINE_STEP_KEYS <= FETCH_MAX, "the records of a step of a range fit in one fetch");

/* --- tail
 * ------------------------------------------------------------------------------------------- */

void tail_init(struct tail *t, struct rev stored)
{
    *t = (struct tail){.cap = TAIL_CHUNKS_FIRST, .stored = stored};
    t->chunks = xcalloc(t->cap, sizeof(struct tail_chunk *));
}

static struct tail_chunk **chunk_slot(const struct tail *t, uint64_t number)
{
    return &t->chunks[(number / TAIL_CHUNK_RECORDS) & (t->cap - 1)];
}

static struct tail_record *record_at(const struct tail *t, uint64_t number)
{
    return &(*chunk_slot(t, number))->records[number % TAIL_CHUNK_RECORDS];
}

const struct tail_record *tail_at(const struct tail *t, uint64_t number)
{
    return record_at(t, number);
}

static void grow_ring(struct tail *t)
{
    struct tail_chunk **bigger = xcalloc(t->cap * 2, sizeof(struct tail_chunk *));
    uint64_t first = t->head / TAIL_CHUNK_RECORDS;
    for (uint64_t c = first; c < first + t->cap; c++) {
        bigger[c & (t->cap * 2 - 1)] = t->chunks[c & (t->cap - 1)];
    }
    free(t->chunks);
    t->chunks = bigger;
    t->cap *= 2;
}

void tail_append(struct tail *t, struct tail_record record)
{
    if (t->end % TAIL_CHUNK_RECORDS == 0) {
        if (t->end / TAIL_CHUNK_RECORDS - t->head / TAIL_CHUNK_RECORDS >= t->cap) {
            RARE("the tail's ring of chunks grows");
            grow_ring(t);
        }
        *chunk_slot(t, t->end) = xcalloc(1, sizeof(struct tail_chunk));
    }
    *record_at(t, t->end) = record;
    t->end++;
    t->n_appended++;
    if (record.n_packed > 0) {
        t->n_appended += record.n_packed - 1;
        t->packed_main = record.rev.main;
    }
}

uint64_t tail_above(const struct tail *t, struct rev rev)
{
    uint64_t low = t->head;
    uint64_t high = t->end;
    while (low < high) {
        uint64_t mid = low + (high - low) / 2;
        if (rev_cmp(record_at(t, mid)->rev, rev) > 0) {
            high = mid;
        } else {
            low = mid + 1;
        }
    }
    return low;
}

/* NULL: not in the tail. */
static inline const struct tail_record *tail_find(const struct tail *t, struct rev rev)
{
    if (rev_cmp(rev, t->stored) <= 0) {
        return NULL;
    }
    uint64_t above = tail_above(t, rev);
    if (above == t->head) {
        return NULL;
    }
    const struct tail_record *r = record_at(t, above - 1);
    return rev_cmp(r->rev, rev) == 0 ? r : NULL;
}

void tail_drop(struct tail *t, uint64_t upto, struct tail_dropped *out)
{
    ASSERT(upto >= t->head && upto <= t->published);
    *out = (struct tail_dropped){0};
    if (upto == t->head) {
        return;
    }
    t->stored = record_at(t, upto - 1)->rev;
    while (t->head / TAIL_CHUNK_RECORDS < upto / TAIL_CHUNK_RECORDS) {
        RARE("a commit frees a whole chunk of the tail");
        struct tail_chunk **slot = chunk_slot(t, t->head);
        (*slot)->next = out->whole;
        out->whole = *slot;
        *slot = NULL;
        t->head = (t->head / TAIL_CHUNK_RECORDS + 1) * TAIL_CHUNK_RECORDS;
    }
    if (t->head < upto) {
        RARE("a commit frees part of a chunk of the tail");
        out->part = *chunk_slot(t, t->head);
        out->part_from = t->head % TAIL_CHUNK_RECORDS;
        out->part_to = upto % TAIL_CHUNK_RECORDS;
        t->head = upto;
    }
}

static void free_chunks(struct tail_chunk *list)
{
    while (list != NULL) {
        struct tail_chunk *next = list->next;
        for (size_t i = 0; i < TAIL_CHUNK_RECORDS; i++) {
            buf_unref(&list->records[i].kv);
        }
        free(list);
        list = next;
    }
}

void tail_free_dropped(struct tail_dropped *d)
{
    free_chunks(d->whole);
    for (uint64_t i = d->part_from; i < d->part_to; i++) {
        buf_unref(&d->part->records[i].kv);
    }
    *d = (struct tail_dropped){0};
}

void tail_deinit(struct tail *t)
{
    for (uint64_t i = 0; t->chunks != NULL && i < t->cap; i++) {
        free_chunks(t->chunks[i]);
    }
    free(t->chunks);
    *t = (struct tail){0};
}

/* --- the backend
 * ---------------------------------------------------------------------------------------- */

struct home *home_create(struct backend *b)
{
    struct home *h = xalloc(sizeof(*h));
    atomic_init(&h->refs, 1);
    h->backend = b;
    return h;
}

struct home *home_ref(struct home *h)
{
    (void)atomic_fetch_add_explicit(&h->refs, 1, memory_order_relaxed);
    return h;
}

void home_unref(struct home **hp)
{
    struct home *h = *hp;
    *hp = NULL;
    /* Acquire-release: who closes it sees everything that the others did with it. */
    if (h != NULL && atomic_fetch_sub_explicit(&h->refs, 1, memory_order_acq_rel) == 1) {
        h->backend->ops->close(&h->backend);
        free(h);
    }
}

struct backend *home_release(struct home **hp)
{
    struct home *h = *hp;
    *hp = NULL;
    struct backend *b = h->backend;
    uint32_t refs = atomic_fetch_sub_explicit(&h->refs, 1, memory_order_acq_rel);
    ASSERT(refs == 1);
    free(h);
    return b;
}

enum err store_read_begin(struct engine *e, struct store_read *out, struct err_ctx *ec)
{
    struct backend *b = e->home->backend;
    enum err err = b->ops->read_begin(b, &out->read, ec);
    if (err == OK) {
        out->home = home_ref(e->home);
    }
    return err;
}

void store_read_end(struct store_read *r)
{
    if (r->read != NULL) {
        store_read_ops(r)->read_end(&r->read);
        home_unref(&r->home);
    }
}

enum err store_report(struct engine *e, enum err err, const struct err_ctx *ec)
{
    if (err == ERR_CORRUPT && e->on_damage != NULL) {
        e->on_damage(e->damage_arg, ec != NULL ? ec->text : "a record cannot be read");
    }
    return err;
}

enum err store_expect(struct engine *e, enum err err, struct err_ctx *ec)
{
    return err == ERR_NOT_FOUND
               ? store_report(e, err_wrap(ec, ERR_CORRUPT, "record is missing"), ec)
               : err;
}

/* --- rows
 * ------------------------------------------------------------------------------------------- */

static void add_row(struct rows *r, struct row row)
{
    if (r->n == r->cap) {
        r->cap = r->cap == 0 ? ROWS_FIRST : r->cap * 2;
        r->v = xrealloc(r->v, r->cap * sizeof(*r->v));
    }
    r->v[r->n++] = row;
}

void rows_add(struct rows *r, enum bucket bucket, struct slice key, struct slice value)
{
    add_row(r, (struct row){bucket, buf_copy(key), buf_copy(value)});
    r->bytes += key.len + value.len + RECORD_OVERHEAD_BYTES;
}

void rows_add_delete(struct rows *r, enum bucket bucket, struct slice key)
{
    add_row(r, (struct row){bucket, buf_copy(key), NULL});
    r->bytes += key.len + RECORD_OVERHEAD_BYTES;
}

void rows_move(struct rows *to, struct rows *from)
{
    for (size_t i = 0; i < from->n; i++) {
        add_row(to, from->v[i]);
    }
    to->bytes += from->bytes;
    from->n = 0;
    from->bytes = 0;
}

void rows_deinit(struct rows *r)
{
    for (size_t i = 0; i < r->n; i++) {
        buf_unref(&r->v[i].key);
        buf_unref(&r->v[i].value);
    }
    free(r->v);
    *r = (struct rows){0};
}

/* --- reading a few records by revision
 * -------------------------------------------------------------- */

void fetch_init(struct fetch *f, struct engine *e)
{
    /* The arrays are left as they are: this is the hot path, and n says what is set. */
    f->e = e;
    f->read = (struct store_read){0};
    f->n = 0;
    f->n_backend = 0;
    f->no_wait = false;
    f->only_warms = false;
    f->previous = 0;
    f->cold = NULL;
}

enum err fetch_hold(struct fetch *f, struct err_ctx *ec)
{
    f->n_backend = 0;
    for (size_t i = 0; i < f->n; i++) {
        const struct tail_record *r = tail_find(&f->e->tail, f->revs[i]);
        f->holds[i] = r == NULL ? NULL : buf_ref(r->kv);
        f->kvs[i] = buf_slice(f->holds[i]);
        f->n_backend += r == NULL;
    }
    if (f->n_backend == 0) {
        return OK;
    }
    return store_read_begin(f->e, &f->read, ec);
}

/* Look a record up unless *kv has it, and check its sum. *kv becomes the record without the sum, and
 * plain unless `hold` is NULL (record_to_plain). Only live versions are ever asked for, never tombstones. */
static inline enum err read_record(const struct store_read *r, struct rev rev, struct slice key,
                                   struct slice *kv, struct buf **hold, struct err_ctx *ec)
{
    enum err e = kv->data != NULL ? OK : store_read_ops(r)->get(r->read, BUCKET_KEY, key, kv);
    if (e != OK) {
        return err_set(ec, e, "bucket key: revision %lld_%lld", (long long)rev.main,
                       (long long)rev.sub);
    }
    e = hold != NULL ? record_read(key, kv, hold) : record_check(key, *kv, kv);
    return e == OK ? OK
                   : err_set(ec, e, "bucket key: revision %lld_%lld: checksum mismatch",
                             (long long)rev.main, (long long)rev.sub);
}

static int order_cmp(const void *a, const void *b, void *arg)
{
    const struct fetch *f = arg;
    return rev_cmp(f->revs[*(const uint16_t *)a], f->revs[*(const uint16_t *)b]);
}

/* The enum backend_find for `n` records between these main revisions. */
static unsigned way_to_find(const struct fetch *f, int64_t first, int64_t last, size_t n)
{
    bool neighbours = last - first < SCATTERED_REVISIONS * (int64_t)(n - 1);
    if (f->no_wait) {
        return FIND_NO_WAIT | (neighbours ? FIND_NEIGHBOURS : 0u);
    }
    bool continues = f->previous != 0 && llabs(first - f->previous) <= SCATTERED_REVISIONS;
    bool ahead = neighbours ? continues || n >= READ_AHEAD_RECORDS : continues && n == 1;
    return (neighbours ? FIND_NEIGHBOURS : 0u) | (ahead ? FIND_AHEAD : 0u);
}

/* Read at most FETCH_AHEAD records, given in revision order. */
static enum err read_batch(struct fetch *f, const uint16_t *order, size_t n, struct err_ctx *ec)
{
    const struct backend_ops *ops = store_read_ops(&f->read);
    uint8_t bytes[FETCH_AHEAD][RECORD_KEY_BYTES_MAX];
    struct slice keys[FETCH_AHEAD];
    struct slice values[FETCH_AHEAD];
    for (size_t i = 0; i < n; i++) {
        values[i] = (struct slice){0};
        keys[i] = slice_of(bytes[i], record_key_encode(bytes[i], f->revs[order[i]], false));
    }
    unsigned how = way_to_find(f, f->revs[order[0]].main, f->revs[order[n - 1]].main, n);
    bool resident = ops->find_records == NULL || ops->find_records(f->read.read, keys, n, how, values);
    for (size_t i = 0; !resident && f->cold != NULL && i < n; i++) {
        cold_add(f->cold, &f->revs[order[i]], 1);
    }
    if (!resident || f->cold != NULL) {
        return f->cold != NULL ? OK : ERR_BUSY;
    }
    for (size_t i = 0; (how & FIND_NEIGHBOURS) == 0 && i < n; i++) {
        size_t len = values[i].len;
        prefetch_bytes(values[i].data, len < RECORD_PREFETCH_BYTES ? len : RECORD_PREFETCH_BYTES);
    }
    enum err e = OK;
    for (size_t i = 0; e == OK && i < n; i++) {
        struct buf **hold = f->only_warms ? NULL : &f->holds[order[i]];
        e = read_record(&f->read, f->revs[order[i]], keys[i], &values[i], hold, ec);
        f->kvs[order[i]] = values[i];
    }
    return e;
}

enum err fetch_read(struct fetch *f, struct err_ctx *ec)
{
    if (f->n_backend == 0) {
        return OK;
    }
    uint16_t order[FETCH_MAX];
    size_t n = 0;
    bool sorted = true;
    for (size_t i = 0; i < f->n; i++) {
        if (f->holds[i] == NULL) {
            sorted = sorted && (n == 0 || rev_cmp(f->revs[order[n - 1]], f->revs[i]) < 0);
            order[n++] = (uint16_t)i;
        }
    }
    /* In revision order neighbours share pages of the backend's tree. */
    if (!sorted) {
        RARE("a fetch sorts its records by revision");
        qsort_r(order, n, sizeof(order[0]), order_cmp, f);
    }
    enum err e = OK;
    for (size_t from = 0; e == OK && from < n; from += FETCH_AHEAD) {
        RARE_IF(from > 0, "a fetch takes several lookups");
        e = read_batch(f, order + from, n - from < FETCH_AHEAD ? n - from : FETCH_AHEAD, ec);
    }
    return store_report(f->e, e, ec);
}

void fetch_release(struct fetch *f)
{
    for (size_t i = 0; i < f->n; i++) {
        buf_unref(&f->holds[i]);
    }
    store_read_end(&f->read);
    f->n = 0;
    f->n_backend = 0;
}

void fetch_find_cold(struct fetch *f, struct cold *cold)
{
    f->no_wait = true;
    f->cold = cold;
    lock_read(f->e);
    enum err err = fetch_hold(f, NULL);
    unlock(f->e);
    if (err == OK) {
        err = fetch_read(f, NULL);
    }
    (void)err; /* the read that follows meets it again */
    fetch_release(f);
}

enum err store_read_one(struct engine *e, struct rev rev, struct buf **out, struct err_ctx *ec)
{
    struct store_read read = {0};
    lock_read(e);
    const struct tail_record *r = tail_find(&e->tail, rev);
    enum err err = OK;
    if (r != NULL) {
        *out = buf_ref(r->kv);
    } else {
        err = store_read_begin(e, &read, ec);
    }
    unlock(e);
    if (r != NULL || err != OK) {
        return err;
    }
    uint8_t key[RECORD_KEY_BYTES_MAX];
    struct slice kv = {0};
    struct buf *hold = NULL;
    err = read_record(&read, rev, slice_of(key, record_key_encode(key, rev, false)), &kv, &hold, ec);
    if (err == OK) {
        *out = hold != NULL ? hold : buf_copy(kv);
    }
    store_read_end(&read);
    return store_report(e, err, ec);
}

/* --- reading a run of records
 * ------------------------------------------------------------------------ */

/* Add the block's tombstones behind b->reached. false: the batch is full before the last one. */
static bool batch_from_block(const struct tail_record *r, struct batch *b, size_t *bytes)
{
    struct key_block_reader keys = {0};
    struct kv_view kv = {0};
    struct rev rev = {r->rev.main, r->rev.sub - r->n_packed};
    key_block_open(&keys, r->kv);
    while (b->n < BATCH_MAX && *bytes < BATCH_BYTES && key_block_next(&keys, &kv.key)) {
        rev.sub++;
        if (rev_cmp(rev, b->reached) > 0) {
            struct buf *record = kv_encode_buf(&kv);
            *bytes += record->len;
            b->items[b->n++] = (struct batch_item){rev, true, buf_slice(record), record};
            b->reached = rev;
        }
    }
    key_block_reader_deinit(&keys);
    RARE_IF(rev.sub < r->rev.sub, "a batch ends within a block of tombstones");
    return rev.sub == r->rev.sub;
}

static void batch_from_tail(struct engine *e, uint64_t from, int64_t main_max, struct batch *b)
{
    size_t bytes = 0;
    uint64_t i = from;
    for (; i < e->tail.published && b->n < BATCH_MAX && bytes < BATCH_BYTES; i++) {
        const struct tail_record *r = tail_at(&e->tail, i);
        if (r->rev.main > main_max) {
            break;
        }
        if (r->n_packed == 0) {
            bytes += r->kv->len;
            b->items[b->n++] =
                (struct batch_item){r->rev, r->tombstone, buf_slice(r->kv), buf_ref(r->kv)};
            b->reached = r->rev;
        } else if (!batch_from_block(r, b, &bytes)) {
            break;
        }
    }
    RARE_IF(b->n == BATCH_MAX, "a batch from the tail is full of records");
    RARE_IF(bytes >= BATCH_BYTES, "a batch from the tail is full of bytes");
    b->at_end = i == e->tail.published || tail_at(&e->tail, i)->rev.main > main_max;
}

static enum err batch_item_read(struct batch *b, struct slice key, struct slice stored,
                                size_t *bytes, struct err_ctx *ec)
{
    struct batch_item *it = &b->items[b->n];
    *it = (struct batch_item){.kv = stored};
    enum err e = record_key_decode(key, &it->rev, &it->tombstone);
    if (e != OK) {
        return err_set(ec, e, "bucket key: not a revision");
    }
    e = record_read(key, &it->kv, &it->hold);
    if (e != OK) {
        return err_set(ec, e, "bucket key: revision %lld_%lld: checksum mismatch",
                       (long long)it->rev.main, (long long)it->rev.sub);
    }
    *bytes += it->kv.len;
    return OK;
}

/* A damaged tree may hide records. Above `last_gap` that shows, because revisions have no gaps. */
static enum err check_gap(struct rev reached, struct rev next, int64_t last_gap, struct err_ctx *ec)
{
    int64_t lacking = next.sub == 0 ? next.main - 1 : next.main;
    if (rev_cmp(next, reached) > 0 && (lacking <= last_gap || rev_follows(reached, next))) {
        return OK;
    }
    return err_set(ec, ERR_CORRUPT, "bucket key: records before revision %lld_%lld are missing",
                   (long long)next.main, (long long)next.sub);
}

/* `stored` is how far the backend certainly reaches. */
static enum err batch_from_backend(struct rev after, struct rev stored, int64_t main_max,
                                   int64_t last_gap, struct batch *b, struct err_ctx *ec)
{
    const struct backend_ops *ops = store_read_ops(&b->read);
    uint8_t from[RECORD_KEY_BYTES_MAX];
    bool whole = after.sub == INT64_MAX;
    struct rev next = {after.main + whole, whole ? 0 : after.sub + 1};
    size_t from_len = record_key_encode(from, next, false);
    struct backend_cursor *c = NULL;
    enum err err =
        ops->cursor_open(b->read.read, BUCKET_KEY, slice_of(from, from_len), &c, ec);
    size_t bytes = 0;
    while (err == OK && b->n < BATCH_MAX && bytes < BATCH_BYTES) {
        struct slice key;
        struct slice value;
        err = ops->cursor_next(c, &key, &value);
        if (err == OK) {
            err = batch_item_read(b, key, value, &bytes, ec);
        } else if (err != ERR_END) {
            err = err_set(ec, err, "bucket key: bad page behind revision %lld",
                          (long long)b->reached.main);
        }
        if (err != OK) {
            break;
        }
        err = check_gap(b->reached, b->items[b->n].rev, last_gap, ec);
        if (err != OK || b->items[b->n].rev.main > main_max) {
            buf_unref(&b->items[b->n].hold);
            b->at_end = true;
            break;
        }
        b->reached = b->items[b->n].rev;
        b->n++;
    }
    RARE_IF(b->n == BATCH_MAX, "a batch from the backend is full of records");
    RARE_IF(bytes >= BATCH_BYTES, "a batch from the backend is full of bytes");
    ops->cursor_close(&c);
    if (err == ERR_END) {
        /* Whatever else there is stands in the tail, or did when we looked. */
        err = OK;
        if (rev_cmp(b->reached, stored) < 0) {
            RARE("a batch passes the backend's last record");
            struct rev behind = stored.sub == INT64_MAX ? (struct rev){stored.main + 1, 0}
                                                        : (struct rev){stored.main, stored.sub + 1};
            err = check_gap(b->reached, behind, last_gap, ec);
            b->reached = stored;
        }
    }
    return err;
}

enum err store_batch(struct engine *e, struct rev after, int64_t main_max, struct batch *b,
                     struct err_ctx *ec)
{
    b->read = (struct store_read){0};
    b->n = 0;
    b->reached = after;
    b->at_end = false;
    enum err err = OK;
    lock_read(e);
    struct rev stored = e->tail.stored;
    int64_t compacted = e->mark.compact_revision;
    int64_t last_gap = compacted > e->last_gap ? compacted : e->last_gap;
    bool in_tail = rev_cmp(after, stored) >= 0;
    if (in_tail) {
        batch_from_tail(e, tail_above(&e->tail, after), main_max, b);
    } else {
        err = store_read_begin(e, &b->read, ec);
    }
    unlock(e);
    if (in_tail || err != OK) {
        return err;
    }
    err = batch_from_backend(after, stored, main_max, last_gap, b, ec);
    if (err != OK) {
        store_batch_release(b);
        return store_report(e, err, ec);
    }
    if (b->reached.main > main_max) {
        b->at_end = true;
    }
    return OK;
}

void store_batch_release(struct batch *b)
{
    for (size_t i = 0; i < b->n; i++) {
        buf_unref(&b->items[i].hold);
    }
    b->n = 0;
    store_read_end(&b->read);
}
