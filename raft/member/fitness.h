/* fitness.h - whether a member is fit to serve clients, and if not, why.
 *
 * What        One pure function. Its result drives /readyz, gRPC health, the streams that require
 *             a leader, a metric and a log line. It has no part in votes or commits.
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
    UNFIT_CAUSES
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
    bool narrow;             /* large packets get lost between it and the leader */
    bool full;
    bool stalled; /* the leader has committed nothing for a request timeout */
};

enum unfit fitness_judge(const struct fitness_view *v);

/* Whether the member is far enough behind to be unfit, should the others do without it. */
bool fitness_lags(const struct fitness_view *v);

/* Whether another member may serve better, so that clients are sent away. */
bool unfit_sheds(enum unfit cause);

const char *unfit_name(enum unfit cause); /* a word, for labels */
const char *unfit_text(enum unfit cause); /* a clause, for people */
const char *unfit_next_step(enum unfit cause);

#endif
