/* force_flag.h - a --force-new-cluster that was left in the flags.
 *
 * What        The file member/snap/FORCED says that the last start had the flag. While it exists
 *             and the cluster has other voters, the flag is ignored: at each reboot it would take
 *             this member out of a healthy cluster.
 * Callers     tools/pintle/run.c.
 * Thread      main.
 * Source      docs/decisions/0047-forced-starts.md
 */
#ifndef TOOLS_PINTLE_FORCE_FLAG_H
#define TOOLS_PINTLE_FORCE_FLAG_H

#include "tools/pintle/config.h"

/* Before the directory is opened: clear c->force_new_cluster, with a warning, if it is left over. */
void force_flag_check(struct config *c);

/* After the member is opened and before it runs: note whether the flag was given. */
MUST_CHECK enum err force_flag_note(struct config *c, struct err_ctx *ec);

#endif
