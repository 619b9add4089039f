/* mvcc.c - puts and deletions. */
#include "engine/mvcc.h"

#include <stdlib.h>

#include "base/rare.h"
#include "base/wire.h"
#include "engine/key_block.h"

#define CHANGES_FIRST 16u
/* A step with so many keys stays packed, and so does every step once a revision has so many changes.
 * Smaller deletions are not worth unpacking for each reader. */
#define PACKED_KEYS_MIN THRESHOLD(64u, 3u)
#define UNPACKED_CHANGES_MAX THRESHOLD(1024u, 5u)

void mvcc_begin(struct mvcc_txn *w, struct engine *e)
{
    *w = (struct mvcc_txn){
        .e = e, .begin_revision = atomic_load_explicit(&e->revision, memory_order_relaxed)};
    ASSERT(e->n_changes == 0);
}

static struct rev next_rev(const struct mvcc_txn *w)
{
    return (struct rev){w->begin_revision + 1, w->n_changes};
}

/* Remember the change for the watchers. Takes its `kv`. */
static inline void add_change(struct mvcc_txn *w, struct change change)
{
    struct engine *e = w->e;
    w->n_changes += change.n_packed > 0 ? change.n_packed : 1;
    if (e->events == NULL || e->events->changed == NULL) {
        buf_unref(&change.kv);
        return;
    }
    if (e->n_changes == e->changes_cap) {
        e->changes_cap = e->changes_cap == 0 ? CHANGES_FIRST : e->changes_cap * 2;
        e->changes = xrealloc(e->changes, e->changes_cap * sizeof(*e->changes));
    }
    e->changes[e->n_changes++] = change;
}

/* A KeyValue begins with the field of its key. */
static struct slice key_in(const struct buf *kv, size_t key_len)
{
    return slice_of(kv->data + 1 + wire_varint_size(key_len), key_len);
}

void mvcc_put(struct mvcc_txn *w, struct slice key, struct slice value, int64_t lease)
{
    struct engine *e = w->e;
    struct rev rev = next_rev(w);
    struct key_version old;
    bool exists = index_find(e->index, key, &old);
    struct kv_view kv = {
        .key = key,
        .create_revision = exists ? old.create_revision : rev.main,
        .mod_revision = rev.main,
        .version = exists ? old.version + 1 : 1,
        .value = value,
        .lease = lease,
    };
    struct buf *b = kv_encode_buf(&kv);
    struct key_version v = {rev, kv.create_revision, kv.version, b->len, false, lease};
    struct buf *shared = buf_ref(b);
    lock_write(e);
    index_put_found(e->index, key, &v);
    tail_append(&e->tail, (struct tail_record){.rev = rev, .kv = b});
    unlock(e);
    e->entry_bytes += shared->len + RECORD_OVERHEAD_BYTES;
    if (e->metrics.put_bytes != NULL) {
        gauge_add(e->metrics.put_bytes, (double)(key.len + value.len));
    }
    add_change(w, (struct change){.rev = rev,
                                  .created = kv.version == 1,
                                  .key = key_in(shared, key.len),
                                  .kv = shared});
    if (lease != 0 || lease_count(e->leases) > 0) {
        lease_attach(e->leases, key, lease);
    }
    w->n_ops++;
    count(e->metrics.puts, 1);
}

/* What remains to be done for a key that is alive, beside its record. The lock is held. */
static void forget(struct engine *e, struct slice key, struct rev rev)
{
    index_tombstone(e->index, key, rev);
    e->entry_bytes += kv_encoded_size(&(struct kv_view){.key = key}) + RECORD_OVERHEAD_BYTES;
    if (lease_count(e->leases) > 0) {
        lease_attach(e->leases, key, 0);
    }
}

/* The key is alive. The lock is held. */
static void bury(struct mvcc_txn *w, struct slice key)
{
    struct rev rev = next_rev(w);
    struct buf *record = kv_encode_buf(&(struct kv_view){.key = key});
    struct buf *event = kv_encode_buf(&(struct kv_view){.key = key, .mod_revision = rev.main});
    forget(w->e, key, rev);
    tail_append(&w->e->tail, (struct tail_record){.rev = rev, .tombstone = true, .kv = record});
    add_change(w, (struct change){
                      .rev = rev, .deleted = true, .key = key_in(event, key.len), .kv = event});
}

