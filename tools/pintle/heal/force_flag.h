/* force_flag.h - ignores a --force-new-cluster that the operator forgot to remove.
 *
 * What        The file member/snap/FORCED records that the last start had the flag. While that file
 *             exists and the cluster has other voters, the flag is ignored. Otherwise it would take
 *             this member out of a healthy cluster at each reboot.
 * Callers     tools/pintle/run.c.
 * Thread      main.
 * Source      tools/pintle/heal/README.md, "A forgotten --force-new-cluster"
 */
#ifndef TOOLS_PINTLE_HEAL_FORCE_FLAG_H
#define TOOLS_PINTLE_HEAL_FORCE_FLAG_H

#include "tools/pintle/config.h"

/* Before the directory is opened: clear c->force_new_cluster, with a warning, if it is left over. */
void force_flag_check(struct config *c);

/* After the member is opened and before it runs: create the file FORCED if the flag was given, and
 * otherwise remove it. */
MUST_CHECK enum err force_flag_note(struct config *c, struct err_ctx *ec);

#endif
