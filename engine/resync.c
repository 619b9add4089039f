/* resync.c - see resync.h. Numbers are 8 bytes, big-endian.
 *
 *     question                                     answer
 *     empty                                        index, revision, each bucket's sum; rows; hash
 *     revision, a flag byte a bucket, first key    the next records of those buckets; hash
 *
 * A row or record is two protobuf fields, key and stored value, numbered with its enum bucket + 1.
 * Records always travel in their plain form.
 * The hash covers the answer. An answer without records is the last.
 */
#include "engine/resync.h"

#include <stdlib.h>

#include "base/hash.h"
#include "base/rare.h"
#include "base/wire.h"
#include "engine/engine_internal.h"
#include "engine/terms.h"

#define NUMBER_BYTES sizeof(uint64_t)
#define SUMMARY_BYTES ((2 + RESYNC_BUCKETS) * NUMBER_BYTES)
#define SELECTION_BYTES (NUMBER_BYTES + RESYNC_BUCKETS)
#define COPY_TXN_BYTES THRESHOLD(16u << 20, 1024u)

struct pair {
    struct slice key, value;
    /* The remaining fields are set only for a record, by classify. */
    int64_t revision;
    size_t bucket;
    uint64_t checksum;
};

/* A walk over the records up to a revision. */
struct scan {
    const struct store_read *read;
    int64_t revision;
    struct backend_cursor *cursor;
    enum err err; /* OK: `at` is the current record; ERR_END: there are no more */
    struct pair at;
};

static enum err classify(struct pair *p)
{
    struct stored_record record;
    if (stored_record_parse(p->key, p->value, &record, NULL) != OK) {
        return ERR_CORRUPT;
    }
    p->revision = record.version.mod.main;
    p->bucket = hash64(record.key.data, record.key.len) % RESYNC_BUCKETS;
    p->checksum = record.checksum;
    return OK;
}

static void scan_next(struct scan *s)
{
    s->err = store_read_ops(s->read)->cursor_next(s->cursor, &s->at.key, &s->at.value);
    s->err = s->err == OK ? classify(&s->at) : s->err;
    s->err = s->err == OK && s->at.revision > s->revision ? ERR_END : s->err;
}

static struct scan scan_begin(const struct store_read *read, struct slice from, int64_t revision)
{
    struct scan s = {.read = read, .revision = revision};
    s.err = store_read_ops(read)->cursor_open(read->read, BUCKET_KEY, from, &s.cursor, NULL);
    if (s.err == OK) {
        scan_next(&s);
    }
    return s;
}

static enum err scan_end(struct scan *s)
{
    store_read_ops(s->read)->cursor_close(&s->cursor);
    return s->err == ERR_END ? OK : s->err;
}

static enum err add_up(const struct store_read *read, int64_t revision, uint64_t *sums)
{
    struct scan s = scan_begin(read, (struct slice){0}, revision);
    for (; s.err == OK; scan_next(&s)) {
        sums[s.at.bucket] += s.at.checksum;
    }
    return scan_end(&s);
}

/* Read a row that holds one number. A row that is absent or has another length gives 0. */
static enum err row_number(const struct store_read *read, enum bucket bucket, const char *name,
                           uint64_t *out)
{
    struct slice value;
    enum err e = store_read_ops(read)->get(read->read, bucket, slice_str(name), &value);
    *out = e == OK && value.len == NUMBER_BYTES ? be64_get(value.data) : 0;
    return e == ERR_NOT_FOUND ? OK : e;
}

static enum err begin_read(struct engine *e, struct store_read *read, struct err_ctx *ec)
{
    lock_read(e);
    enum err err = store_read_begin(e, read, ec);
    unlock(e);
    return err;
}

static void add_number(struct bytes *out, uint64_t number)
{
    be64_put(bytes_reserve(out, NUMBER_BYTES), number);
    out->len += NUMBER_BYTES;
}

/* --- the source --- */

static void add_pair(struct bytes *out, enum bucket bucket, const struct pair *p)
{
    wire_add_message(out, bucket + 1, p->key);
    wire_add_message(out, bucket + 1, p->value);
}

