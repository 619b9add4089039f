/* execute.h - carries out the actions of cluster/host/action.h, except the supervisor's own.
 *
 * What        A switch over the kinds of action. The plan alone decides which ones run, and in what
 *             order.
 * Callers     this folder, and the commands.
 * Thread      the main task.
 */
#ifndef CLUSTER_HOST_ACT_EXECUTE_H
#define CLUSTER_HOST_ACT_EXECUTE_H

#include "cluster/host/act/host.h"
#include "cluster/host/action.h"
#include "cluster/keys/act/revocations_file.h"

/* The names in the data directory that HOST_DROP_FILES removes, and NULL. */
extern const char *const datadir_own_files[];

/* The data that the actions write. A field that the plan does not need may be NULL. */
struct host_payload {
    const struct val *flags;
    const struct val *attachment; /* a backup's attachment, which has the files that `flags` name */
    const struct val *keys;
    const struct val *request, *answer; /* of a join */
    const char *store_file;
    bool store_has_checksum;
    bool compresses_store; /* the store that is made from the file compresses its values */
    struct revocations_found revocations; /* HOST_SET_STORE_ASIDE adds this host's own */

    /* Results. */
    const char *aside; /* where the former store was set aside; NULL: there was none */
    int lock;          /* the descriptor that locks the directory, once the service is stopped */
    int64_t revision;  /* the store's revision after HOST_REFOUND_STORE */
    struct store_position taken; /* and its position before; HOST_SAVE_RECORD notes that */
    bool has_left;               /* HOST_LEAVE has succeeded */
    bool has_dropped_backups;
};

MUST_CHECK const char *host_act(struct arena *a, const struct host *host,
                                const struct host_action *action, struct host_payload *payload);
/* Carry out the plan. Returns NULL, the plan's refusal, or the error of an action, whose index is
 * then in *failed. `failed` may be NULL. */
MUST_CHECK const char *host_execute(struct arena *a, const struct host *host,
                                    const struct host_plan *plan, struct host_payload *payload,
                                    size_t *failed);

#endif
