/* find_peers.h - look for members that are not at their listed addresses.
 *
 * What        A change of a member's URL needs a quorum, which members that have moved may lack.
 *             So a member without a leader asks who answers at each URL that it can think of: those
 *             of its own member list, those of the guest's hints, and those that any
 *             answering member lists. The member list itself does not change.
 * Callers     claim_watch.c, for a guest whose members follow their hosts' addresses.
 * Thread      any but a loop's; it waits for answers.
 */
#ifndef TOOLS_PINTLE_FIND_PEERS_H
#define TOOLS_PINTLE_FIND_PEERS_H

#define FIND_PEERS_URLS_MAX 64u /* of one search; further ones are not asked */

struct server;

/* Tell the transport where the members are to which it has no link. */
void find_peers(struct server *s);

#endif
