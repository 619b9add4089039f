/* watch_dispatch.c - hits, and the events made of them.
 *
 * Hits of one group form a list through the array of hits, in order of the changes. The keys of a
 * block are unpacked only where they hit. Once there are many, a group with more than a few stops
 * taking them, and its watchers read that revision by themselves (watch_large.h).
 */
#include "engine/watch_dispatch.h"

#include <stdlib.h>

#include "base/arena.h"
#include "base/assert.h"
#include "base/mem.h"
#include "base/rare.h"
#include "engine/key_block.h"
#include "engine/watch_event.h"

#define NO_HIT UINT32_MAX
#define ARENA_FIRST_BYTES THRESHOLD((size_t)64 * 1024, 1024u)
/* entries of an array that outlive a dispatch */
#define KEEP_MAX THRESHOLD((size_t)16 * 1024, 16u)
#define ITEMS_MANY THRESHOLD(8192u, 6u)
#define HITS_FEW THRESHOLD(8u, 2u)
#define EFFORT_MATCH 4u
#define N_VARIANTS 12u               /* filters (2 bits), form */

struct item {
    struct change change;    /* its kv: a reference */
    struct slice encoded[2]; /* without, with prev_kv; data NULL until asked for */
    uint32_t n_sweeps;       /* the dispatch's when they were made; before that, they are gone */
};

struct hit {
    uint32_t item;
    uint32_t next; /* of the same group; NO_HIT: none */
};

/* The events of the chosen group for one kind of watcher, in order. */
struct variant {
    bool made;
    bool cold; /* some previous value is missing */
    bool is_large; /* as in struct watch_offer */
    int64_t end;
    size_t n;
    size_t cap;
    struct slice *events; /* owned */
    int64_t *revisions;   /* owned; of each event */
    size_t *bytes_before; /* owned; lengths of the events before each */
    size_t bytes;
};

struct watch_dispatch {
    struct engine *engine;
    struct arena *arena; /* encodings */
    size_t arena_bytes;
    uint32_t n_sweeps;   /* how often it was emptied between two groups */
    size_t n_matched;    /* changes of the batch */
    struct key_block_reader keys;
    struct item *items;  /* owned */
    size_t n_items, cap_items;
    struct hit *hits; /* owned */
    size_t n_hits, cap_hits;
    struct watch_group **groups; /* owned */
    size_t n_groups, cap_groups;
    const struct watch_group *chosen;
    struct variant variants[N_VARIANTS];
};

/* Room for one more of `size` bytes each. */
static void *room(void *array, size_t n, size_t *cap, size_t size)
{
    if (n < *cap) {
        return array;
    }
    *cap = *cap == 0 ? 16 : *cap * 2;
    return xrealloc(array, *cap * size);
}

/* Arrays that grew far beyond the usual are given back. */
static void *shrink(void *array, size_t *cap)
{
    if (*cap <= KEEP_MAX) {
        return array;
    }
    RARE("a dispatch frees a large array");
    free(array);
    *cap = 0;
    return NULL;
}

struct watch_dispatch *watch_dispatch_create(struct engine *e)
{
    struct watch_dispatch *d = xcalloc(1, sizeof(*d));
    d->engine = e;
    /* Variants are bounded, and so are the sweeps between them: the arena needs no bound. */
    d->arena = arena_create(ARENA_FIRST_BYTES, SIZE_MAX);
    return d;
}

static void drop_variants(struct watch_dispatch *d)
{
    if (d->chosen == NULL) {
        return; /* none was made */
    }
    for (size_t i = 0; i < N_VARIANTS; i++) {
        struct variant *v = &d->variants[i];
        v->made = false;
        v->cold = false;
        v->n = 0;
        v->bytes = 0;
        if (v->cap > KEEP_MAX) {
            RARE("a dispatch frees a large list of events");
            free(v->events);
            free(v->revisions);
            free(v->bytes_before);
            *v = (struct variant){0};
        }
    }
    d->chosen = NULL;
}

