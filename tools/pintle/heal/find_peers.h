/* find_peers.h - looks for members that are no longer at their listed addresses.
 *
 * What        Changing a member's URL needs a quorum, which a cluster may lack after its members
 *             have moved. So a member without a leader asks who answers at every URL that it knows
 *             of. These come from its own member list, from member_hints (run.h), and from the
 *             member list of anyone who answers. Only the transport learns the result. The member
 *             list itself does not change.
 * Callers     claim_watch.c, if the program that embeds the server has set members_move (run.h).
 * Thread      any but an event loop's, because it waits for answers.
 */
#ifndef TOOLS_PINTLE_HEAL_FIND_PEERS_H
#define TOOLS_PINTLE_HEAL_FIND_PEERS_H

#define FIND_PEERS_URLS_MAX 64u /* of one search; further ones are not asked */

struct server;

/* Search for the members to which the transport has no connection, and tell it where they
 * answer. */
void find_peers(struct server *s);

#endif
