/* backend_copy.c - see backend_copy.h. */
#include "engine/backend_copy.h"

#include "base/rare.h"
#include "base/wire.h"
#include "engine/format.h"
#include "engine/stored_record.h"

/* LMDB holds all pages of a write transaction in memory, so a step commits the copy after this many
 * bytes. */
#define TRANSACTION_BYTES THRESHOLD(1u << 20, 512u)
#define PAIR_OVERHEAD_BYTES 16u

struct step {
    struct backend_copy *copy;
    const struct backend_ops *ops; /* of the original */
    struct backend_read *read;
    enum record_form form;
    struct err_ctx *ec;
    size_t uncommitted_bytes;
    uint64_t copied_bytes;
};

void backend_copy_note(struct backend_copy *c, enum bucket bucket, struct slice key,
                       size_t value_bytes)
{
    if (c->to == NULL || bucket != BUCKET_KEY) {
        return;
    }
    if (slice_cmp(key, bytes_slice(&c->last)) <= 0) {
        RARE("a record changes behind the cursor of a copy");
        wire_add_message(&c->changed, 1, key);
    } else if (value_bytes > 0) {
        c->added_bytes += key.len + value_bytes + PAIR_OVERHEAD_BYTES;
    }
}

static enum err copy_changed(struct step *s)
{
    struct backend *to = s->copy->to;
    struct slice keys = bytes_slice(&s->copy->changed);
    struct wire_field key;
    while (wire_next(&keys, &key) == OK) {
        struct slice value;
        enum err e = s->ops->get(s->read, BUCKET_KEY, key.bytes, &value);
        if (e == OK) {
            e = to->ops->put(to, BUCKET_KEY, key.bytes, value, (struct slice){0}, false, s->ec);
        } else if (e == ERR_NOT_FOUND) {
            e = to->ops->del(to, BUCKET_KEY, key.bytes, s->ec);
        }
        if (e != OK) {
            return e;
        }
    }
    bytes_reset(&s->copy->changed);
    return OK;
}

static enum err append(struct step *s, enum bucket bucket, struct slice key, struct slice value)
{
    struct backend *to = s->copy->to;
    if (s->uncommitted_bytes >= TRANSACTION_BYTES) {
        RARE("a defragmentation copies in several transactions");
        s->uncommitted_bytes = 0;
        enum err e = to->ops->commit(to, s->ec);
        if (e == OK) {
            e = to->ops->begin(to, s->ec);
        }
        if (e != OK) {
            return e;
        }
    }
    bool grows = bucket == BUCKET_KEY && s->form == FORM_PLAIN;
    size_t n_bytes =
        key.len + (grows ? record_plain_bytes(value) : value.len) + PAIR_OVERHEAD_BYTES;
    s->uncommitted_bytes += n_bytes;
    s->copied_bytes += n_bytes;
    return bucket == BUCKET_KEY
               ? record_append_copy(to, key, value, s->form, s->ec)
               : to->ops->put(to, bucket, key, value, (struct slice){0}, true, s->ec);
}

/* Append the bucket's pairs above the key *last until the step has copied `bytes_max`, and set
 * *last to the last key appended. Returns ERR_END when the bucket has no more pairs. */
static enum err append_after(struct step *s, enum bucket bucket, struct bytes *last,
                             uint64_t bytes_max)
{
    struct backend_cursor *cursor = NULL;
    struct slice appended = {0};
    enum err e = s->ops->cursor_open(s->read, bucket, bytes_slice(last), &cursor, s->ec);
    while (e == OK && s->copied_bytes < bytes_max) {
        struct slice key;
        struct slice value;
        e = s->ops->cursor_next(cursor, &key, &value);
        if (e != OK && e != ERR_END) {
            e = err_set(s->ec, e, "bucket %s cannot be read to its end", bucket_name(bucket));
        }
        if (e == OK && !slice_eq(key, bytes_slice(last))) {
            e = append(s, bucket, key, value);
            appended = key;
        }
    }
    s->ops->cursor_close(&cursor);
    if (appended.len > 0) {
        bytes_reset(last);
        bytes_add(last, appended.data, appended.len);
    }
    return e;
}

static enum err append_small_buckets(struct step *s)
{
    enum err e = ERR_END;
    for (unsigned bucket = 0; e == ERR_END && bucket < N_BUCKETS; bucket++) {
        struct bytes last = {0};
        if (bucket != BUCKET_KEY) {
            e = append_after(s, (enum bucket)bucket, &last, UINT64_MAX);
        }
        bytes_deinit(&last);
    }
    return e == ERR_END ? OK : e;
}

enum err backend_copy_step(struct backend_copy *c, struct backend *from, size_t step_bytes,
                           struct copy_goal goal, bool *complete, struct err_ctx *ec)
{
    struct step s = {.copy = c, .ops = from->ops, .form = goal.form, .ec = ec};
    *complete = false;
    enum err e = s.ops->read_begin(from, &s.read, ec);
    if (e != OK) {
        return e;
    }
    e = c->to->ops->begin(c->to, ec);
    if (e == OK) {
        e = copy_changed(&s);
    }
    if (e == OK) {
        RARE_IF(c->added_bytes > 0, "a copy catches up with new records");
        uint64_t n_bytes = step_bytes + 2 * c->added_bytes;
        c->added_bytes = 0;
        if (s.ops->expect_record_walk != NULL) {
            s.ops->expect_record_walk(s.read);
        }
        e = append_after(&s, BUCKET_KEY, &c->last, n_bytes);
    }
    if (e == ERR_END) {
        e = append_small_buckets(&s);
        *complete = e == OK;
    }
    s.ops->read_end(&s.read);
    /* After an error the transaction stays open. It is aborted when the caller closes c->to. */
    e = e == OK ? c->to->ops->commit(c->to, ec) : e;
    if (e == OK && goal.bytes_max != 0 && c->to->ops->stats(c->to).file_bytes >= goal.bytes_max) {
        return err_set(ec, ERR_NO_SPACE, "the copy has outgrown its limit");
    }
    return e;
}

enum err backend_copy_finish(struct backend_copy *c, struct backend *from, struct err_ctx *ec)
{
    const struct savings before = from->ops->savings(from);
    const struct savings now = c->to->ops->savings(c->to);
    if (before.length_bytes == now.length_bytes) {
        return OK;
    }
    RARE("a copy changes the form of a store");
    enum err e = c->to->ops->begin(c->to, ec);
    if (e == OK) {
        e = format_write(c->to, now, ec);
    }
    return e == OK ? c->to->ops->commit(c->to, ec) : e;
}

void backend_copy_deinit(struct backend_copy *c)
{
    bytes_deinit(&c->last);
    bytes_deinit(&c->changed);
    *c = (struct backend_copy){0};
}
