/* settings.h - the part of `up` that is about the settings that all servers share.
 *
 * What        On a server that shares them, these flags become a change for the cluster, and are not
 *             kept. At a first `up` they are kept, and the server takes them from there.
 * Callers     up.c.
 * Thread      the main task. The functions end the program with a message when they fail.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_SETTINGS_H
#define TOOLS_PINTLE_KUBE_CLUSTER_SETTINGS_H

#include "cluster/settings/act/settings.h"
#include "cluster/up/up_plan.h"
#include "tools/pintle-kube/program.h"

struct up_settings {
    const struct settings_change *change; /* NULL: none */
    const char *const *lines;             /* for people; NULL if the cluster has it all already */
    const char *earlier_id;               /* of the last change on this host */
};

/* Take the settings out of facts->wanted, and check them. */
struct up_settings up_settings_plan(struct program *p, struct up_facts *facts);
/* Wait for the change that this command or its server has submitted, if there is one. */
void up_settings_await(struct program *p, const struct up_settings *settings);

#endif