/* Live keys are gathered, and then deleted under one hold of the lock. */
struct deletion {
    struct mvcc_txn *w;
    struct key_block_writer gathered;
    struct key_block_reader reader;
};

static void delete_gathered(struct deletion *d)
{
    struct mvcc_txn *w = d->w;
    struct engine *e = w->e;
    uint32_t n = d->gathered.n;
    if (n == 0) {
        return;
    }
    bool packs = n >= PACKED_KEYS_MIN || w->n_changes >= UNPACKED_CHANGES_MAX;
    struct buf *block = key_block_take(&d->gathered);
    struct rev first = next_rev(w);
    size_t bytes_before = e->entry_bytes;
    struct slice key;
    key_block_open(&d->reader, block);
    lock_write(e);
    for (struct rev rev = first; key_block_next(&d->reader, &key); rev.sub++) {
        if (packs) {
            forget(e, key, rev);
        } else {
            bury(w, key);
        }
    }
    if (packs) {
        RARE("a deletion packs its keys");
        struct rev last = {first.main, first.sub + n - 1};
        tail_append(&e->tail, (struct tail_record){last, true, n, buf_ref(block)});
        add_change(w, change_of_block(first, n, buf_ref(block)));
    }
    unlock(e);
    buf_unref(&block);
    (void)effort_spend(e->effort, (size_t)n * EFFORT_CHANGE +
                                      (e->entry_bytes - bytes_before) / EFFORT_BYTES_PER_UNIT);
}

static void delete_key(void *arg, struct slice key)
{
    struct deletion *d = arg;
    key_block_add(&d->gathered, key);
    if (key_block_is_full(&d->gathered)) {
        RARE("a deletion takes several steps");
        delete_gathered(d);
    }
}

/* Returns how many keys the deletion has had since the transaction had `n_before` changes. */
static int64_t delete_rest(struct deletion *d, int64_t n_before)
{
    RARE_IF(d->gathered.n == 0 && d->w->n_changes > n_before, "a deletion ends exactly with a step");
    delete_gathered(d);
    key_block_writer_deinit(&d->gathered);
    key_block_reader_deinit(&d->reader);
    return d->w->n_changes - n_before;
}

static int64_t delete_one(struct mvcc_txn *w, struct slice key)
{
    struct key_version v;
    if (!index_get(w->e->index, key, INDEX_LATEST, &v)) {
        return 0;
    }
    lock_write(w->e);
    bury(w, key);
    unlock(w->e);
    return 1;
}

static int64_t delete_many(struct mvcc_txn *w, const struct span *s)
{
    struct deletion d = {.w = w};
    int64_t n_before = w->n_changes;
    struct index_cursor c;
    struct slice key;
    struct key_version v;
    index_cursor_init(&c, w->e->index, s->from, s->to, INDEX_LATEST);
    while (index_cursor_next(&c, &key, &v)) {
        delete_key(&d, key);
        (void)effort_spend(w->e->effort, effort_of_leaves(&c));
    }
    (void)effort_spend(w->e->effort, effort_of_leaves(&c));
    index_cursor_deinit(&c);
    return delete_rest(&d, n_before);
}

int64_t mvcc_delete_span(struct mvcc_txn *w, const struct span *s)
{
    w->n_ops++;
    count(w->e->metrics.deletes, 1);
    if (s->empty) {
        return 0;
    }
    return s->single ? delete_one(w, s->from) : delete_many(w, s);
}

void mvcc_delete_leased(struct mvcc_txn *w, int64_t lease)
{
    struct deletion d = {.w = w};
    int64_t n_before = w->n_changes;
    lease_each_key(w->e->leases, lease, w->e->effort, delete_key, &d);
    int64_t n = delete_rest(&d, n_before);
    w->n_ops += (size_t)n;
    count(w->e->metrics.deletes, (uint64_t)n);
}

void mvcc_end(struct mvcc_txn *w)
{
    if (w->n_ops > 1) {
        count(w->e->metrics.txns, 1);
    }
}
