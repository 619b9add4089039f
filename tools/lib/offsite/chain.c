/* chain.c - see chain.h. */
#include "tools/lib/offsite/chain.h"

struct offsite_object *chain_base(struct offsite_set set, struct chain_target target)
{
    struct offsite_object *found = NULL;
    for (size_t i = 0; i < set.n && set.objects[i].kind == OFFSITE_SNAPSHOT; i++) {
        struct offsite_object *o = &set.objects[i];
        if (!o->is_spoiled && o->revision <= target.revision && o->time_ms <= target.time_ms) {
            found = o;
        }
    }
    return found;
}

/* The place of the first piece that ends after `index`. */
static size_t pieces_after(struct offsite_set set, uint64_t index)
{
    size_t low = 0;
    for (size_t high = set.n; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (set.objects[middle].kind == OFFSITE_SNAPSHOT || set.objects[middle].index <= index) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

struct offsite_object *chain_next(struct offsite_set set, uint64_t index)
{
    for (size_t i = pieces_after(set, index); i < set.n; i++) {
        if (!set.objects[i].is_spoiled && set.objects[i].first <= index + 1) {
            return &set.objects[i];
        }
    }
    return NULL;
}

const struct offsite_object *chain_end(struct offsite_set set,
                                       const struct offsite_object *snapshot)
{
    const struct offsite_object *end = snapshot;
    for (const struct offsite_object *next = end; next != NULL;
         next = chain_next(set, end->index)) {
        end = next;
    }
    return end;
}

static uint64_t begin_of(const struct offsite_object *o)
{
    return o->kind == OFFSITE_PIECE ? o->first : o->index + 1;
}

const struct offsite_object *chain_beyond(struct offsite_set set, uint64_t index)
{
    const struct offsite_object *found = NULL;
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        found = o->index > index && (found == NULL || begin_of(o) < begin_of(found)) ? o : found;
    }
    return found;
}

uint64_t chain_expire(struct offsite_set set, uint64_t keep, bool *is_expired)
{
    size_t n_snapshots = pieces_after(set, 0);
    uint64_t n_scheduled = 0;
    uint64_t n_others = 0;
    int64_t due_s = 0;
    uint64_t oldest = 0; /* the index of the oldest snapshot that stays */
    for (size_t i = n_snapshots; i-- > 0;) {
        const struct offsite_object *o = &set.objects[i];
        bool is_scheduled = o->due_s != 0 && o->due_s != due_s;
        is_expired[i] = keep > 0 && n_snapshots - i > CHAIN_SNAPSHOTS_MIN &&
                        (n_scheduled >= keep || (!is_scheduled && n_others >= keep));
        due_s = is_scheduled ? o->due_s : due_s;
        n_scheduled += is_scheduled ? 1 : 0;
        n_others += is_scheduled ? 0 : 1;
        oldest = is_expired[i] ? oldest : o->index;
    }
    return keep > 0 ? oldest : 0;
}

uint64_t chain_other_keys(struct offsite_set set, uint32_t keys)
{
    uint64_t other = 0;
    uint64_t own = 0;
    for (size_t i = 0; i < set.n; i++) {
        const struct offsite_object *o = &set.objects[i];
        other = o->keys != keys && o->index > other ? o->index : other;
        own = o->keys == keys && o->kind == OFFSITE_SNAPSHOT ? o->index : own;
    }
    return other > own ? other : 0;
}

void chain_note(struct chain_progress *progress, const struct offsite_object *object)
{
    struct chain_progress *p = progress;
    if (object->kind == OFFSITE_SNAPSHOT) {
        p->safe = object->index > p->safe ? object->index : p->safe;
    } else if (object->index >= p->stretch) {
        bool has_gap = object->first > p->tail + 1;
        p->stretch = has_gap || object->first <= p->stretch ? object->first - 1 : p->stretch;
        p->tail = object->index > p->tail ? object->index : p->tail;
    }
    if (p->safe > 0 && p->safe >= p->stretch && p->safe < p->tail) {
        p->safe = p->tail;
    }
}