void watch_dispatch_reset(struct watch_dispatch *d)
{
    for (size_t i = 0; i < d->n_groups; i++) {
        d->groups[i]->touched = false;
    }
    for (size_t i = 0; i < d->n_items; i++) {
        buf_unref(&d->items[i].change.kv);
    }
    drop_variants(d);
    d->n_groups = 0;
    d->n_items = 0;
    d->n_hits = 0;
    d->n_matched = 0;
    d->arena_bytes = 0;
    d->groups = shrink(d->groups, &d->cap_groups);
    d->items = shrink(d->items, &d->cap_items);
    d->hits = shrink(d->hits, &d->cap_hits);
    arena_reset(d->arena);
}

void watch_dispatch_destroy(struct watch_dispatch **dp)
{
    struct watch_dispatch *d = *dp;
    *dp = NULL;
    if (d == NULL) {
        return;
    }
    watch_dispatch_reset(d);
    for (size_t i = 0; i < N_VARIANTS; i++) {
        free(d->variants[i].events);
        free(d->variants[i].revisions);
        free(d->variants[i].bytes_before);
    }
    free(d->groups);
    free(d->items);
    free(d->hits);
    key_block_reader_deinit(&d->keys);
    arena_destroy(&d->arena);
    free(d);
}

/* --- matching
 * ---------------------------------------------------------------------------------------- */

struct adding {
    struct watch_dispatch *d;
    enum watch_list list;
    const struct change *change; /* without a kv, it is one key of a block */
    uint32_t item;               /* NO_HIT: not taken in yet */
    size_t effort;
};

static uint32_t take_in(struct adding *a)
{
    struct watch_dispatch *d = a->d;
    struct change c = *a->change;
    ASSERT(d->n_items < NO_HIT);
    ASSERT(d->n_items == 0 || rev_cmp(d->items[d->n_items - 1].change.rev, c.rev) < 0);
    if (c.kv != NULL) {
        (void)buf_ref(c.kv);
    } else {
        c.kv = kv_encode_buf(&(struct kv_view){.key = c.key, .mod_revision = c.rev.main});
        c.key.data = c.kv->data + event_field_bytes(c.key.len) - c.key.len;
        a->effort += EFFORT_LOOKUP;
    }
    d->items = room(d->items, d->n_items, &d->cap_items, sizeof(struct item));
    d->items[d->n_items] = (struct item){.change = c};
    return (uint32_t)d->n_items++;
}

static void touch(struct watch_dispatch *d, struct watch_group *g)
{
    d->groups = room(d->groups, d->n_groups, &d->cap_groups, sizeof(struct watch_group *));
    d->groups[d->n_groups++] = g;
    g->touched = true;
    g->first_hit = NO_HIT;
    g->last_hit = NO_HIT;
    g->n_hits = 0;
    g->overflow = 0;
}

static void add_hit(void *arg, struct watch_group *g)
{
    struct adding *a = arg;
    struct watch_dispatch *d = a->d;
    a->effort++;
    if (g->lists[a->list] == NULL) {
        return;
    }
    if (!g->touched) {
        touch(d, g);
    }
    if (a->change->kv == NULL && g->overflow == 0 && g->n_whole == 0 && g->n_hits >= HITS_FEW &&
        (d->n_items >= ITEMS_MANY || d->n_hits >= 8 * ITEMS_MANY)) {
        RARE("a group has too many keys of a large deletion");
        g->overflow = a->change->rev.main;
    }
    if (g->overflow != 0) {
        return;
    }
    if (a->item == NO_HIT) {
        a->item = take_in(a);
    }
    g->n_hits++;
    ASSERT(d->n_hits < NO_HIT);
    d->hits = room(d->hits, d->n_hits, &d->cap_hits, sizeof(struct hit));
    uint32_t at = (uint32_t)d->n_hits++;
    d->hits[at] = (struct hit){.item = a->item, .next = NO_HIT};
    if (g->last_hit == NO_HIT) {
        g->first_hit = at;
    } else {
        d->hits[g->last_hit].next = at;
    }
    g->last_hit = at;
}

static size_t match_one(struct watch_dispatch *d, const struct watch_matcher *m,
                        enum watch_list list, const struct change *c)
{
    struct adding a = {.d = d, .list = list, .change = c, .item = NO_HIT, .effort = EFFORT_MATCH};
    watch_matcher_stab(m, c->key, add_hit, &a);
    return a.effort;
}

