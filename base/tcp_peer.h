/* tcp_peer.h - the other end of a TCP connection within this host.
 *
 * What        A peer's FIN waits behind its unsent data, so only the kernel can tell of it sooner.
 * Callers     api/fetch.
 * Thread      any. It does not block.
 */
#ifndef BASE_TCP_PEER_H
#define BASE_TCP_PEER_H

#include <stdbool.h>

/* Whether the peer has ended its output, of which some has yet to arrive. It is false for a peer
 * on another host, and on a kernel without tcp_diag. */
bool tcp_peer_is_closing(int fd);

#endif
