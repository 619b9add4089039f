/* suspect.h - repairing a member whose log is damaged, missing, or older than its peers remember.
 *
 * What        At the start, salvage.c replaces an unusable log, and records what may have been
 *             lost. Raft then restricts the member's votes until it has caught up (raft_suspect if
 *             the end of the lost log is known, and otherwise raft/core/doubt.h). suspect.c reports
 *             the steps of that repair, and stops a member that cannot be repaired.
 * Callers     raft/member only.
 * Thread      salvage_* during member_open; suspect_* on the member loop.
 * Source      raft/README.md, "A member that lost its log"
 */
#ifndef RAFT_MEMBER_SUSPECT_H
#define RAFT_MEMBER_SUSPECT_H

#include "raft/member/member.h"
#include "wal/repair.h"

#define SUSPECT_HEALING_OFF                                                                        \
    "this member has lost acknowledged data: start with --self-heal, or remove the member and "    \
    "add it again"

/* The steps of the repair. `reports` in suspect.c describes each. */
enum suspect_stage {
    SUSPECT_WHOLE,
    SUSPECT_WAITING,
    SUSPECT_FETCHING,
    SUSPECT_FORKED,
};

struct suspect {
    enum suspect_stage reported;
    /* The log was replaced, by this start or by an earlier one whose repair is unfinished. The
     * repair is then reported for the log, and otherwise for the data directory. */
    bool log_replaced;
    /* The end that the log had before its damage. Its index is 0 if no such loss was outstanding at
     * the start. */
    struct wal_end loss;
    uint64_t absent; /* the members that the last report has named, as a sum of their ids */
    uint64_t ahead;  /* the member whose better log was last logged as the reason to wait */
};

/* What could be read of an unusable log. */
struct salvage {
    struct wal_hard_state hard_state;
    const struct raft_entry *entries; /* those that follow the store's applied index */
    size_t n_entries;
    /* The log differs from what the store has applied, so its end does not show what this member
     * has acknowledged. */
    bool contradicts_store;
};

/* Call it if the log has no segment. Returns ERR_CORRUPT if the store or the file WITNESS shows
 * that there has been one, and OK for a new member. */
MUST_CHECK enum err salvage_check_absent(struct member *m, struct err_ctx *ec);

/* Sets the log aside, and begins a new one after the store's applied index. On entry, `ec`
 * describes the damage, and m->wal is the log if it could be opened; it is closed here. If no
 * repair is possible or allowed, this changes nothing, and returns ERR_CORRUPT with advice for the
 * operator. */
MUST_CHECK enum err salvage_log(struct member *m, const struct wal_config *wc,
                                const struct salvage *found, struct err_ctx *ec);

/* Decides the member's state of recovery (enum raft_doubt) and makes it durable. Call it at every
 * start, with the log open and its hard state in *hs. Returns ERR_INVALID, with advice for the
 * operator, if the member must not run. */
MUST_CHECK enum err salvage_settle(struct member *m, const struct wal_config *wc,
                                   struct wal_hard_state *hs, struct err_ctx *ec);

/* Call it when raft_receive has refused `message` with ERR_CORRUPT. The member becomes lost or
 * forked, unless the sender may lead a cluster that it has left. */
void suspect_contradicted(struct member *m, const struct raft_message *message);

/* Whether the member is known to have run in this cluster. If not, it may be lost only because it is
 * new, and catching up is no repair. */
bool suspect_has_run(const struct member *m);

/* Call it once a turn. It reports each new step of the repair, and stops a member that has forked,
 * or that is lost without --self-heal. */
void suspect_turn(struct member *m);

/* Whether the member is lost, or lacks entries that it once had. It does not publish itself then,
 * and so does not become ready for clients. */
bool suspect_incomplete(const struct member *m);

#endif
