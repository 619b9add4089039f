/* forks.h - noticing that the leader's history lacks entries that are committed here.
 *
 * What        Each leader puts a random number, the term's id, into its first entry. Each member
 *             keeps a table of those entries (engine/terms.h). A leader sends records of its table
 *             with its appends, heartbeats and snapshots, and the receiver compares them with its
 *             own log before raft sees the message.
 * Callers     raft/member.
 * Thread      the member loop, except forks_of_snapshot.
 * Invariants  Each record is true of this member's log. A missing record proves nothing.
 * Source      raft/README.md, "Forks"
 */
#ifndef RAFT_MEMBER_FORKS_H
#define RAFT_MEMBER_FORKS_H

#include "engine/terms.h"
#include "raft/member/member.h"

/* Records in the table, which then has 2 MiB. Beyond that, the oldest is dropped. */
#define FORKS_TERMS_MAX 65536u

/* Draws the id for the next term that this member leads. */
void forks_draw(struct member *m);

/* Call it just before `entry`, the first of its term, is applied. Returns whether the entry only
 * carries the term's id, and so must be applied as an empty one. */
bool forks_begin_term(struct member *m, const struct raft_entry *entry);

/* Takes an outgoing message, and returns it with the records that belong to it. Returns NULL if it
 * is from a term that this member has led, and a later leader has changed the log since. */
struct raft_message *forks_attach(struct member *m, struct raft_message *message);

/* Whether raft may process `message`. If not, the member may have become forked, or have dropped
 * uncommitted entries that came from another leader of the same term. */
bool forks_admits(struct member *m, const struct raft_message *message);

/* The table of the store that comes with a MsgSnap. It is borrowed from the message. */
struct slice forks_of_snapshot(const struct raft_message *message);

#endif
