/* chain.h - what the objects of a history can restore, and which of them may go.
 *
 * What        A chain is a snapshot and the pieces that continue it without a gap. Committed entries
 *             are the same on every member, so any member's pieces fit, and they may overlap.
 * Callers     the uploader; fetch.c; pintleutl's list.
 * Thread      any: the functions are pure.
 */
#ifndef TOOLS_LIB_OFFSITE_CHAIN_H
#define TOOLS_LIB_OFFSITE_CHAIN_H

#include "tools/lib/offsite/object.h"

#define CHAIN_SNAPSHOTS_MIN 2u /* stay whatever the retention, since one may be damaged */

/* Where a restore ends: at whichever limit comes first. */
struct chain_target {
    int64_t revision; /* INT64_MAX: none */
    uint64_t time_ms; /* UINT64_MAX: none */
};

/* The newest unspoiled snapshot that is not beyond the target; NULL: there is none. */
struct offsite_object *chain_base(struct offsite_set set, struct chain_target target);
/* An unspoiled piece with the entry after `index`; NULL: there is none. */
struct offsite_object *chain_next(struct offsite_set set, uint64_t index);
/* The last object of the chain that begins with `snapshot`. */
const struct offsite_object *chain_end(struct offsite_set set,
                                       const struct offsite_object *snapshot);
/* Of the objects with later entries than `index`, the one that begins first; NULL: there is none. */
const struct offsite_object *chain_beyond(struct offsite_set set, uint64_t index);

/* Mark the snapshots that a retention of `keep` scheduled ones removes; 0 keeps all. Snapshots of one
 * due time count once, and up to `keep` others stay among them. Returns the index up to which pieces
 * are then needless. */
uint64_t chain_expire(struct offsite_set set, uint64_t keep, bool *is_expired);
/* The last index in an object for other keys, unless a snapshot for `keys` has it too; else 0. */
uint64_t chain_other_keys(struct offsite_set set, uint32_t keys);

/* How far a history is in the bucket. Zeroed: not at all. */
struct chain_progress {
    uint64_t tail;    /* the last index in a piece */
    uint64_t stretch; /* the pieces have every entry after this one, up to the tail */
    uint64_t safe;    /* a restore reaches at least this index */
};

/* Objects that come out of order may leave `safe` too low, but never too high. */
void chain_note(struct chain_progress *progress, const struct offsite_object *object);

#endif
