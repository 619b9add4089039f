/* connect.c - see connect.h. */
#include "base/connect.h"

#include <errno.h>
#include <stddef.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>

struct connect_attempt connect_begin(const struct sockaddr *address, socklen_t len)
{
    int fd = socket(address->sa_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0) {
        return (struct connect_attempt){-1, errno, "socket"};
    }
    if (connect(fd, address, len) != 0 && errno != EINPROGRESS) {
        const struct connect_attempt failed = {-1, errno, "connect"};
        (void)close(fd);
        return failed;
    }
    return (struct connect_attempt){.fd = fd};
}

/* The address has one NUL, which follows a path, and precedes an abstract name. */
static struct connect_attempt connect_unix(const char *name, size_t offset)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    size_t len = strlen(name);
    if (len >= sizeof(address.sun_path)) {
        return (struct connect_attempt){-1, ENAMETOOLONG, "connect"};
    }
    memcpy(address.sun_path + offset, name, len);
    return connect_begin((const struct sockaddr *)&address,
                         (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len + 1));
}

struct connect_attempt connect_to_path(const char *path)
{
    return connect_unix(path, 0);
}

struct connect_attempt connect_to_abstract(const char *name)
{
    return connect_unix(name, 1);
}

int connect_error(int fd)
{
    int error = 0;
    socklen_t len = sizeof(error);
    return getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &len) == 0 ? error : errno;
}
