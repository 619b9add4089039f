/* fitness.h - whether a member is fit to serve clients, and if not, why.
 *
 * What        Two pure functions. An unfit member fails readiness, and says why in a metric and
 *             a log line. It may still serve: only during an outage does it refuse requests or end
 *             streams. Neither result has a part in votes or commits.
 * Callers     health.c judges; api reads the cause from member_status.
 * Thread      any.
 * Source      docs/decisions/0049-health-is-progress.md
 */
#ifndef RAFT_MEMBER_FITNESS_H
#define RAFT_MEMBER_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

/* The limits count in election timeouts, but never in shorter ones than this: a request may wait for
 * 5 s however short the timeout is. */
#define FITNESS_UNIT_MIN_MS 1000u

enum unfit {
    FIT,
    UNFIT_NO_LEADER, /* it cannot tell whether the others have one */
    UNFIT_FULL,      /* it drops entries for lack of disk space */
    UNFIT_DISK,      /* its disk hangs, and a quorum's disks do not */
    UNFIT_LINK,      /* it hears the leader, but entries or its own messages get lost */
    UNFIT_BEHIND,    /* it does not apply what the leader has applied */
    UNFIT_STALLED,   /* the cluster commits nothing, so no other member is better */
    UNFIT_REMOVED,   /* it is no member any more, and will end */
    UNFIT_CAUSES
};

/* The member cannot serve requests, and another member perhaps can. */
enum outage {
    OUTAGE_NONE,
    OUTAGE_SHORT,
    OUTAGE_LONG, /* for two request timeouts, or for good: waiting for its end is no use */
};

struct fitness_view {
    uint32_t election_ms;
    uint64_t request_ms;     /* the request timeout */
    uint64_t silence_ms;     /* since it heard a leader; for a leader, a quorum */
    uint64_t lost_ms;        /* for so long the leader has said that their link does not work */
    uint64_t lag_ms;         /* by which it applies later than the leader */
    uint32_t sync_ms;        /* of its own disk */
    uint32_t others_sync_ms; /* of the best quorum without it; UINT32_MAX: it is needed */
    uint64_t narrow_ms;      /* for how long `narrow` has held */
    uint64_t idle_ms;        /* for so long it has applied none of the entries that it lacks */
    bool congested;          /* the leader will soon send no more entries until its disk syncs */
    bool narrow;             /* large packets get lost between it and the leader */
    bool full;
    bool removed;
    bool stalled; /* the leader has committed nothing for a request timeout */
};

enum unfit fitness_judge(const struct fitness_view *v);

/* Whether the member is far enough behind to be unfit, should the others do without it. */
bool fitness_lags(const struct fitness_view *v);

/* Whether a member that is unfit for `cause` has an outage. */
bool fitness_is_out(const struct fitness_view *v, enum unfit cause);

const char *unfit_name(enum unfit cause); /* a word, for labels */
const char *unfit_text(enum unfit cause); /* a clause, for people */
const char *unfit_next_step(enum unfit cause);

#endif
