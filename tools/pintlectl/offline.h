/* offline.h - commands on files, which etcdctl had up to 3.5 and pintleutl has today.
 *
 * What        `snapshot restore`, `snapshot status` and `defrag --data-dir` run pintleutl's code.
 * Callers     snapshot.c, maintenance.c.
 * Thread      one.
 */
#ifndef TOOLS_PINTLECTL_OFFLINE_H
#define TOOLS_PINTLECTL_OFFLINE_H

#include "tools/cli/flags.h"

enum offline_command { OFFLINE_RESTORE, OFFLINE_STATUS, OFFLINE_DEFRAG };

/* Run the command with pintlectl's parsed flags and words. Returns the exit code. */
int offline_run(enum offline_command command, const char *program, const struct flag_set *flags);

#endif
