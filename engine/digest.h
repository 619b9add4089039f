/* digest.h - an additive hash of the key space that members can compare at any time.
 *
 * What        The digest at revision R is the sum of the checksums of all records up to R that the
 *             last finished compaction has left. It costs one addition a write. Members store at
 *             different moments, so each remembers the digests of some earlier revisions: all of
 *             the most recent ones, and ever fewer further back.
 * Callers     tools/pintle compares; engine keeps the history; tools/pintleutl.
 * Thread      any.
 * Invariants  Members with the same history, revision and finished compaction have equal digests.
 */
#ifndef ENGINE_DIGEST_H
#define ENGINE_DIGEST_H

#include "engine/record.h"

#define DIGEST_LEVELS 5u     /* level k remembers revisions that are multiples of 16^k */
#define DIGEST_LEVEL_BITS 4u /* 16 */
#define DIGEST_LEVEL_POINTS 32u
#define DIGEST_POINTS ((size_t)DIGEST_LEVELS * DIGEST_LEVEL_POINTS)

struct engine;

struct digest_point {
    int64_t revision; /* 0: none */
    uint64_t sum;
};

struct digest {
    int64_t compacted; /* the last finished compaction; -1: none */
    struct digest_point points[DIGEST_POINTS];
};

/* The digests up to the store's last commit. There are no points while the engine finishes a
 * compaction that had begun before it scanned the store. */
void engine_digest(struct engine *e, struct digest *out);

/* Append the wire form. */
void digest_encode(const struct digest *d, struct bytes *out);
/* Errors: ERR_INVALID. */
MUST_CHECK enum err digest_decode(struct slice encoded, struct digest *out);

/* Whether two digests can be compared at `revision` or a later one. A store without records has no
 * points, and nothing to compare. */
bool digest_reaches(const struct digest *a, const struct digest *b, int64_t revision);

struct digest_ballot {
    uint64_t member;
    bool votes;           /* it is no learner */
    struct digest digest; /* without points when the member gave none */
};

enum digest_verdict {
    DIGEST_UNDECIDED, /* too few digests can be compared */
    DIGEST_MAJORITY,  /* a majority of the voters has this member's state */
    DIGEST_MINORITY,  /* a majority of the voters has one other state */
    DIGEST_SPLIT      /* all voters were compared, and no state has a majority */
};

struct digest_judgement {
    enum digest_verdict verdict;
    int64_t revision; /* at which the verdict holds */
    uint64_t other;   /* a member that differs, for MINORITY one of the majority; 0: none */
};

/* Judge ballots[own] among the ballots of all `n` members, at the highest revision that gives a
 * verdict. Agreement below a revision with a known difference gives none. */
struct digest_judgement digest_judge(const struct digest_ballot *ballots, size_t n, size_t own);

/* --- for the engine's store thread --- */

struct digest_history {
    struct digest appended; /* as if compactions since the engine was opened had removed nothing */
    struct digest_point last;
    uint64_t removed;  /* by those compactions */
    uint64_t removing; /* by the pass under way */
    bool partial;      /* scanned in the middle of a pass, so `removing` lacks the first part */
};

/* Does the record count after a compaction that has left it? Versions of etcd disagree on whether
 * a tombstone at the compact revision stays, so it does not count. */
static inline bool digest_counts(struct rev rev, bool tombstone, int64_t compacted)
{
    return !tombstone || rev.main > compacted;
}

/* Add a record's checksum. Revisions ascend. */
void digest_add(struct digest_history *h, int64_t revision, uint64_t checksum);
/* The pass to `revision` has ended. */
void digest_compacted(struct digest_history *h, int64_t revision);
/* The history is committed: let engine_digest and the scrub see it. */
void digest_publish(struct engine *e);

#endif
