/* port.h - connects one event loop to the member of this process.
 *
 * What        It gathers the loop's operations and hands them to the member once in each iteration
 *             ("turn"), so that one write of the log can take them all. It brings the answers back
 *             to the loop, and feeds the changes to the loop's watch hub.
 * Callers     api/etcd, local.c.
 * Thread      the loop's. The member's threads only post to the loop.
 * Invariants  A hub with watchers has seen a revision before the write that made it is answered. So
 *             while the hub is paused, the answers to writes wait with the changes; all other
 *             answers pass. Changes do not wake a loop whose hub has no watcher.
 */
#ifndef API_STORE_PORT_H
#define API_STORE_PORT_H

#include "api/http/loop.h"
#include "api/http/work.h"
#include "api/store/pacer.h"
#include "engine/auth.h"
#include "raft/member/member.h"

/* Fields of InternalRaftRequest. */
enum { STORE_ENTRY_TXN = 6, STORE_ENTRY_COMPACTION = 7, STORE_ENTRY_LEASE_GRANT = 8 };

struct store_port {
    struct member_port member_port; /* for member_config.ports */
    struct loop *loop;
    struct member *member;
    struct watch_hub *hub; /* owned; NULL without store_port_watch */
    /* Batches the changes. An answer releases them first, so that it never overtakes them. */
    struct pacer pacer;

    /* Private. */
    struct member_op *first, *last;           /* gathered in this turn */
    struct held_item *first_held, *last_held; /* items that wait while the hub is paused */
    struct loop_hook submit_hook, step_hook, stop_hook;
    struct loop_timer wake_timer;
    struct bytes header; /* of the entry being proposed */
};

/* Before the member is opened. */
void store_port_init(struct store_port *port);
/* Before the first operation; on the loop's thread, or before it runs. */
void store_port_attach(struct store_port *port, struct loop *loop, struct member *member);
/* Give an attached port a hub, before the member starts. */
void store_port_watch(struct store_port *port, struct metrics *metrics);
/* Make sure that the hub steps soon, as it has to after watch_resume. */
void store_port_wake(struct store_port *port);
/* After the loop has been destroyed. */
void store_port_deinit(struct store_port *port);

/* Hand `op` to the member at the end of the turn. op->done then runs on the loop, also when the
 * member refuses it. An op whose `err` is already set only comes back that way. */
void store_port_submit(struct store_port *port, struct member_op *op);
/* Submit a log entry on behalf of `user`. `head` and `body` together are its request field. */
void store_port_propose(struct store_port *port, struct member_op *op, struct slice head,
                        struct slice body, const struct auth_identity *user);
/* The same for the encoded `request` of this field, as root if etcd's authentication is on. */
void store_port_propose_as_root(struct store_port *port, struct member_op *op, uint32_t field,
                                struct slice request);
/* Submit an op that raises the NOSPACE alarm and ends with ERR_NO_SPACE. */
void store_port_raise_nospace(struct store_port *port, struct member_op *op);
/* Hand over now. For hooks that run after the port's own. */
void store_port_flush(struct store_port *port);

/* Append the header field of a log entry. */
void store_add_entry_header(struct bytes *out, uint64_t id, const struct auth_identity *user);

#endif
