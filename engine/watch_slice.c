/* watch_slice.c - see watch_slice.h. */
#include "engine/watch_slice.h"

#include <stdlib.h>

#include "base/mem.h"
#include "base/rare.h"

void watch_slice_want(struct watch_slice *s, int64_t from, int64_t to, struct cold *cold)
{
    s->from = from;
    s->to = to;
    cold_deinit(&s->cold);
    s->cold = *cold;
    *cold = (struct cold){0};
}

static void keep(void *arg, const struct change *c)
{
    struct watch_slice *s = arg;
    if (s->n == s->cap) {
        s->cap = s->cap == 0 ? 64 : 2 * s->cap;
        s->changes = xrealloc(s->changes, s->cap * sizeof(*c));
    }
    s->changes[s->n] = *c;
    s->changes[s->n++].kv = buf_ref(c->kv);
}

void watch_slice_load(struct watch_slice *s, struct engine *e)
{
    if (!s->loaded) {
        struct err_ctx ec;
        s->err = engine_history(e, s->from, s->to, WATCH_SLICE_REVISIONS, WATCH_SLICE_BYTES, keep,
                                s, &s->next, &ec);
        s->loaded = true;
    }
    engine_warm(e, &s->cold, NULL);
    s->warmed = s->cold.n > 0;
}

enum err watch_slice_visit(const struct watch_slice *s, const struct engine *e,
                           void (*each)(void *arg, const struct change *c), void *arg,
                           int64_t *next)
{
    if (s->from < engine_compact_revision(e)) {
        RARE("a slice is compacted while a worker has it");
        return ERR_COMPACTED;
    }
    for (size_t i = 0; s->err == OK && i < s->n; i++) {
        each(arg, &s->changes[i]);
    }
    *next = s->next;
    return s->err;
}

void watch_slice_reset(struct watch_slice *s)
{
    for (size_t i = 0; i < s->n; i++) {
        buf_unref(&s->changes[i].kv);
    }
    free(s->changes);
    cold_deinit(&s->cold);
    *s = (struct watch_slice){0};
}
