/* up_plan.h - plans the steps of one run of `up` on a host, and the steps that roll it back if it
 * fails.
 *
 *      facts ─► up_plan ─► checks ─► steps ─┬─► done
 *                                (UP_ASK ─► up_plan_joined ─► steps)
 *                                           └─► a step fails ─► up_plan_undo ─► steps
 *
 * What        first_up.h decides how a host comes to belong to a cluster. This module adds the
 *             flags, the systemd service, and the rollback. See cluster/README.md, "up".
 * Callers     the command `up`; cluster/up/act/up.c does the steps.
 * Thread      the arena's owner.
 * Invariants  If a host has joined and its flags do not change, `up` is never refused because of
 *             them. A rollback removes a store only if this same run of `up` has created it.
 */
#ifndef CLUSTER_UP_UP_PLAN_H
#define CLUSTER_UP_UP_PLAN_H

#include "cluster/install/install_plan.h"
#include "cluster/record/bucket_setting.h"
#include "cluster/record/ranges.h"
#include "cluster/up/first_up.h"

#define UP_STEPS_MAX 12u /* no plan is longer */

enum up_step {
    /* Call ROUTE_JOIN. This is always the last step of its plan; up_plan_joined plans the rest. */
    UP_ASK,
    UP_INSTALL,    /* install the release archive that this program is part of */
    UP_RUNTIME,    /* save the choice of container runtime, and start Pintle's own if chosen */
    UP_NOTE_FLAGS, /* copy the previous flags to DATADIR_PENDING, for a rollback */
    UP_SAVE_FLAGS,
    UP_STOP,
    UP_LOCK, /* lock the data directory against another `up` and against `server` */
    /* Carry out `host_plan`, which writes the host's flags, identity and credentials. */
    UP_ENROL,
    UP_UNLOCK,
    UP_START_UNIT, /* and enable it */
    UP_RESTART_UNIT,
    UP_VERIFY,    /* wait until the server serves and the node has reported */
    UP_SUPERVISE, /* run the host in this process */

    /* The steps of a rollback. */
    UP_WITHDRAW, /* release the name that a join has got, if the host has never started */
    /* Remove the host from the cluster, if it has started. */
    UP_LEAVE,
    UP_DISABLE,
    UP_CLEAN_NODE,
    UP_DROP_NEW_FILES,
    UP_RESTORE_PROGRAMS,
    UP_DROP_RUNTIME, /* stop or remove Pintle's container runtime, unless the host uses it */
    UP_RESTORE_IDENTITY,
    UP_RESTORE_FLAGS,
};

struct up_steps {
    const char *refusal; /* NULL: none */
    enum up_step steps[UP_STEPS_MAX];
    size_t n_steps;
    struct host_plan host_plan; /* what UP_ENROL does */
};

struct up_facts {
    const struct host_state *state;
    struct up_request request;
    /* The join token has expired, or names a server that this host already knows. A healthy host
     * then ignores it, so that a script can repeat the same `up --join`. */
    bool token_is_spent;

    /* The flags that are saved now, and those after this run's flags are merged in
     * (kept_flags.h). */
    const char *const *kept, *const *wanted;
    struct requested_settings requested; /* the cluster's settings among `wanted` */
    struct bucket_flags bucket;          /* by `wanted` */
    bool runs_node;                      /* likewise */
    /* DATADIR_PENDING exists: the host has not yet started successfully with `kept`. */
    bool is_pending;
    const struct network_use *own_networks, *cluster_networks;

    /* The change of the container runtime, as a line for the operator. NULL: there is none. */
    const char *runtime_change;
    bool moves_pods; /* the change puts the host's pods on another runtime */

    bool by_service; /* the host runs as a systemd service; else the next four are false */
    bool runs;       /* a supervisor runs, whether or not the unit has started it */
    bool is_active, is_enabled;
    bool is_healthy; /* UP_VERIFY would pass at once */
    struct install_plan install;
};

struct up_plan {
    struct up_steps steps;
    enum up_course course;
    bool is_server, gives_up_node;
    /* The flags to save: the wanted ones, and any address ranges that were chosen for a new
     * cluster. */
    const char *const *flags;
    /* The local network because of which other address ranges than the default ones were chosen; or
     * NULL. */
    const char *avoided;
    /* The changes of flags and record, as lines for the operator. */
    const char *const *changes;
    /* Whether `server` and `node` have to check the new flags before the first step
     * (up_check.c). */
    bool checks_server, checks_node;
};

struct up_plan up_plan(struct arena *a, const struct up_facts *facts);
/* Plans the steps that follow UP_ASK. If no server has accepted the host, `record` is NULL and
 * `error` says why. */
struct up_steps up_plan_joined(struct arena *a, const struct up_facts *facts,
                               const struct up_plan *plan, const struct cluster_record *record,
                               const char *error);

struct up_failure {
    uint32_t begun;  /* a bit for each step that has been tried */
    bool has_name;   /* UP_ASK has succeeded, so the cluster has registered the host's name */
    bool is_certain; /* false: the host has only timed out, and may still become ready */
    bool has_store;  /* at the time of the failure */
};

/* Plans the rollback after a failure. If the result has no steps, the host stays as it is now. */
struct up_steps up_plan_undo(const struct up_facts *facts, const struct up_plan *plan,
                             struct up_failure failure);
/* Whether a rollback continues after this step of it has failed. */
bool up_undo_goes_on(enum up_step step, struct up_failure failure);
/* Describes a step for the operator, as in "restart the service". Returns NULL for a step that is
 * not worth a line. */
const char *up_step_text(enum up_step step);

#endif
