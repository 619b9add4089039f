/* saved.c - see saved.h. */
#include "tests/sim/saved.h"

#include "engine/engine_internal.h"
#include "tests/engine/scan_compare.h"

#define PATH "wal/" SAVED_INDEX_NAME
#define STARTS_PER_FLIP 5u

void saved_damage(struct node *n)
{
    const uint64_t moment[] = {n->sim->now, n->id};
    uint64_t drawn = hash64(moment, sizeof(moment));
    struct vfs_stat file;
    if (drawn % STARTS_PER_FLIP != 0 || n->disk->ops->stat(n->disk, PATH, &file, NULL) != OK ||
        file.size <= SAVED_BLOCKS_AT) {
        return;
    }
    /* The heads' pages are mostly empty, so half of the flips go to the blocks. */
    uint64_t place = drawn >> 16;
    uint64_t byte = (drawn >> 8) % 2 == 0 ? place % SAVED_HEADS * SAVED_HEAD_BYTES +
                                                place / 4 % sizeof(struct saved_head)
                                          : SAVED_BLOCKS_AT + place % (file.size - SAVED_BLOCKS_AT);
    ASSERT(vfs_mem_flip(n->disk, PATH, byte * 8 + (drawn >> 12) % 8) == OK);
}

void saved_judge(struct node *n)
{
    struct engine *e = member_engine(n->m);
    const struct engine_start *start = engine_start(e);
    n->sim->stats.saved_indexes_refused += start->rejection.text[0] != '\0';
    if (!start->from_saved_index || e->mark.index != e->stored.index) {
        return; /* a forced start has applied entries already */
    }
    n->sim->stats.saved_indexes_loaded++;
    n->sim->stats.loaded_within_compactions += e->compact_revision > e->compact_finished;
    const char *difference = scan_compare(e);
    if (difference != NULL) {
        sim_violation(n->sim, "saved index", "%s has loaded one that differs from a scan in %s",
                      n->name, difference);
    }
}
