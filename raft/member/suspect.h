/* suspect.h - a member whose log is damaged, missing or older than its peers remember.
 *
 * What        salvage.c replaces an unusable log at the start and records what is in doubt.
 *             suspect.c reports the repair, which raft/core/doubt.h carries out.
 * Callers     raft/member only.
 * Thread      salvage_* during member_open; suspect_* on the member loop.
 * Source      docs/decisions/0013-members-that-lost-data.md
 */
#ifndef RAFT_MEMBER_SUSPECT_H
#define RAFT_MEMBER_SUSPECT_H

#include "raft/member/member.h"
#include "wal/repair.h"

#define SUSPECT_HEALING_OFF                                                                        \
    "this member has lost acknowledged data: start with --self-heal, or remove the member and "    \
    "add it again"

enum suspect_stage {
    SUSPECT_WHOLE,
    SUSPECT_UNPROVEN,
    SUSPECT_WAITING,
    SUSPECT_FETCHING,
    SUSPECT_FORKED,
};

struct suspect {
    enum suspect_stage reported;
    bool log_replaced;   /* in this start or by an unfinished repair; else the directory is meant */
    struct wal_end loss; /* how far the log once reached; index 0: it reaches there */
};

/* What could be read of an unusable log. */
struct salvage {
    struct wal_hard_state hard_state;
    const struct raft_entry *entries; /* those that continue the store */
    size_t n_entries;
    bool contradicts_store; /* so its end says nothing about what was acknowledged */
};

/* ERR_CORRUPT when there is no segment although store or witness show that there was one. */
MUST_CHECK enum err salvage_check_absent(struct member *m, struct err_ctx *ec);

/* Set the log aside and begin a new one behind the store. On entry `ec` describes the damage, and
 * m->wal is the log if it could be opened; it is closed here. ERR_CORRUPT, with the operator's next
 * step: no repair is possible or wanted, and nothing was changed. */
MUST_CHECK enum err salvage_log(struct member *m, const struct wal_config *wc,
                                const struct salvage *found, struct err_ctx *ec);

/* The log is open and *hs is its hard state. Decide the member's doubt and make it durable.
 * ERR_INVALID, with the operator's next step: the member must not run. */
MUST_CHECK enum err salvage_settle(struct member *m, const struct wal_config *wc,
                                   struct wal_hard_state *hs, struct err_ctx *ec);

/* raft_receive refused `message` with ERR_CORRUPT. */
void suspect_contradicted(struct member *m, const struct raft_message *message);

/* Add to an outgoing request for a vote what a receiver in doubt needs to know. */
void suspect_add_hints(struct member *m, struct raft_message *request);

/* Report a change of stage; stop a member that cannot or must not heal. */
void suspect_turn(struct member *m);

/* Whether entries are known to be missing. The member does not offer itself to clients then. */
bool suspect_incomplete(const struct member *m);

#endif
