/* action.h - the actions that change a host, and the plans that list them in order.
 *
 * What        The code that decides does no I/O. It returns a plan, which an executor carries out
 *             in order, and which ends at the first action that fails without `may_fail`. Each
 *             action is atomic, or can be repeated until it is complete.
 * Callers     up/first_up.c, restore/plan.c, members/reset.c, members/copy.c and supervise.c make
 *             plans. act/execute.c and act/supervisor.c carry them out.
 * Thread      the arena's owner.
 * Invariants  A plan with a refusal has no actions. After a crash that follows any action, running
 *             the same command or `up` again either continues correctly, or names the command that
 *             does.
 */
#ifndef CLUSTER_HOST_ACTION_H
#define CLUSTER_HOST_ACTION_H

#include "cluster/host/state.h"

#define HOST_ACTIONS_MAX 24u /* no plan is longer */
#define HOST_EXIT_REMOVED 3  /* the exit status of a server whose member was removed */

/* Words in backquotes name the fields of struct host_action that an action reads. "The payload" is
 * the data that the command or the last call to a server has brought: a backup, a server's answer,
 * or the flags of `up`. The executor holds it (struct host_payload), since no decision depends on
 * its bytes. */
enum host_action_kind {
    /* Files of the data directory. */
    HOST_MARK,             /* note on disk that `task` has begun; TASK_NONE removes the note */
    HOST_SAVE_IDENTITY,    /* write `identity` to host.json */
    HOST_SAVE_RECORD,      /* write `record` as this host's copy of the cluster record */
    HOST_SAVE_SERVED,      /* write `served` to the file of that name */
    HOST_SAVE_FLAGS,       /* save the payload's flags */
    HOST_SAVE_CREDENTIALS, /* save the host certificates in the payload */
    HOST_SAVE_KEYS,        /* save the payload's shared keys and settings files */
    HOST_SAVE_DATA_KEYS,   /* the same, except for the CAs and the token key */
    HOST_CREATE_KEYS,      /* create new CAs and a new token key */
    /* Remove the node's certificate, and the note of the machine on which its key was accepted. The
     * node then registers its name with the cluster again. */
    HOST_DROP_CERTIFICATE,
    HOST_DROP_IDENTITY,
    HOST_DROP_FILES, /* remove all other files, except backups and the note of HOST_MARK */

    /* The store. The server has to be stopped for all but HOST_STAGE_STORE. */
    /* Unpack and check the payload's store beside the current one, and raise its revision by
     * `number`. */
    HOST_STAGE_STORE,
    HOST_SET_STORE_ASIDE, /* rename the current store, if any, and keep it */
    HOST_INSTALL_STORE,   /* put the staged store in its place */
    /* Make this host's member the only one of its store, and raise the revision by `number`. */
    HOST_REFOUND_STORE,
    HOST_DROP_STORE,

    /* Actions that only commands take. */
    HOST_STOP_SERVICE,    /* stop the supervisor and its children */
    HOST_DISABLE_SERVICE, /* the same, and do not start them at boot */
    HOST_LEAVE,           /* ask the cluster to remove this host, and wait until it has */
    HOST_DROP_BACKUPS,    /* remove the backups, if a quorum confirms that this host is removed */
    HOST_CLEAN_NODE,      /* remove the pods and their network */
    HOST_DROP_RUNTIME,    /* remove Pintle's own containerd, its data, and the choice of runtime */

    /* Actions that only the supervisor takes. */
    HOST_START_NODE, /* with the flag `text`, unless that is NULL */
    HOST_STOP_NODE,
    /* For a new member, `text` lists the store's members as NAME=URL,... Otherwise it is NULL. */
    HOST_START_SERVER,
    HOST_STOP_SERVER,
    HOST_KILL_SERVER,
    /* Ask the server at the URL `text` for a new store member (ROUTE_MEMBERS). This is always the
     * last action of its plan. */
    HOST_ASK_MEMBERSHIP,
    HOST_READY,   /* tell systemd, and drop the saved flags that the record now holds */
    HOST_WARN,    /* log `text` */
    HOST_GIVE_UP, /* log `text`, and exit with the status `number` */
};

struct host_action {
    enum host_action_kind kind;
    bool may_fail; /* a failure is logged, and the plan continues */
    enum host_task task;
    const struct host_identity *identity;
    const struct cluster_record *record;
    const struct service_note *served;
    const char *text;
    uint64_t number;
};

struct host_plan {
    const char *refusal; /* why the command is refused; NULL if it is not */
    struct host_action actions[HOST_ACTIONS_MAX];
    size_t n_actions;
};

void host_plan_add(struct host_plan *plan, struct host_action action);
/* As in HOST_PLAN(&plan, HOST_MARK, .task = TASK_RESET). */
#define HOST_PLAN(plan, ...) host_plan_add(plan, (struct host_action){.kind = __VA_ARGS__})
bool host_plan_has(const struct host_plan *plan, enum host_action_kind kind);
bool host_plan_has_before(const struct host_plan *plan, size_t end, enum host_action_kind kind);
/* The name of an action for logs, such as "save-record". */
const char *host_action_name(enum host_action_kind kind);

#endif