static size_t match_block(struct watch_dispatch *d, const struct watch_matcher *m,
                          enum watch_list list, const struct change *block)
{
    struct change c = {.rev = block->rev, .deleted = true};
    size_t effort = 0;
    for (key_block_open(&d->keys, block->kv); key_block_next(&d->keys, &c.key); c.rev.sub++) {
        effort += match_one(d, m, list, &c);
    }
    return effort;
}

bool watch_dispatch_match(struct watch_dispatch *d, const struct watch_matcher *m,
                          enum watch_list list, const struct event_batch *batch, size_t *effort,
                          size_t effort_max)
{
    for (; d->n_matched < batch->n; d->n_matched++) {
        if (*effort >= effort_max) {
            return false;
        }
        const struct change *c = &batch->changes[d->n_matched];
        *effort += c->n_packed > 0 ? match_block(d, m, list, c) : match_one(d, m, list, c);
    }
    d->n_matched = 0;
    return true;
}

struct watch_group *watch_dispatch_group(struct watch_dispatch *d, size_t i)
{
    drop_variants(d);
    if (i >= d->n_groups) {
        return NULL;
    }
    if (d->arena_bytes > 2 * WATCH_WHOLE_BYTES) {
        RARE("a dispatch frees its encodings between two groups");
        arena_reset(d->arena);
        d->arena_bytes = 0;
        d->n_sweeps++;
    }
    d->chosen = d->groups[i];
    return d->groups[i];
}

/* --- encoding
 * ------------------------------------------------------------------------------------------ */

static struct slice encode(struct watch_dispatch *d, const struct change *c, struct slice prev)
{
    size_t len = event_bytes(c->deleted, c->kv->len, prev.len);
    uint8_t *start = arena_alloc(d->arena, len);
    ASSERT(start != NULL); /* out of memory: a restart loses nothing */
    ASSERT(event_put(start, c->deleted, buf_slice(c->kv), prev) == start + len);
    d->arena_bytes += len;
    return slice_of(start, len);
}

static struct slice plain_event(struct watch_dispatch *d, struct item *it)
{
    if (it->encoded[0].data == NULL) {
        it->encoded[0] = encode(d, &it->change, (struct slice){0});
    }
    return it->encoded[0];
}

/* The previous value may be compacted or unreadable; then the event goes without, as etcd does it:
 * the change itself must not be held back. If it is cold, the result has its length and no data. */
static struct slice prev_event(struct watch_dispatch *d, struct item *it, struct cold *cold)
{
    if (it->encoded[1].data != NULL) {
        return it->encoded[1];
    }
    struct buf *prev = NULL;
    if (!it->change.created) {
        struct err_ctx ec;
        size_t cold_bytes = cold != NULL ? cold->bytes : 0;
        enum err e =
            engine_kv_try(d->engine, it->change.key, it->change.rev.main - 1, cold, &prev, &ec);
        ASSERT(e == OK || prev == NULL);
        if (e == ERR_BUSY && cold != NULL) {
            size_t len = cold->bytes - cold_bytes;
            return (struct slice){NULL, event_bytes(it->change.deleted, it->change.kv->len, len)};
        }
    }
    RARE_IF(prev == NULL && !it->change.created, "an event goes without its previous value");
    it->encoded[1] = prev == NULL ? plain_event(d, it) : encode(d, &it->change, buf_slice(prev));
    buf_unref(&prev);
    return it->encoded[1];
}

static struct slice event_of(struct watch_dispatch *d, struct item *it, enum event_form form,
                             struct cold *cold)
{
    if (it->n_sweeps != d->n_sweeps) {
        it->encoded[0] = it->encoded[1] = (struct slice){0};
        it->n_sweeps = d->n_sweeps;
    }
    return form == EVENT_BARE    ? buf_slice(it->change.kv)
           : form == EVENT_PLAIN ? plain_event(d, it)
                                 : prev_event(d, it, cold);
}

