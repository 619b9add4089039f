/* view.h - derives what is now known of each member from the endpoints' answers.
 *
 * What        The only place that decides which endpoint speaks for a member, and whether an answer
 *             is current.
 * Callers     tools/pintlectl; the rules read the result.
 * Thread      the arena's owner. The function is pure.
 * Invariants  The texts of a view are escaped, so they are safe on a terminal.
 */
#ifndef RECOVERY_DIAGNOSIS_VIEW_H
#define RECOVERY_DIAGNOSIS_VIEW_H

#include "base/arena.h"
#include "recovery/diagnosis/facts.h"
#include "recovery/diagnosis/joining.h"

#define SLOW_SYNC_S 0.05
#define QUOTA_WARNING 0.8 /* a store is near its quota above this share of it */

/* Whether and how a member answers. summary.c has the names of these values, in this order. */
enum reach {
    REACH_UP,
    REACH_ASKING,    /* its first answer is not due yet */
    REACH_DOWN,      /* no connection can be made */
    REACH_SILENT,    /* it gives no answer in time */
    REACH_RUNNING,   /* it serves its metrics, but not Status */
    REACH_REFUSES,   /* it refuses the credentials */
    REACH_MISPLACED, /* another member of the cluster answers at its URL */
    REACH_FOREIGN,   /* a member of another cluster answers there */
    REACH_UNSTARTED, /* it has never published a client URL */
};

struct member_view {
    uint64_t id; /* 0: unknown */
    const char *name, *address, *peer_url;
    enum reach reach;
    const struct endpoint_facts *endpoint; /* NULL: no endpoint stands for it */
    const struct status_facts *status;     /* NULL unless it is up */
    const struct metric_facts *metrics;    /* NULL unless they are its own, and current */
    const struct client_facts *clients;    /* NULL unless it is up, and this user may list them */
    bool is_learner, is_leaderless;
    bool is_absent; /* it does not answer here, and nothing shows that the leader reaches it */
    const char *product, *release; /* "Pintle" or "etcd", and its release; "" if unknown */
    enum unfit unfit;
    /* "leader", "follower", "learner", "deposed" (it claims to lead, but in an old term or without
     * a quorum), or "" if it is unknown. */
    const char *role;
    double quota_bytes; /* 0: it has none, or does not tell */
    /* These are NAN if they are unknown. `lag` counts committed entries that it has not applied. */
    double lag, store_bytes, sync_s, certificate_s, backup_s;
    double used_bytes; /* what a defragmentation would leave of `store_bytes`; 0 unless it is up */
    size_t n_slow_syncs; /* how many of the newest `syncs_s` in a row are over SLOW_SYNC_S */
    enum bucket_fault bucket_fault;
    struct local_backups backups; /* zeroed unless its metrics report on them */
    struct joining joining;       /* what the leader reports of it */
};

struct store_view {
    const struct store_facts *facts;
    struct member_view *members; /* sorted by name; without a member list, one for each endpoint */
    size_t n_members;
    const struct member_view *leader; /* NULL: none is up */
    /* The leader, or else the member with the highest applied index among those that are up. It is
     * a learner only if no voter is up. */
    const struct member_view *best_informed;
    bool is_led;        /* a member leads, even if only its metrics say so */
    bool is_leaderless; /* all members that answer say that there is none, or the quorum is lost */
    bool is_quorum_lost;
    /* All are 0 without a member list. A voter may answer with only a refusal or its metrics. */
    size_t n_voters, n_answering_voters, quorum;
    bool wants_usage; /* a store's data is near its quota, so the fix depends on `usage` */
    const struct usage_facts *usage; /* the newest count of any endpoint, or NULL */
    /* The cluster has a leader, but none of the URLs that it advertises can be reached from
     * here. */
    bool is_behind_tunnel;
    bool needs_time;    /* answers that are due soon may change the verdict */
    bool awaits_former; /* one of them is the first answer from a former member's address */
    struct bucket_verdict bucket;
    const struct member_view *bucket_reporter; /* the member of `bucket.shown` */
};

#define EACH_MEMBER(m, view)                                                                       \
    for (const struct member_view *m = (view)->members; (m) < (view)->members + (view)->n_members; \
         (m)++)

/* The result borrows `facts`. */
struct store_view store_view_of(struct arena *a, const struct store_facts *facts);

/* Whether the endpoint now answers as a member of another cluster than the listed one. */
bool store_view_is_foreign(const struct store_facts *facts, const struct endpoint_facts *e);
/* Whether something that is not a listed member now answers at the endpoint, in any way. */
bool store_view_has_foreign_member(const struct store_facts *facts, const struct endpoint_facts *e);
/* Escape a text from a member, so that it is one line of printable characters. */
const char *store_view_text(struct arena *a, const char *text);

#endif
