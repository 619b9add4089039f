/* identity.h - whether the data directory belongs to the machine that it is on.
 *
 * What        The file DATADIR_IDENTITY, and this machine. controllers/cluster/members/presence.h has the rules.
 * Callers     this folder, and the commands.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_MEMBERS_ACT_IDENTITY_H
#define CONTROLLERS_CLUSTER_MEMBERS_ACT_IDENTITY_H

#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/members/presence.h"

struct machine host_machine(struct arena *a);
/* Empty when the file is absent or damaged. */
struct identity identity_load(struct arena *a, const struct host *host);
/* A file with the same content is left alone. */
MUST_CHECK const char *identity_save(struct arena *a, const struct host *host,
                                     const struct identity *identity);

bool host_is_copy(struct arena *a, const struct host *host);

#endif