static void add_event(struct variant *v, struct slice event, int64_t revision)
{
    if (v->n == v->cap) {
        v->cap = v->cap == 0 ? 16 : v->cap * 2;
        v->events = xrealloc(v->events, v->cap * sizeof(struct slice));
        v->revisions = xrealloc(v->revisions, v->cap * sizeof(int64_t));
        v->bytes_before = xrealloc(v->bytes_before, v->cap * sizeof(size_t));
    }
    v->events[v->n] = event;
    v->revisions[v->n] = revision;
    v->bytes_before[v->n] = v->bytes;
    v->bytes += event.len;
    v->cold = v->cold || event.data == NULL;
    v->n++;
}

/* Whether the events from `first` on, which are of one revision, must not get another. */
static bool is_too_large(const struct variant *v, size_t first)
{
    return v->n > first &&
           v->bytes - v->bytes_before[first] + (v->n - first) * WATCH_CHANGE_BYTES >=
               WATCH_WHOLE_BYTES;
}

/* The events end before `revision`, whose first one is at `first`. */
static void end_before(struct variant *v, int64_t revision, size_t first, bool was_cold)
{
    v->bytes = first < v->n ? v->bytes_before[first] : v->bytes;
    v->n = first;
    v->cold = was_cold;
    v->end = revision;
}

/* Returns the effort. */
static size_t make_variant(struct watch_dispatch *d, struct variant *v, unsigned filters,
                           enum event_form form, struct cold *cold)
{
    const struct watch_group *g = d->chosen;
    int64_t revision = 0;
    size_t first = 0; /* event of that revision */
    bool was_cold = false;
    size_t effort = 0;
    v->made = true;
    v->is_large = g->overflow != 0;
    v->end = v->is_large ? g->overflow : INT64_MAX;
    for (uint32_t at = g->first_hit; at != NO_HIT; at = d->hits[at].next) {
        struct item *it = &d->items[d->hits[at].item];
        if (it->change.rev.main == v->end) {
            break;
        }
        if (it->change.rev.main != revision) {
            revision = it->change.rev.main;
            first = v->n;
            was_cold = v->cold;
            if (v->bytes >= WATCH_SLICE_BYTES) {
                RARE("a delivery is full of encoded events");
                v->end = revision;
                v->is_large = false;
                break;
            }
        }
        effort++;
        if ((filters & (it->change.deleted ? WATCH_NO_DELETE : WATCH_NO_PUT)) != 0) {
            continue;
        }
        if (g->n_whole == 0 && is_too_large(v, first)) {
            RARE("the events of one revision are too large to encode");
            end_before(v, revision, first, was_cold);
            v->is_large = true;
            break;
        }
        struct slice event = event_of(d, it, form, cold);
        add_event(v, event, revision);
        effort += (form == EVENT_WITH_PREV ? EFFORT_CHANGE : 1) + event.len / EFFORT_BYTES_PER_UNIT;
        if (first > 0 && v->bytes > 2 * WATCH_SLICE_BYTES) {
            /* Alone, the revision may just fit into the largest message that a client takes. */
            RARE("a revision is too large to share a delivery");
            end_before(v, revision, first, was_cold);
            v->is_large = false;
            break;
        }
    }
    return effort;
}

/* The first event at or after `from`. */
static size_t lower_bound(const struct variant *v, int64_t from)
{
    size_t low = 0;
    size_t high = v->n;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (v->revisions[mid] < from) {
            low = mid + 1;
        } else {
            high = mid;
        }
    }
    return low;
}

void watch_dispatch_offer(struct watch_dispatch *d, unsigned filters, enum event_form form,
                          int64_t from, struct cold *cold, size_t *effort, struct watch_offer *out)
{
    ASSERT(d->chosen != NULL);
    filters &= WATCH_NO_PUT | WATCH_NO_DELETE;
    struct variant *v = &d->variants[filters | (unsigned)form << 2];
    if (!v->made) {
        *effort += make_variant(d, v, filters, form, cold);
    }
    size_t at = lower_bound(v, from);
    *out = (struct watch_offer){.delivery.last_of_revision = true,
                                .end = v->end,
                                .is_large = v->is_large,
                                .is_cold = v->cold};
    if (at < v->n) {
        out->delivery.events = v->events + at;
        out->delivery.n_events = v->n - at;
        out->delivery.bytes = v->bytes - v->bytes_before[at];
        out->first = v->revisions[at];
        out->last = v->revisions[v->n - 1];
    }
}
