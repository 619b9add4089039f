/* transport.h - what a member asks of whoever carries its messages.
 *
 * What        A table of functions. Implementations: api/peer (sockets), tests/sim (a simulated network), and none at all
 *             for a member that is alone (member_config.transport is NULL).
 * Callers     raft/member. The news that come back are member_receive and member_link_news (member.h).
 * Thread      everything is called on the member loop and must only hand on, except those marked [any], which answer
 *             from any thread at once.
 */
#ifndef RAFT_MEMBER_TRANSPORT_H
#define RAFT_MEMBER_TRANSPORT_H

#include "raft/core/raft.h"

/* What a member does, as leader, with a MsgProp that has a term (raft/core/bound.h). */
enum peer_proposals {
    PEER_PROPOSALS_PLAIN,  /* refuses it, or nothing is known: Pintle below extras level 2 */
    PEER_PROPOSALS_BOUND,  /* appends it only in that term: etcd */
    PEER_PROPOSALS_RESENT, /* also drops a second copy */
};

struct member_transport {
    /* n messages for other members, all taken. Each one is sent or lost; a lost one is reported as LINK_NEWS_UNREACHABLE, and of each MsgSnap
     * exactly one of the two fates is reported. A MsgSnap stands for "send what your store holds now": index, term and configuration
     * are filled in from the database that really goes out. */
    void (*send)(void *arg, struct raft_message *const *messages, size_t n);
    /* Members or their addresses have changed: look at member_peers and engine_member_removed again. */
    void (*members_changed)(void *arg);
    /* Since when the link to `id` has been active without a break, on the member's clock; 0: it is not. [any] */
    uint64_t (*active_since_ms)(void *arg, uint64_t id);
    /* Ask every other member for its version; the answer is one member_versions. */
    void (*ask_versions)(void *arg);
    void *arg;
    /* As `id` said last; a link that is down keeps the value. NULL: PEER_PROPOSALS_RESENT for all. [any] */
    enum peer_proposals (*proposals)(void *arg, uint64_t id);
    /* Try whether large packets pass to `id` and back, on a connection that carries no messages. The answer is one LINK_NEWS_CHECK_*,
     * within two election timeouts. NULL: every active link is whole. */
    void (*check_link)(void *arg, uint64_t id);
    /* Questions that wait for another member than `leader` are to be given up. RAFT_NONE: there is none. May be NULL. */
    void (*leader_changed)(void *arg, uint64_t leader);
    /* Whether `id` has said on a stream that it is etcd, or a Pintle below extras level 4. False for a member that has said nothing
     * since the start; a link that is down keeps the value. NULL: false for all. [any] */
    bool (*is_older)(void *arg, uint64_t id);
    /* One LINK_NEWS_ALARM is to come after this time, which is below a second. NULL: the member holds no message back (defer.h). */
    void (*set_alarm)(void *arg, uint32_t after_ns);
};

#endif
