/* membership.h - the controller that makes the store's members follow the record.
 *
 * What        Each server runs one pass a second, and keeps its own entry true. The leader also
 *             promotes learners, follows the servers' Nodes, and carries out removals:
 *
 *               marked as leaving -> member removed -> name barred -> Node deleted -> entry dropped
 *
 *             A mark is withdrawn if the member cannot go soon. After that step there is no way back.
 * Callers     the act folders.
 * Thread      the arena's owner.
 * Invariants  Each pass starts from what the store says, so a crash after any action does no harm.
 *             The last voter stays. No member is removed for its silence alone.
 */
#ifndef CLUSTER_MEMBERS_MEMBERSHIP_H
#define CLUSTER_MEMBERS_MEMBERSHIP_H

#include "cluster/members/holder.h"
#include "cluster/status/report.h"

#define MEMBERSHIP_NODE_WAIT_MS 5000u /* after a server's Node has gone, for others to follow */
#define MEMBERSHIP_LEAVE_MS 20000u    /* for a marked member to go; then the mark is withdrawn */
#define MEMBERSHIP_ORPHAN_MS 60000u   /* for a new learner to get its entry; then it is removed */
#define MEMBERSHIP_ACTIONS_MAX (RECORD_SERVERS_MAX + 8u)

/* --- what a server knows --- */

enum node_existence { NODE_UNKNOWN, NODE_ABSENT, NODE_PRESENT };

struct node_view {
    enum node_existence existence; /* NODE_UNKNOWN: not asked for, or no answer */
    const char *uid;               /* this and the rest only for NODE_PRESENT */
    bool has_role;                 /* the label of the control plane */
    struct machine machine;        /* in its status; it may be left zero */
};

struct server_view {
    const struct server_report *report; /* from the entry's URL; NULL: not asked, or no answer */
    struct node_view node;              /* the leader needs all, and others their own */
    const struct holder *holder;        /* for the leader, of one that is leaving; or NULL */
};

/* The record is read with a quorum, and everything else after it. */
struct cluster_view {
    const struct cluster_record *record;
    struct server_view servers[RECORD_SERVERS_MAX]; /* in the order of the record's */
    struct store_member members[RECORD_SERVERS_MAX];
    size_t n_members;

    /* The server that decides. */
    struct server_entry self; /* as it should be: all but its Node and `leaving` */
    const char *peer_url;
    const struct holder *own_holder; /* of its name; needed only while peer_url is not listed */
    const char *own_key;             /* the same: the fingerprint of this host's key */
    bool is_alone;                   /* a plain server whose flags name no other host */
    bool leads;
};

/* --- what it does --- */

enum membership_action_kind {
    MEMBERSHIP_WRITE_RECORD,  /* `record`, unless the stored one has changed */
    MEMBERSHIP_WRITE_HOLDER,  /* `holder` of `name`, unless it or the record has changed */
    MEMBERSHIP_ADD_LEARNER,   /* `member` at `peer_url` */
    MEMBERSHIP_PROMOTE,       /* `member` */
    MEMBERSHIP_MOVE_MEMBER,   /* `member` to `peer_url` */
    MEMBERSHIP_REMOVE_MEMBER, /* `member` */
    MEMBERSHIP_DELETE_NODE,   /* `name`, if it has `uid`. One that is gone is no failure. */
    MEMBERSHIP_LABEL_NODE,    /* `name` */
};

/* "Changed" means since the view was read, or since this plan wrote it. */
struct membership_action {
    enum membership_action_kind kind;
    bool optional; /* the plan goes on after its failure; any other failure ends the plan */
    const struct cluster_record *record; /* with its next generation */
    const struct holder *holder;
    const char *name, *uid, *member, *peer_url;
    const char *note; /* for the log, after a success; may be NULL */
};

struct membership_plan {
    struct membership_action actions[MEMBERSHIP_ACTIONS_MAX]; /* in order */
    size_t n_actions;
    bool hurries; /* the next pass should follow at once */
};

/* --- one pass --- */

/* What a server remembers between passes. Zero at its start. Times are monotonic. */
struct membership_memory {
    uint64_t missing, leaving; /* digests of the servers without a Node, and with a mark */
    uint64_t orphan;           /* of a learner that has never run, and has no entry */
    uint64_t missing_since_ms, leaving_since_ms, orphan_since_ms;
};

/* Whether the pass reads the report of record->servers[i]. The Nodes have to be in the view. */
bool membership_needs_report(const struct cluster_view *view, size_t i);
/* `record_is_stored` is false when the view has the server's own record, as the store has none. */
void membership_pass(struct arena *a, const struct cluster_view *view, bool record_is_stored,
                     uint64_t now_ms, struct membership_memory *memory,
                     struct membership_plan *out);

/* --- shared with admit.c and presence.c --- */

struct membership_action *membership_add(struct membership_plan *plan,
                                         struct membership_action action);
#define MEMBERSHIP_PLAN(plan, ...)                                                                 \
    membership_add(plan, (struct membership_action){.kind = __VA_ARGS__})
/* Adds MEMBERSHIP_WRITE_RECORD, and gives `record` its next generation. */
struct membership_action *membership_write(struct membership_plan *plan,
                                           struct cluster_record *record);
/* Adds what locks the host out and deletes its Node, as far as that is still to do. */
void membership_retire(struct arena *a, struct membership_plan *plan, const char *name,
                       const struct holder *holder, struct node_view node);
/* Whether the entry's own member has answered, or is the one that decides. */
bool membership_is_running(const struct cluster_view *view, const struct server_entry *server);
/* NULL if the cluster can go on without `server` and those that are leaving; else why not. It reads
 * all reports. */
const char *membership_removal_obstacle(struct arena *a, const struct cluster_view *view,
                                        const struct server_entry *server);

#endif
