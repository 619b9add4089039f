/* decide.h - the rules that decide what `up`, `restore` and `recover` may do with a host.
 *
 * What        Each command gathers facts about the host and the cluster, and gets a verdict here.
 *             It then acts, or explains the refusal. tools/pintle/up/README.md has the rules as
 *             tables.
 * Callers     this folder.
 * Thread      any. The functions are pure.
 */
#ifndef TOOLS_PINTLE_UP_DECIDE_H
#define TOOLS_PINTLE_UP_DECIDE_H

#include "tools/pintle/state/given_up.h"
#include "tools/pintle/state/record.h"

/* What the host's data directory holds. */
enum data_kind {
    DATA_NONE,
    DATA_UNUSED,  /* the files of a member that never received an entry */
    DATA_MEMBER,  /* the data of a Pintle member, which may be damaged */
    DATA_FOREIGN, /* etcd's data, or data whose cluster id is unknown */
};

struct local_data {
    enum data_kind kind;
    uint64_t cluster_id, member_id;
    /* The name of the store's history (its lineage). If that has no name yet, the cluster's id
     * stands in for it. */
    const char *history;
};

struct log_position {
    uint64_t term, index;
};

/* What the log of the host's store shows of its writes (own_log.h). */
struct local_log {
    /* The entries up to `start` have left the log, and any of them may have been a write. The end is
     * zero if the log is empty or cannot be read. */
    struct log_position start, end;
    const struct log_position *writes;
    size_t n_writes;
    uint64_t written_ms; /* no write was made after this time; 0: unknown */
    bool is_forked;      /* it has committed entries that its cluster's leader contradicts */
};

/* The position after which the log has no write. */
struct log_position local_log_last_write(const struct local_log *log);
/* Whether `a` has the higher term, or the same term and the higher index. */
bool log_position_is_after(struct log_position a, struct log_position b);

/* --- up, without --join --- */

struct up_facts {
    const struct host_record *record;
    struct local_data data;
    bool has_settings;         /* the settings file that `up` writes exists */
    bool has_foreign_settings; /* somebody has configured the service by hand */
    bool has_backups;
};

/* The first two verdicts let the command go on. The others are refusals. */
enum up_verdict {
    UP_FOUND, /* create a new cluster */
    UP_START, /* start the existing member */
    UP_FOREIGN_DATA,
    UP_FOREIGN_SETTINGS,
    UP_FOREIGN_BACKUPS,
    UP_LOST_FILES, /* the record or the settings are gone */
    UP_UNFINISHED, /* a join or a restore has to be repeated */
    UP_REMOVED,
    UP_ALONE, /* the data is gone, and the record has no peer to fetch it from */
};

enum up_verdict up_decide(const struct up_facts *f);

/* A cluster that has a quorum, as one of its running members sees it before a restart. */
struct restart_facts {
    bool is_voter;
    size_t n_voters;
    size_t n_others_ready; /* the other voters that have a leader, and are not under repair */
};

/* A sole voter is exempt, because it could never be changed otherwise. */
bool restart_costs_quorum(const struct restart_facts *f);

/* --- up --adopt --- */

/* `quota_bytes`, doubled until it reaches `needed_bytes`. So hosts whose stores differ a little still
 * get the same quota. */
int64_t adoption_quota(int64_t quota_bytes, int64_t needed_bytes);

/* --- up --join --- */

/* A cluster that has just answered a linearizable read, and so has a quorum. */
struct target {
    const char *url; /* the client URL of the voter that has answered */
    uint64_t cluster_id, leader_id;
    const char *history;
    const struct known_member *members;
    const char *const *restored_from; /* names of the histories that it was restored from */
    const struct given_up *given_up;
    const char *const *roles, *const *voter_urls;
    size_t n_voters; /* with those that have never started, and so have no URL */
};

struct join_facts {
    const struct target *target;
    struct local_data data;
    struct local_log log; /* its time is by the target's clock */
    /* The host's present cluster, if that has a quorum. It matters only if the plan `leaves`. */
    const struct target *home;
    const char *name, *peer_url; /* of this host */
    /* Whether --name was given. If not, the host adopts the name under which the cluster already
     * lists it. */
    bool is_name_given;
    bool may_replace;
    const char *discard; /* the history that --discard names, or "" */
};

