/* claim_watch.h - continues the ownership check of the data directory (ownership.h) while the
 * member runs.
 *
 * What        At the start, a copy of a stopped member cannot be told from a member that has moved.
 *             So a member that is not known to listen at its listed peer URL keeps asking who
 *             answers there, and ends the process when the original does. A member that seems cut
 *             off from its cluster also reports if another cluster lists its peer URL. The same
 *             thread runs certificate_watch.h and find_peers.h.
 * Callers     tools/pintle/serve.c.
 * Thread      one of its own.
 */
#ifndef TOOLS_PINTLE_HEAL_CLAIM_WATCH_H
#define TOOLS_PINTLE_HEAL_CLAIM_WATCH_H

struct server;
struct claim_watch;

/* Start the thread. The member of `s` must be running. Borrows `s` until claim_watch_stop. */
struct claim_watch *claim_watch_start(struct server *s);
/* Stop the thread. This waits for any request that it is making to a peer. */
void claim_watch_stop(struct claim_watch **w);

#endif