static enum err add_record(struct bytes *out, const struct pair *p)
{
    struct slice kv = slice_of(p->value.data, p->value.len - RECORD_SUM_BYTES);
    struct buf *hold = NULL;
    if (record_to_plain(p->key, &kv, &hold) != OK) {
        return ERR_CORRUPT;
    }
    struct bytes plain = {0};
    bytes_add(&plain, kv.data, kv.len);
    add_number(&plain, p->checksum);
    add_pair(out, BUCKET_KEY, &(struct pair){.key = p->key, .value = bytes_slice(&plain)});
    bytes_deinit(&plain);
    buf_unref(&hold);
    return OK;
}

/* Whether a row is sent to the other member. Of BUCKET_PINTLE, only the revision and the table of
 * terms are, because the other rows describe this member's own log and file. */
static bool travels(enum bucket bucket, struct slice key)
{
    return bucket != BUCKET_PINTLE || slice_eq(key, slice_str(ROW_REVISION)) || terms_is_row(key);
}

static enum err add_rows(const struct store_read *read, enum bucket bucket, struct bytes *out)
{
    const struct backend_ops *ops = store_read_ops(read);
    struct backend_cursor *cursor = NULL;
    struct pair p;
    enum err e = ops->cursor_open(read->read, bucket, (struct slice){0}, &cursor, NULL);
    while (e == OK && (e = ops->cursor_next(cursor, &p.key, &p.value)) == OK) {
        if (travels(bucket, p.key)) {
            add_pair(out, bucket, &p);
        }
    }
    ops->cursor_close(&cursor);
    return e == ERR_END ? OK : e;
}

static enum err answer_summary(const struct store_read *read, struct bytes *out)
{
    uint64_t sums[RESYNC_BUCKETS] = {0};
    uint64_t index = 0;
    uint64_t revision = 0;
    enum err e = add_up(read, INT64_MAX, sums);
    e = e == OK ? row_number(read, BUCKET_META, ROW_CONSISTENT_INDEX, &index) : e;
    e = e == OK ? row_number(read, BUCKET_PINTLE, ROW_REVISION, &revision) : e;
    add_number(out, index);
    add_number(out, revision);
    for (size_t i = 0; i < RESYNC_BUCKETS; i++) {
        add_number(out, sums[i]);
    }
    for (unsigned bucket = 0; e == OK && bucket < N_BUCKETS; bucket++) {
        e = bucket == BUCKET_KEY ? OK : add_rows(read, (enum bucket)bucket, out);
    }
    return e;
}

static enum err answer_records(const struct store_read *read, struct slice question,
                               struct bytes *out)
{
    if (question.len < SELECTION_BYTES) {
        return ERR_INVALID;
    }
    const uint8_t *wanted = question.data + NUMBER_BYTES;
    struct slice from = slice_of(question.data + SELECTION_BYTES, question.len - SELECTION_BYTES);
    struct scan s = scan_begin(read, from, (int64_t)be64_get(question.data));
    while (s.err == OK && out->len < RESYNC_ANSWER_BYTES) {
        s.err = wanted[s.at.bucket] != 0 ? add_record(out, &s.at) : OK;
        RARE_IF(out->len >= RESYNC_ANSWER_BYTES, "a resync's answer is full");
        if (s.err == OK) {
            scan_next(&s);
        }
    }
    return scan_end(&s);
}

enum err engine_resync_answer(struct engine *e, struct slice question, struct bytes *answer,
                              struct err_ctx *ec)
{
    struct store_read read = {0};
    enum err err = begin_read(e, &read, ec);
    if (err != OK) {
        return err;
    }
    err =
        question.len == 0 ? answer_summary(&read, answer) : answer_records(&read, question, answer);
    store_read_end(&read);
    add_number(answer, hash64(answer->data, answer->len));
    return store_report(e, err_wrap(ec, err, "answer a resync"), ec);
}

/* --- the copy --- */

