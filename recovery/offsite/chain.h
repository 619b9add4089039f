/* chain.h - what the objects of a history can restore.
 *
 * What        A chain is a snapshot and the pieces that continue it without a gap. Committed entries
 *             are the same on every member, so any member's pieces fit, and they may overlap.
 * Callers     the uploader; fetch.c; pintleutl's list.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_OFFSITE_CHAIN_H
#define RECOVERY_OFFSITE_CHAIN_H

#include "recovery/offsite/report.h"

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

size_t chain_count_snapshots(struct offsite_set set);
/* The unspoiled piece that ends last; NULL: there is none. */
const struct offsite_object *chain_last_piece(struct offsite_set set);
/* Its index, or 0. */
uint64_t chain_tail(struct offsite_set set);
/* The lowest index after which the pieces have every entry up to the tail. */
uint64_t chain_last_gap(struct offsite_set set);
/* The last index in an object for other keys, unless a snapshot for `keys` has it too; else 0. */
uint64_t chain_other_keys(struct offsite_set set, uint32_t keys);
/* Snapshots before the index `log_from` count without their log. */
struct offsite_coverage chain_coverage(struct offsite_set set, uint64_t log_from);

/* Let `run` also stand for `piece`, if that continues it with the same keys. A run has the fields of
 * its last piece but begins earlier, so it names no object. */
bool chain_extend(struct offsite_object *run, const struct offsite_object *piece);
/* Fold the pieces into runs, in place, and drop duplicates. Returns how many objects are left. */
size_t chain_fold(struct offsite_set set);

#endif
