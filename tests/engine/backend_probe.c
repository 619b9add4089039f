/* backend_probe.c - see backend_probe.h. */
#include "backend_probe.h"

#include "base/assert.h"
#include "base/hash.h"

struct backend_probe probe;

static const struct backend_ops *inner;
static struct backend_ops outer;
static uint16_t n_evictions;
static uint16_t loaded_after[1u << 16]; /* by the hash of a record's key: so many evictions */

bool probe_fails(void)
{
    return probe.fail_in > 0 && --probe.fail_in == 0;
}

static enum err failure(struct err_ctx *ec)
{
    return err_set(ec, probe.failure, "planted failure");
}

static void interrupt(void)
{
    void (*interruption)(void) = probe.interruption;
    probe.interruption = NULL;
    if (interruption != NULL) {
        interruption();
    }
}

static bool load(struct slice key, bool may_wait)
{
    uint16_t *loaded = &loaded_after[hash64(key.data, key.len) % ARRAY_LEN(loaded_after)];
    if (*loaded != n_evictions && may_wait) {
        *loaded = n_evictions;
        probe.n_waits++;
    }
    return *loaded == n_evictions;
}

static enum err begin(struct backend *b, struct err_ctx *ec)
{
    enum err err = probe_fails() ? failure(ec) : inner->begin(b, ec);
    probe.is_writing = err == OK;
    return err;
}

static enum err put(struct backend *b, enum bucket k, struct slice key, struct slice value1,
                    struct slice value2, bool append, struct err_ctx *ec)
{
    return probe_fails() ? failure(ec) : inner->put(b, k, key, value1, value2, append, ec);
}

static enum err del(struct backend *b, enum bucket k, struct slice key, struct err_ctx *ec)
{
    return probe_fails() ? failure(ec) : inner->del(b, k, key, ec);
}

static enum err del_records(struct backend *b, const struct slice *keys, size_t n,
                            struct err_ctx *ec)
{
    return probe_fails() ? failure(ec) : inner->del_records(b, keys, n, ec);
}

static void abort_write(struct backend *b)
{
    probe.is_writing = false;
    inner->abort(b);
}

static enum err commit(struct backend *b, struct err_ctx *ec)
{
    if (probe_fails()) {
        abort_write(b);
        return failure(ec);
    }
    probe.is_writing = false;
    probe.n_commits++;
    return inner->commit(b, ec);
}

static enum err read_begin(struct backend *b, struct backend_read **out, struct err_ctx *ec)
{
    enum err err = probe_fails() ? failure(ec) : inner->read_begin(b, out, ec);
    probe.n_open += err == OK;
    return err;
}

static void read_end(struct backend_read **r)
{
    probe.n_open -= *r != NULL;
    inner->read_end(r);
}

static enum err get(struct backend_read *r, enum bucket k, struct slice key, struct slice *value)
{
    interrupt();
    if (k == BUCKET_KEY) {
        (void)load(key, true);
    }
    return probe_fails() ? probe.failure : inner->get(r, k, key, value);
}

static bool find_records(struct backend_read *r, const struct slice *keys, size_t n, unsigned how,
                         struct slice *values)
{
    for (size_t i = 0; i < n; i++) {
        if (!load(keys[i], (how & FIND_NO_WAIT) == 0)) {
            return false;
        }
    }
    how &= ~(unsigned)FIND_NO_WAIT; /* so that the real page cache decides nothing */
    return inner->find_records == NULL || inner->find_records(r, keys, n, how, values);
}

static enum err cursor_open(struct backend_read *r, enum bucket k, struct slice from,
                            struct backend_cursor **out, struct err_ctx *ec)
{
    enum err err = probe_fails() ? failure(ec) : inner->cursor_open(r, k, from, out, ec);
    probe.n_open += err == OK;
    return err;
}

static enum err cursor_next(struct backend_cursor *c, struct slice *key, struct slice *value)
{
    interrupt();
    return probe_fails() ? probe.failure : inner->cursor_next(c, key, value);
}

static void cursor_close(struct backend_cursor **c)
{
    probe.n_open -= *c != NULL;
    inner->cursor_close(c);
}

static enum err defrag_step(struct backend *b, size_t step_bytes, struct copy_goal goal, bool *done,
                            struct err_ctx *ec)
{
    return probe_fails() ? failure(ec) : inner->defrag_step(b, step_bytes, goal, done, ec);
}

void probe_attach(struct backend *b)
{
    if (b->ops == &outer) {
        return;
    }
    inner = b->ops;
    outer = *inner;
    outer.begin = begin;
    outer.put = put;
    outer.del = del;
    outer.del_records = inner->del_records != NULL ? del_records : NULL;
    outer.commit = commit;
    outer.abort = abort_write;
    outer.read_begin = read_begin;
    outer.read_end = read_end;
    outer.get = get;
    outer.find_records = find_records;
    outer.cursor_open = cursor_open;
    outer.cursor_next = cursor_next;
    outer.cursor_close = cursor_close;
    outer.defrag_step = defrag_step;
    b->ops = &outer;
}

void probe_evict(void)
{
    n_evictions++;
}