/* The first three verdicts let the join go on. The others are refusals. */
enum join_verdict {
    JOIN_STAY,   /* the host is that cluster's member already, and has its data */
    JOIN_ADD,    /* the host is added as a new learner */
    JOIN_LISTED, /* the cluster lists a member at this address, and the host takes its id */
    JOIN_FOREIGN_DATA,
    JOIN_OTHER_HISTORY,
    JOIN_LATER_WRITES, /* the store has writes that the target's restore has not given up */
    JOIN_HOME_SERVES,  /* the host would leave a cluster that has a quorum and lists it */
    JOIN_WAS_REMOVED,
    JOIN_WRONG_NAME, /* --name differs from the name that the cluster has for this host */
    JOIN_NAME_TAKEN,
    JOIN_NAME_AMBIGUOUS,
};

struct join_plan {
    enum join_verdict verdict;
    bool sets_aside;
    bool leaves;           /* the store is of a history that the target neither has nor gave up */
    size_t n_later_writes; /* for JOIN_LATER_WRITES: how many of them the log shows */
    const char *name;
    const struct known_member *self;     /* this host in the member list; NULL: not listed yet */
    const struct known_member *namesake; /* another member with the same name, to be removed */
};

struct join_plan join_decide(const struct join_facts *f);

/* One of the target's members, as --replace needs to know it. */
struct peer_facts {
    const struct known_member *member;
    bool is_reached; /* the leader has a connection to it, or it is the leader */
    bool answers;    /* it has answered this host's request for its status */
    bool is_under_repair;
};

/* Returns the member because of which `replaced` must not be removed now, or NULL. That is
 * `replaced` itself if it is still running. It is any other member that is, or may be, repairing
 * its data, because `replaced` could be the last holder of writes which that member has lost. */
const struct peer_facts *replace_obstacle(const struct peer_facts *peers, size_t n,
                                          const struct known_member *replaced);

/* --- up --join, with an invitation that was made before its cluster --- */

enum host_state {
    HOST_UNKNOWN, /* another host is silent; this one is not blank, or not in the invitation */
    HOST_BLANK,   /* it has nothing, and its present command will not found the cluster */
    HOST_FOUNDER, /* it has nothing, and is told to found */
    HOST_BEGUN,   /* it was interrupted while it founded the cluster */
    HOST_MEMBER,  /* of a cluster with the invitation's CAs, with or without a quorum */
};

struct founding_facts {
    enum host_state own;
    const enum host_state *hosts; /* what each host of the invitation has answered, in its order */
    size_t n_hosts;
    size_t self; /* this host's place among them, if it is blank, a founder, or has begun */
};

enum founding_verdict {
    FOUNDING_WAIT,
    FOUNDING_YIELD, /* leave the founding to another host, for the rest of this command */
    FOUNDING_FOUND,
    FOUNDING_JOIN,
    FOUNDING_START, /* only start this host's member */
};

enum founding_verdict founding_decide(const struct founding_facts *f);

/* --- restore and recover --- */

/* A member of the cluster that a restore replaces. */
struct old_member {
    const char *name; /* "" if it never ran, or if an earlier restore has left it behind */
    const char *url;
    bool answers;
    bool is_foreign; /* only a snapshot that `up` did not make lists it, so it has other CAs */
    struct old_member *next;
};

/* The old members that prevent a restore. `answering` has those that still answer, by name or else
 * by URL. `unnamed` has the silent ones that the operator has not listed in --gone. */
struct restore_obstacles {
    const char *const *answering, *const *unnamed;
};
struct restore_obstacles restore_obstacles_of(struct arena *a, const struct old_member *members,
                                              const char *const *gone);

/* The revision at which a restored cluster begins. `known` is the highest that this host knows of,
 * and `now_us` counts from 1970. */
int64_t restore_revision(int64_t known, int64_t now_us);

#endif
