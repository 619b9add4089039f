/* offline.c - see offline.h. utl.h and ctl.h use the same names, so only this file sees utl.h. */
#include "tools/pintlectl/offline.h"

#include <unistd.h>

#include "tools/pintleutl/utl.h"

int offline_run(enum offline_command command, const char *program, const struct flag_set *flags)
{
    static int (*const run[])(struct utl *) = {
        [OFFLINE_RESTORE] = restore_run,
        [OFFLINE_STATUS] = status_run,
        [OFFLINE_DEFRAG] = defrag_run,
    };
    struct utl u = {.program = program, .flags = *flags};
    flags_add(&u.flags, utl_global_flags); /* of two flags with one name, the first counts */
    flags_add(&u.flags, command == OFFLINE_DEFRAG ? defrag_flags : NULL);
    u.log = log_create(STDERR_FILENO, LOG_INFO, LOG_CONSOLE, clock_real());
    int code = run[command](&u);
    log_destroy(&u.log);
    return code;
}
