/* execute.h - do the actions of cluster/host/action.h, but for those of the supervisor.
 *
 * What        A switch over the actions. Their order and their conditions are the plan's.
 * Callers     this folder, and the commands.
 * Thread      the main task.
 */
#ifndef CLUSTER_HOST_ACT_EXECUTE_H
#define CLUSTER_HOST_ACT_EXECUTE_H

#include "cluster/host/act/host.h"
#include "cluster/host/action.h"

/* The names in the data directory that HOST_DROP_FILES removes, and NULL. */
extern const char *const datadir_own_files[];

/* What the actions write. One that the plan does not need may be NULL. */
struct host_payload {
    const struct val *flags;
    const struct val *attachment; /* of a backup, for the files that `flags` name */
    const struct val *keys;
    const struct val *request, *answer; /* of a join */
    const char *store_file;
    bool store_has_checksum;
    bool compresses_store; /* that is made from the file */

    /* Results. */
    const char *aside; /* the path of the former store; NULL: there was none */
    int lock;          /* of the directory, once the service is stopped */
    int64_t revision;  /* of HOST_REFOUND_STORE */
};

MUST_CHECK const char *host_act(struct arena *a, const struct host *host,
                                const struct host_action *action, struct host_payload *payload);
/* Returns the plan's refusal, or the fault of the action *failed. `failed` may be NULL. */
MUST_CHECK const char *host_execute(struct arena *a, const struct host *host,
                                    const struct host_plan *plan, struct host_payload *payload,
                                    size_t *failed);

#endif
