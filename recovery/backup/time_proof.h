/* time_proof.h - which state a store had at a time, as far as that can be proven.
 *
 * What        This is the one place that turns a time into a revision. The caller feeds it two
 *             kinds of evidence in the order of the log: that a member had applied an entry by some
 *             time, and that a quorum confirmed at some time that no later entry was acknowledged.
 *             The result is the state at the wanted time, and the spans of all times that have one.
 * Callers     restorable.c; recovery/changes, for the times that a running member remembers;
 *             recovery/offsite, for the times in the names of objects.
 * Thread      its owner's. The functions are pure.
 * Invariants  A proven state has no entry that the member applied after that time, and lacks none
 *             that was acknowledged over TIME_PROOF_TOLERANCE_MS before it. README.md says why.
 */
#ifndef RECOVERY_BACKUP_TIME_PROOF_H
#define RECOVERY_BACKUP_TIME_PROOF_H

#include <stdbool.h>

#include "base/err.h"
#include "base/timestamp.h"

/* A member's own times are trusted for this long after a confirmation. */
#define TIME_PROOF_TOLERANCE_MS 3000u
/* Clocks may differ by this much. A larger step back makes the repeated times ambiguous, and a time
 * that is further in the future is no evidence. */
#define TIME_PROOF_SKEW_MS 5000u

/* All times are Unix times. */
struct time_point {
    uint64_t index;
    int64_t revision;    /* after the entry `index` */
    uint64_t applied_ms; /* the member had applied that entry by then */
    /* No later entry had been acknowledged before this time; 0: unknown. */
    uint64_t confirmed_ms;
};

/* Each time from the first to the last has a proven state. */
struct time_span {
    uint64_t from_ms, to_ms;
    int64_t from_revision, to_revision; /* 0: unknown */
};

/* The caller zeroes the struct and sets the first group. */
struct time_proof {
    uint64_t now_ms;    /* may be advanced between calls */
    uint64_t wanted_ms; /* 0: only the spans are wanted */
    /* The evidence that follows is from release 0.7 or earlier, which recorded no confirmations.
     * The caller infers them from an unbroken log. */
    bool is_inferred;

    struct time_point answer; /* the state at `wanted_ms`; its index is 0 if none is proven */
    bool is_answer_inferred;
    bool is_ambiguous;       /* a clock went back, and showed `wanted_ms` twice */
    struct time_span *spans; /* owned; ascending, and disjoint */
    size_t n_spans;

    struct time_point last;  /* the latest state, with the latest confirmation that holds for it */
    struct time_point ahead; /* a confirmation of a later state than `last` */
    uint64_t ignored_ms;     /* the earliest confirmation that lay in the future; 0: none did */
    uint64_t covered_ms;     /* the latest time that any span has ever had */
};

/* A point that is not beyond the last one adds only its confirmation. */
void time_proof_add(struct time_proof *p, struct time_point point);
/* No entry after `index` had been acknowledged before `time_ms`. */
void time_proof_confirm(struct time_proof *p, uint64_t index, uint64_t time_ms);
/* Another proof has shown that the last state holds until `to_ms`. Unlike a confirmation, this earns
 * no trust for later times. */
void time_proof_extend(struct time_proof *p, uint64_t to_ms);
/* OK if the wanted time has an answer. Otherwise ERR_END, with a text that names the nearest points
 * that do. `source` is the text's subject, such as "the backups in DIR". */
MUST_CHECK enum err time_proof_conclude(const struct time_proof *p, const char *source,
                                        struct err_ctx *ec);
/* How far the wanted time is from the nearest span; UINT64_MAX: there is no span. */
uint64_t time_proof_distance_ms(const struct time_proof *p);
void time_proof_deinit(struct time_proof *p);

/* Narrows a span to whole seconds, which is how times are shown. false: none is left. */
bool time_span_round(struct time_span *span);

/* What a command prints if its answer `is_answer_inferred`. */
#define TIME_PROOF_INFERRED                                                                        \
    "that time was recorded by release 0.7 or earlier, which dated a write when its member "       \
    "applied it; if that member lagged, the result is earlier by as much"

struct time_text {
    char text[TIMESTAMP_BYTES];
};

struct time_text time_text(uint64_t ms); /* RFC 3339, to the second */

#endif
