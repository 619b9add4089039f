/* unix_path.c - see unix_path.h. */
#include "api/http/unix_path.h"

#include <string.h>
#include <sys/stat.h>
#include <sys/un.h>

enum err unix_path_check(const char *path, struct err_ctx *ec)
{
    if (path[0] == '\0' || strlen(path) >= sizeof((struct sockaddr_un){0}.sun_path)) {
        return err_set(ec, ERR_INVALID, "listen unix %s: bind: invalid argument", path);
    }
    struct stat st;
    if (lstat(path, &st) == 0 && S_ISREG(st.st_mode) && st.st_size > 0) {
        return err_set(ec, ERR_INVALID,
                       "listen unix %s: a file with content is there, and would be lost", path);
    }
    return OK;
}
