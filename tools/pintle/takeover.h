/* takeover.h - making a data directory ours before the server opens it.
 *
 * What        Imports a member of etcd. Founds a cluster on a store that a restore script has put
 *             at member/snap/db without a log, and with --force-new-cluster on the data of a
 *             member that was removed.
 * Callers     datadir.c, before it locks the directory; preflight/data.c.
 * Thread      main.
 */
#ifndef TOOLS_PINTLE_TAKEOVER_H
#define TOOLS_PINTLE_TAKEOVER_H

#include "tools/pintle/config.h"

/* Whether takeover_run would found a cluster on a store without a log. Changes nothing. */
bool takeover_would_restore(const struct config *c);
/* Does nothing to an empty directory or an ordinary one of ours. Errors as migrate_import. */
MUST_CHECK enum err takeover_run(const struct config *c, struct err_ctx *ec);

#endif
