/* digest.h - running hashes of the data, which members compare to detect divergence.
 *
 * What        The digest at revision R is the sum of the checksums of all records up to R that the
 *             last finished compaction has left. It costs one addition for each write. Members
 *             commit at different moments, so their latest revisions rarely match. Each therefore
 *             remembers the digests of some earlier revisions, called points: all of the most
 *             recent ones, and ever fewer further back.
 *             Leases, users, roles and the auth switch, here called the tables, change without a
 *             revision. They have a second digest, whose points are at applied indexes.
 * Callers     tools/pintle compares digests; the engine keeps them up to date; tools/pintleutl.
 * Thread      any.
 * Invariants  Members that have applied the same entries have equal digests at the same revision,
 *             if their last finished compaction is the same. Their tables have equal digests at the
 *             same applied index, whatever their flags are and wherever their stores came from.
 */
#ifndef ENGINE_DIGEST_H
#define ENGINE_DIGEST_H

#include "engine/record.h"

#define DIGEST_LEVELS 5u     /* level k remembers revisions that are multiples of 16^k */
#define DIGEST_LEVEL_BITS 4u /* the factor between two levels is 2^4 = 16 */
#define DIGEST_LEVEL_POINTS 32u
#define DIGEST_POINTS ((size_t)DIGEST_LEVELS * DIGEST_LEVEL_POINTS)

struct engine;

struct digest_point {
    int64_t revision; /* in the tables' digest, an applied index; 0: this slot is unused */
    uint64_t sum;
};

struct digest {
    int64_t compacted; /* the revision of the last finished compaction; -1: none; tables: 0 */
    struct digest_point points[DIGEST_POINTS];
};

/* Get the digests up to the store's last commit. If the engine was opened by a scan in the middle
 * of a compaction, it does not know what that compaction has already deleted, and gives no points
 * until it has finished. */
void engine_digest(struct engine *e, struct digest *out);
/* Get the digests of the tables up to the last applied entry. They begin at the start, or at the
 * last snapshot from the leader. */
void engine_tables_digest(struct engine *e, struct digest *out);

/* Append the form in which members exchange a digest (see digest.c). */
void digest_encode(const struct digest *d, struct bytes *out);

/* Whether the two digests have a point in common at `revision` or later, and the same finished
 * compaction. It is always true up to revision 1, because an empty store has no points and nothing
 * to compare. */
bool digest_reaches(const struct digest *a, const struct digest *b, int64_t revision);

/* One member's digest, as input to digest_judge. */
struct digest_ballot {
    uint64_t member;
    bool votes;           /* the member is a voter, not a learner */
    struct digest digest; /* has no points if the member did not answer */
    struct digest tables; /* likewise */
    bool lacks_tables;    /* the member is known to keep no digest of its tables */
};

/* Fill in a ballot from a member's answer: its encoded digest, perhaps followed by that of its
 * tables. Errors: ERR_INVALID. */
MUST_CHECK enum err digest_decode(struct slice answer, struct digest_ballot *out);

enum digest_verdict {
    DIGEST_UNDECIDED, /* too few digests can be compared */
    DIGEST_MAJORITY,  /* a majority of the voters has this member's state */
    DIGEST_MINORITY,  /* a majority of the voters has one other state */
    DIGEST_SPLIT      /* all voters were compared, and no state has a majority */
};

struct digest_judgement {
    enum digest_verdict verdict;
    int64_t revision; /* at which the verdict holds */
    /* A member whose digest differs from ours, or 0. With DIGEST_MINORITY, it belongs to the
     * majority. */
    uint64_t other;
    /* The same for the tables alone. All is 0 if some member lacks their digest. */
    struct {
        enum digest_verdict verdict;
        uint64_t index;
        uint64_t other;
    } tables;
};

/* Compare ballots[own] with the ballots of all `n` members, and return the verdict at the highest
 * revision that gives one. If a majority agrees with us at one revision, but some member is known
 * to differ at a later one, the verdict is DIGEST_UNDECIDED.
 *
 * Unless a member lacks the tables' digest, DIGEST_MAJORITY needs a majority for both digests, and
 * being outvoted in either gives DIGEST_MINORITY. Tables for which no majority exists are only
 * reported, and leave the verdict to the keys. */
struct digest_judgement digest_judge(const struct digest_ballot *ballots, size_t n, size_t own);

/* --- for the engine's member loop --- */

/* Remember the tables' digest at the applied index. The lock is held for writing, or nobody else
 * knows `e`. */
void digest_note_tables(struct engine *e);

/* --- for the engine's store thread --- */

/* The store thread's running sums. The digest at a remembered revision is its sum in `appended`,
 * minus `removed`. */
struct digest_history {
    /* The points, as if no compaction had removed anything since the store was scanned. */
    struct digest appended;
    struct digest_point last;
    /* the sum of the checksums that finished compactions have removed since then */
    uint64_t removed;
    uint64_t removing; /* the same for the compaction under way */
    /* The store was scanned in the middle of a compaction, so the points lack the records that it
     * had already deleted. They are not published until it has finished. */
    bool partial;
};

/* Whether a record that is still in the store after the compaction to `compacted` counts in the
 * digest. A tombstone exactly at that revision does not, because versions of etcd disagree on
 * whether it stays. */
static inline bool digest_counts(struct rev rev, bool tombstone, int64_t compacted)
{
    return !tombstone || rev.main > compacted;
}

/* Add a record's checksum to the running sum. Records must be added in revision order. */
void digest_add(struct digest_history *h, int64_t revision, uint64_t checksum);
/* Note that the compaction to `revision` has deleted its last record, so that what it has removed
 * now counts. */
void digest_compacted(struct digest_history *h, int64_t revision);
/* Call this after each commit. It copies the running sums under the engine's lock, for
 * engine_digest and the scrub. */
void digest_publish(struct engine *e);

#endif
