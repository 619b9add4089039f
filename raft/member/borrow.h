/* borrow.h - running a turn of an idle member instead of waking its thread.
 *
 * What        Waking a thread costs more than a turn with one request. So a thread with news for a
 *             sleeping member borrows it, posts the news, and runs the turn itself. More than a few
 *             entries are left to the member's thread, which then works in parallel.
 * Callers     the I/O loops' ports, the peer loop, the log thread.
 * Thread      any, with no lock held.
 * Invariants  One thread at a time is "the member loop". The inbox's lock orders their turns.
 */
#ifndef RAFT_MEMBER_BORROW_H
#define RAFT_MEMBER_BORROW_H

#include "raft/member/member.h"

#define MEMBER_BORROWED_WORK_MAX                                                                   \
    16u /* posted items and unapplied entries; over: the thread wakes */

/* True if the member was asleep. It then sleeps on until member_give_back. */
bool member_borrow(struct member *m);
/* Gets the `n_posted` items handled, here or by the member's thread. */
void member_give_back(struct member *m, size_t n_posted);

#endif
