/* announce.h - log lines that operators' scripts and alert rules search for.
 *
 * What        Elections, membership, alarms, users and roles, and the store's size, with etcd's
 *             messages and field names. A line about a blocked state adds the field `next-step`.
 * Callers     raft/member, tools/pintle/serve.c.
 * Thread      The member loop, except where marked.
 * Invariants  Nothing here changes what the member does. Passwords and values are never logged.
 */
#ifndef RAFT_MEMBER_ANNOUNCE_H
#define RAFT_MEMBER_ANNOUNCE_H

#include "engine/capacity.h"
#include "raft/core/raft.h"
#include "raft/member/member.h"

typedef struct lmdb_limits limits_reader(const struct engine *e);

/* What the log has been told so far; all zero at start. */
struct announced {
    bool started;
    enum raft_role role;
    uint64_t term;
    uint64_t alarms_at_ms;      /* the next reminder of active alarms */
    uint64_t unpublished_at_ms; /* the next warning that the start waits for a quorum */
    limits_reader *read_limits; /* may be NULL */
};

/* The role or the leader has changed. */
void announce_election(struct member *m, const struct raft_actions *a, uint64_t old_leader);

/* Once a turn: the state at start, then reminders of what blocks the member. */
void announce_turn(struct member *m);

/* An entry was applied without error. Entries about keys and leases need not be passed. */
void announce_applied(struct member *m, const struct raft_entry *e);

/* A membership request was refused with `why` before it was proposed. */
void announce_rejected(struct member *m, const struct member_change *change, enum err why);

/* Call it before member_start. The server supplies `read`, so that pintle-node links no LMDB. */
void announce_use_limits(struct member *m, limits_reader *read);
/* Warn of what may keep the store's current file from taking writes. On any thread. */
void announce_store_limits(const struct member *m);

/* After the engine has opened: say whether it has used a saved index. */
void announce_saved_index(const struct member *m);

/* The lines around a defragmentation. `before` is the store at its beginning. On the store thread. */
void announce_defragment_begun(const struct member *m, struct backend_stats before);
void announce_defragment_done(struct member *m, struct backend_stats before, uint64_t began_ns);

#endif