struct copy {
    struct resync *r;
    struct backend *to;
    enum record_form form;
    struct err_ctx *ec;
    struct bytes answer;
    struct slice unread; /* the part of `answer` that has not been parsed yet */
    int64_t revision;
    /* For each bucket, the source's sum minus the checksums of the records written so far. All must
     * end at zero. */
    uint64_t lacking[RESYNC_BUCKETS];
    uint8_t differs[RESYNC_BUCKETS];
    struct store_read own;
    struct bytes last_key; /* the key of the last record that was written to the copy */
    size_t txn_bytes;
};

static enum err ask(struct copy *c, struct slice question, size_t bytes_min)
{
    bytes_reset(&c->answer);
    enum err e = c->r->ask(c->r->arg, question, &c->answer, c->ec);
    if (e != OK || c->answer.len < bytes_min + NUMBER_BYTES) {
        return e != OK ? e : ERR_INVALID;
    }
    c->unread = slice_of(c->answer.data, c->answer.len - NUMBER_BYTES);
    uint64_t hash = hash64(c->unread.data, c->unread.len);
    return hash == be64_get(c->unread.data + c->unread.len) ? OK : ERR_INVALID;
}

static enum err take_pair(struct copy *c, enum bucket *bucket, struct pair *p)
{
    struct wire_field key;
    struct wire_field value;
    if (wire_next(&c->unread, &key) != OK || wire_next(&c->unread, &value) != OK ||
        key.type != WIRE_LEN || value.type != WIRE_LEN || key.number > N_BUCKETS) {
        return ERR_INVALID;
    }
    *bucket = (enum bucket)(key.number - 1);
    *p = (struct pair){.key = key.bytes, .value = value.bytes};
    return OK;
}

static enum err fetch_summary(struct copy *c)
{
    enum err e = ask(c, (struct slice){0}, SUMMARY_BYTES);
    if (e != OK) {
        return e;
    }
    const uint8_t *numbers = c->unread.data;
    c->r->index = be64_get(numbers);
    c->revision = (int64_t)be64_get(numbers + NUMBER_BYTES);
    for (size_t i = 0; i < RESYNC_BUCKETS; i++) {
        c->lacking[i] = be64_get(numbers + (2 + i) * NUMBER_BYTES);
    }
    c->unread = slice_of(numbers + SUMMARY_BYTES, c->unread.len - SUMMARY_BYTES);
    while (e == OK && c->unread.len > 0) {
        enum bucket bucket;
        struct pair p;
        if (take_pair(c, &bucket, &p) != OK || bucket == BUCKET_KEY) {
            return ERR_INVALID;
        }
        e = c->to->ops->put(c->to, bucket, p.key, p.value, (struct slice){0}, false, c->ec);
    }
    return e;
}

/* Find the buckets whose sums differ from the source's. First wait until this member's store has
 * reached the applied index of the source's commit. The store is never ahead of the log, so the
 * copy, which gets that index, is then not ahead of the log either. */
static enum err compare_own(struct copy *c, struct engine *engine)
{
    enum err e = begin_read(engine, &c->own, c->ec);
    uint64_t index = 0;
    while (e == OK && (e = row_number(&c->own, BUCKET_META, ROW_CONSISTENT_INDEX, &index)) == OK &&
           index < c->r->index) {
        store_read_end(&c->own);
        e = c->r->wait(c->r->arg) ? begin_read(engine, &c->own, c->ec) : ERR_TIMEOUT;
    }
    uint64_t sums[RESYNC_BUCKETS] = {0};
    e = e == OK ? add_up(&c->own, c->revision, sums) : e;
    for (size_t i = 0; i < RESYNC_BUCKETS; i++) {
        c->differs[i] = sums[i] != c->lacking[i];
        c->r->n_buckets += c->differs[i];
    }
    return e;
}

