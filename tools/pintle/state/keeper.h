/* keeper.h - the background task that maintains the state directory (--state-dir) of a running
 * member.
 *
 * What        The keeper issues and renews the member's certificates, unless they are the
 *             operator's. It also keeps the host's record of its cluster (record.h) up to date, so
 *             that the host can rejoin or be restored when its data directory is lost.
 * Callers     tools/pintle. All but keeper_open accept NULL, which is a member without the flag.
 * Thread      main, except keeper_applied. A thread of its own does the work after keeper_start.
 * Invariants  A failure here never stops a member that has its data. It is logged, and tried again.
 */
#ifndef TOOLS_PINTLE_STATE_KEEPER_H
#define TOOLS_PINTLE_STATE_KEEPER_H

#include "api/etcd/admission.h"
#include "raft/member/member.h"
#include "tools/pintle/config.h"

struct etcd_server;
struct keeper;
struct server_tls;

/* Call this before the TLS files are read, because it writes them. It also replaces the
 * --initial-cluster settings of `c` by the peers in the record. Borrows `c` and `tls` until
 * keeper_close. Returns NULL without --state-dir, or after logging that the directory is unusable.
 * On a host that was removed, it erases the keys and ends the process. */
struct keeper *keeper_open(struct config *c, const struct server_tls *tls);
/* Start the keeper's thread. Call this when the member is open, but has not started to run. */
void keeper_start(struct keeper *k, struct member *member, const struct member_transport *peers,
                  struct etcd_server *etcd, struct metrics *metrics);
/* Report that the member has caught up with its cluster. From then on its member list is current,
 * and the keeper copies it into the record. Returns whether a round has since decided which clients
 * to admit. The caller repeats the call until then. */
bool keeper_serves(struct keeper *k);
/* Whom the last round has admitted, apart from a restriction that catching up will end. */
enum admission keeper_admits(const struct keeper *k);
/* The state of the guard that lets only one cluster serve (succession.h). The keeper owns it, and
 * frees it in keeper_close. Any thread. */
struct succession *keeper_succession(const struct keeper *k);
/* Start a round at once. Any thread; `k` must not be NULL. */
void keeper_wake(const struct keeper *k);
/* The member loop calls this after it has applied each entry. */
void keeper_applied(struct keeper *k, const struct raft_entry *entry);
/* Update the record a last time, and free the keeper. Call this after member_stop and before
 * member_close. `is_removed` says that the cluster has removed this member. */
void keeper_close(struct keeper **k, bool is_removed);

#endif
