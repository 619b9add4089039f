/* history.h - whether a server gives its data up for a restore on another one.
 *
 * What        A server that is cut off cannot tell whether the others are lost. So a restore
 *             without --force takes only those along that have not served since.
 * Callers     supervise.c, routes.c, status.c.
 * Thread      the arena's owner.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_HISTORY_H
#define TOOLS_PINTLE_KUBE_CLUSTER_HISTORY_H

#include "api/kube/object/val.h"
#include "tools/pintle-kube/program.h"

#define HISTORY_FIX                                                                                \
    "to keep what the other servers hold, run `pintle-kube reset --force` on the restored server " \
    "and join it again. To keep what that one holds, run `pintle-kube restore --force` there"

/* Note that this host's server has a leader now. Returns NULL, or the fault. */
MUST_CHECK const char *history_note_service(struct arena *a, const struct program *p);
/* Add this host's "time" and, if it has ever served, the seconds that it has been "idle". */
void history_describe(struct arena *a, const struct program *p, struct val *status);

/* Whether the record's epoch stems from a restore without --force. */
bool tree_is_unforced(const struct val *record);
/* Whether the servers with the record `own` have to follow the server that gave the status
 * `restored`. `statuses` lists all that are known, with this host's. */
bool history_yields(const struct val *own, const struct val *statuses, const struct val *restored);

#endif