static enum err write_record(struct copy *c, const struct pair *p)
{
    const struct backend_ops *ops = c->to->ops;
    if (slice_cmp(p->key, bytes_slice(&c->last_key)) <= 0) {
        return ERR_INVALID;
    }
    bytes_reset(&c->last_key);
    bytes_add(&c->last_key, p->key.data, p->key.len);
    c->lacking[p->bucket] -= p->checksum;
    c->txn_bytes += p->key.len + record_plain_bytes(p->value);
    enum err e = record_append_copy(c->to, p->key, p->value, c->form, c->ec);
    if (e == OK && c->txn_bytes >= COPY_TXN_BYTES) {
        RARE("a resync copies in several transactions");
        c->txn_bytes = 0;
        e = ops->commit(c->to, c->ec);
        e = e == OK ? ops->begin(c->to, c->ec) : e;
    }
    return e;
}

/* Copy this member's own records of the equal buckets, up to the fetched record `limit`, so that
 * the copy is written in revision order. If `limit` is NULL, copy all that remain. */
static enum err keep_own(struct copy *c, struct scan *own, const struct pair *limit)
{
    enum err e = OK;
    while (e == OK && own->err == OK && (limit == NULL || slice_cmp(own->at.key, limit->key) < 0)) {
        e = c->differs[own->at.bucket] != 0 ? OK : write_record(c, &own->at);
        scan_next(own);
    }
    return e;
}

/* Get the source's next record of a differing bucket, and ask for more if the last answer is used
 * up. Returns ERR_END after the last one. */
static enum err fetch_record(struct copy *c, struct pair *p)
{
    if (c->unread.len == 0) {
        struct bytes question = {0};
        add_number(&question, (uint64_t)c->revision);
        bytes_add(&question, c->differs, sizeof(c->differs));
        bytes_add(&question, c->last_key.data, c->last_key.len);
        bytes_add(&question, "", 1); /* a zero byte makes it the lowest key above last_key */
        enum err e = ask(c, bytes_slice(&question), 0);
        bytes_deinit(&question);
        if (e != OK || c->unread.len == 0) {
            return e != OK ? e : ERR_END;
        }
    }
    enum bucket bucket;
    c->r->n_records++;
    bool is_plain = take_pair(c, &bucket, p) == OK && !record_is_compressed(p->value);
    return is_plain && classify(p) == OK ? OK : ERR_INVALID;
}

static enum err merge_records(struct copy *c)
{
    struct scan own = scan_begin(&c->own, (struct slice){0}, c->revision);
    struct pair fetched;
    enum err e = OK;
    while (e == OK && (e = fetch_record(c, &fetched)) == OK) {
        e = keep_own(c, &own, &fetched);
        e = e == OK ? write_record(c, &fetched) : e;
    }
    e = e == ERR_END ? keep_own(c, &own, NULL) : e;
    enum err scanned = scan_end(&own);
    e = e == OK ? scanned : e;
    for (size_t i = 0; e == OK && i < RESYNC_BUCKETS; i++) {
        if (c->lacking[i] != 0) {
            e = err_set(c->ec, ERR_BUSY, "the source has compacted meanwhile");
        }
    }
    return e;
}

enum err engine_resync(struct engine *e, struct resync *r, struct backend *to, struct err_ctx *ec)
{
    struct copy c = {.r = r, .to = to, .ec = ec};
    c.form = engine_keeps_compression(e) ? FORM_COMPRESSED : FORM_PLAIN;
    r->n_buckets = 0;
    r->n_records = 0;
    atomic_store(&e->holds_log, true);
    enum err err = to->ops->begin(to, ec);
    err = err == OK ? fetch_summary(&c) : err;
    err = err == OK ? compare_own(&c, e) : err;
    err = err == OK ? merge_records(&c) : err;
    err = err == OK ? format_write(to, to->ops->savings(to), ec) : err;
    /* After an error, the transaction stays open until the caller closes `to`. */
    err = err == OK ? to->ops->commit(to, ec) : err;
    atomic_store(&e->holds_log, err == OK);
    store_read_end(&c.own);
    bytes_deinit(&c.answer);
    bytes_deinit(&c.last_key);
    return err_wrap(ec, err, "resync");
}

void engine_set_doubted(struct engine *e, bool doubted)
{
    atomic_store(&e->doubted, doubted);
}
