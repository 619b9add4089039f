/* fitness.h - whether a member is fit to serve clients, and if not, why.
 *
 * What        Pure functions judge a member by what health.h has measured. An unfit member fails
 *             readiness checks, and says why in a metric and a log line. It may still serve: only
 *             during an outage does it refuse requests or end streams. Neither result affects votes
 *             or commits.
 * Callers     health_follow.c calls the functions; api reads the cause from member_status.
 * Thread      any.
 * Source      raft/README.md, "Health"
 */
#ifndef RAFT_MEMBER_FITNESS_H
#define RAFT_MEMBER_FITNESS_H

#include <stdbool.h>
#include <stdint.h>

/* The thresholds are multiples of the election timeout, or of this time if the timeout is shorter.
 * A request may wait for 5 s however short the election timeout is. */
#define FITNESS_UNIT_MIN_MS 1000u

enum unfit {
    FIT,
    UNFIT_NO_LEADER, /* it hears no leader, though the others may have one */
    UNFIT_FULL,      /* it drops entries for lack of disk space */
    UNFIT_DISK,      /* its disk hangs, and a quorum's disks do not */
    UNFIT_LINK,      /* it hears the leader, but entries or its own messages get lost */
    UNFIT_BEHIND,    /* it is slow to apply what the leader has applied */
    UNFIT_STALLED,   /* the cluster commits nothing, so no other member is better */
    UNFIT_REMOVED,   /* it is no member any more, and will end */
    UNFIT_CAUSES
};

/* An outage is a time in which this member cannot serve requests, and another member perhaps
 * can. */
enum outage {
    OUTAGE_NONE,
    OUTAGE_SHORT,
    /* It has lasted two request timeouts, or the member was removed, so clients should not wait for
     * its end. */
    OUTAGE_LONG,
};

struct fitness_view {
    uint32_t election_ms;
    uint64_t request_ms; /* the request timeout */
    uint64_t silence_ms; /* since the member heard a leader or, as leader, a quorum */
    /* For how long the leader has reported that its link to this member does not work. */
    uint64_t lost_ms;
    uint64_t lag_ms;  /* how much later than the leader it applies an entry */
    uint32_t sync_ms; /* the sync time of its own disk */
    /* The sync time of the fastest quorum without this member; UINT32_MAX if there is no such
     * quorum. */
    uint32_t others_sync_ms;
    uint64_t narrow_ms; /* for how long `narrow` has held */
    uint64_t idle_ms;   /* For how long it has been behind without applying anything. */
    /* Its log hangs, and the leader's window of unacknowledged appends is nearly full. */
    bool congested;
    bool narrow; /* large packets get lost between it and the leader */
    bool full;
    bool removed;
    bool stalled; /* the leader has committed nothing for a request timeout */
};

enum unfit fitness_judge(const struct fitness_view *v);

/* Whether the member lags so far that it is unfit, provided that the others form a quorum without
 * it. */
bool fitness_lags(const struct fitness_view *v);

/* Whether a member that is unfit for `cause` has an outage. */
bool fitness_is_out(const struct fitness_view *v, enum unfit cause);

const char *unfit_name(enum unfit cause); /* one word, for a metric's label */
const char *unfit_text(enum unfit cause); /* a clause, for the log */
const char *unfit_next_step(enum unfit cause);

#endif
