/* chain.h - finds which revisions and times the objects of a history can restore.
 *
 * What        A chain is a snapshot and the pieces of the log (object.h) that continue it without a
 *             gap. Committed entries are the same on every member, so pieces from different members
 *             fit together, and they may overlap. Objects that are marked `is_spoiled` are part of
 *             no chain.
 * Callers     the uploader; fetch.c; pintleutl's list.
 * Thread      any: the functions are pure.
 */
#ifndef RECOVERY_OFFSITE_CHAIN_H
#define RECOVERY_OFFSITE_CHAIN_H

#include "recovery/backup/restorable.h"
#include "recovery/offsite/report.h"

/* Where a restore ends: at whichever limit comes first. */
struct chain_target {
    int64_t revision; /* INT64_MAX: none */
    uint64_t index;   /* UINT64_MAX: none */
};

/* The newest usable snapshot that is not beyond the target; NULL: there is none. */
struct offsite_object *chain_base(struct offsite_set set, struct chain_target target);
/* A usable piece that holds the entry after `index`; NULL: there is none. */
struct offsite_object *chain_next(struct offsite_set set, uint64_t index);
/* The last object of the chain that begins with `snapshot`. */
const struct offsite_object *chain_end(struct offsite_set set,
                                       const struct offsite_object *snapshot);
/* Of the objects with later entries than `index`, the one that begins first; NULL: there is none. */
const struct offsite_object *chain_beyond(struct offsite_set set, uint64_t index);

size_t chain_count_snapshots(struct offsite_set set);
/* The usable piece that ends last; NULL: there is none. */
const struct offsite_object *chain_last_piece(struct offsite_set set);
/* The tail of the log in the bucket: the last index of chain_last_piece, or 0 without one. */
uint64_t chain_tail(struct offsite_set set);
/* The index just before the last unbroken stretch of the log: the pieces have every entry after it,
 * up to the tail. */
uint64_t chain_last_gap(struct offsite_set set);
/* `keys` is a hash of recipients, as in struct offsite_object. Returns the last index of the newest
 * object that is encrypted differently, so a restore with `keys` alone needs a snapshot from there
 * on. Returns 0 if there is such a snapshot already, or no such object. */
uint64_t chain_other_keys(struct offsite_set set, uint32_t keys);

/* Downloads a piece for chain_prove. It marks one that is damaged `is_spoiled`, and returns OK. */
struct chain_reader {
    enum err (*read)(void *arg, struct offsite_object *piece, struct slice *out,
                     struct err_ctx *ec);
    void *arg;
};

/* Feed the proof in `r` with the whole set. Only the pieces near its wanted time are read, and the
 * others count by their names. So the spans are those that a restore to any time will find. */
MUST_CHECK enum err chain_prove(struct offsite_set set, struct chain_reader reader,
                                struct restorable *r, struct err_ctx *ec);
/* Whether the frames in `content` prove every time from that of `before` to that of `piece`, rounded
 * up to a second. `before` is the bucket's last piece, or NULL. */
bool chain_is_gapless(const struct offsite_object *before, const struct offsite_object *piece,
                      struct slice content);
/* What the set can restore. Snapshots before the index `log_from` count only as single points,
 * since the retention does not keep their log. */
struct offsite_coverage chain_coverage(struct offsite_set set, uint64_t log_from, uint64_t now_ms);

/* If `piece` continues `run` with the same recipients, and their times show nothing that the proof
 * needs to see, merge it into `run` and return true. A
 * run stands for several consecutive pieces, to save memory. It has the fields of its last piece
 * but an earlier `first`, so no object in the bucket has its name. */
bool chain_extend(struct offsite_object *run, const struct offsite_object *piece);
/* Merge consecutive pieces into runs (chain_extend), in place, and drop duplicates. Returns how
 * many objects are left. */
size_t chain_fold(struct offsite_set set);

#endif
