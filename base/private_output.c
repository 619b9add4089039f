/* private_output.c - see private_output.h. */
#include "base/private_output.h"

#include <sys/stat.h>
#include <unistd.h>

#include "base/files.h"

enum err private_output_ensure(struct err_ctx *ec)
{
    struct stat st;
    bool is_private = fstat(STDOUT_FILENO, &st) == 0 &&
                      (!S_ISREG(st.st_mode) || (st.st_mode & (S_IRWXG | S_IRWXO)) == 0 ||
                       fchmod(STDOUT_FILENO, st.st_mode & S_IRWXU) == 0);
    return is_private ? OK : files_fail("restrict the permissions of", "standard output", ec);
}
