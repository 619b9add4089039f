/* process_limits.h - whether the limits of this process let a member run.
 *
 * What        Threads, open files and the size of a file. A start asks before it changes the data
 *             directory, so etcd can still start there if a limit is too low.
 * Callers     run.c; tools/pintle/preflight.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_PROCESS_LIMITS_H
#define TOOLS_PINTLE_PROCESS_LIMITS_H

#include "tools/pintle/config.h"

/* Each returns ERR_LIMIT with a text that start_failure.h has the next step for. */
MUST_CHECK enum err process_limits_check_threads(const struct config *c, struct err_ctx *ec);
/* It first raises the soft limit to the hard one, as a server does. */
MUST_CHECK enum err process_limits_check_files(const struct config *c, struct err_ctx *ec);
MUST_CHECK enum err process_limits_check_file_size(struct err_ctx *ec);

#endif
