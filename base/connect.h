/* connect.h - starts a connection of a stream socket, and tells how it has ended.
 *
 * What        The system calls that all code that dials has in common. Nothing here waits. A caller
 *             waits in its own way until the socket is writable, and then asks connect_error.
 * Callers     api/client, api/fetch, api/kube/rpc, cluster/system.
 * Thread      any.
 */
#ifndef BASE_CONNECT_H
#define BASE_CONNECT_H

#include <sys/socket.h>

struct connect_attempt {
    int fd;           /* non-blocking, and owned by the caller; -1 after a failure */
    int error;        /* the errno of that failure */
    const char *call; /* the call that failed, "socket" or "connect", as Go's messages name it */
};

struct connect_attempt connect_begin(const struct sockaddr *address, socklen_t len);
/* A unix socket connects or fails at once. A path that is too long gives ENAMETOOLONG. */
struct connect_attempt connect_to_path(const char *path);
/* The same for a name in the abstract namespace. */
struct connect_attempt connect_to_abstract(const char *name);
/* Takes the pending errno off a socket. It is 0 if a socket that is writable has connected. */
int connect_error(int fd);

#endif
