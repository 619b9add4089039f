/* url_socket.c - see url_socket.h. */
#include "base/url_socket.h"

#include <stdlib.h>
#include <sys/stat.h>

#include "base/mem.h"
#include "base/text.h"

bool url_is_socket(const char *url)
{
    return str_starts(url, "unix:") || str_starts(url, "unixs:");
}

char *url_socket_file(const char *url)
{
    ASSERT(url_is_socket(url));
    const char *path = strchr(url, ':') + 1;
    path += str_starts(path, "//") ? strlen("//") : 0;
    char *host = xstrndup(path, strcspn(path, "/"));
    struct stat st;
    if (host[0] != '\0' && (stat(host, &st) != 0 || !S_ISDIR(st.st_mode))) {
        return host;
    }
    free(host);
    return xstrdup(path);
}
