/* action.h - the steps that change a host, and plans of them.
 *
 * What        Each action is atomic, or can be repeated until it is complete. A plan is done in its
 *             order, and ends at the first action that fails.
 * Callers     first_up.c, restore.c, reset.c and supervise.c plan; cluster/host/act/execute.c acts.
 * Thread      the arena's owner.
 * Invariants  A plan with a refusal has no actions. After a crash behind any action, the same
 *             command or `up` goes on correctly, or names the command that does.
 */
#ifndef CLUSTER_HOST_ACTION_H
#define CLUSTER_HOST_ACTION_H

#include "cluster/host/state.h"

#define HOST_ACTIONS_MAX 24u /* no plan is longer */
#define HOST_EXIT_REMOVED 3  /* the status of a server that its cluster has removed */

/* "The payload" is what the command or the last call has brought: a backup, a server's answer, or
 * the flags of `up`. The executor holds it, since no decision depends on its bytes. */
enum host_action_kind {
    /* Files. */
    HOST_MARK,             /* `task` has begun, or with TASK_NONE has ended */
    HOST_SAVE_IDENTITY,    /* `identity` */
    HOST_SAVE_RECORD,      /* `record` becomes the copy */
    HOST_SAVE_SERVED,      /* `served` */
    HOST_SAVE_FLAGS,       /* of the payload */
    HOST_SAVE_CREDENTIALS, /* of the payload */
    HOST_SAVE_KEYS,        /* of the payload, with the files of the cluster's settings */
    HOST_SAVE_DATA_KEYS,   /* the same without CAs and token key */
    HOST_CREATE_KEYS,      /* new CAs and a new token key */
    HOST_DROP_CERTIFICATE, /* and its machine; the node then asks for its name again */
    HOST_DROP_IDENTITY,
    HOST_DROP_FILES, /* all that is left, but for backups and the mark */

    /* The store. The server is stopped for all but the first. */
    HOST_STAGE_STORE,     /* unpack and check the payload's store, with its revision + `number` */
    HOST_SET_STORE_ASIDE, /* if there is one */
    HOST_INSTALL_STORE,   /* the staged one */
    HOST_REFOUND_STORE,   /* this member becomes the only one, with its revision + `number` */
    HOST_DROP_STORE,

    /* For commands. */
    HOST_STOP_SERVICE,    /* the supervisor and its children */
    HOST_DISABLE_SERVICE, /* the same, and it does not start with the host */
    HOST_LEAVE,           /* call: have the cluster remove this host, and wait until it has */
    HOST_CLEAN_NODE,      /* remove pods and network */
    HOST_DROP_RUNTIME,    /* Pintle's own containerd with its data, and the choice of runtime */

    /* For the supervisor. */
    HOST_START_NODE, /* with the flag `text`, unless that is NULL */
    HOST_STOP_NODE,
    HOST_START_SERVER, /* a new member has the others in `text`, as NAME=URL,...; else NULL */
    HOST_STOP_SERVER,
    HOST_KILL_SERVER,
    HOST_ASK_MEMBERSHIP, /* call ROUTE_MEMBERS at the URL `text`; it is the last of its plan */
    HOST_READY,          /* tell systemd, and drop the flags that the record has taken */
    HOST_WARN,           /* log `text` */
    HOST_GIVE_UP,        /* log `text`, and end with the status `number` */
};

struct host_action {
    enum host_action_kind kind;
    bool may_fail; /* then the plan goes on */
    enum host_task task;
    const struct host_identity *identity;
    const struct cluster_record *record;
    const struct service_note *served;
    const char *text;
    uint64_t number;
};

struct host_plan {
    const char *refusal; /* NULL: none */
    struct host_action actions[HOST_ACTIONS_MAX];
    size_t n_actions;
};

void host_plan_add(struct host_plan *plan, struct host_action action);
/* As in HOST_PLAN(&plan, HOST_MARK, .task = TASK_RESET). */
#define HOST_PLAN(plan, ...) host_plan_add(plan, (struct host_action){.kind = __VA_ARGS__})
bool host_plan_has(const struct host_plan *plan, enum host_action_kind kind);
bool host_plan_has_before(const struct host_plan *plan, size_t end, enum host_action_kind kind);
/* Such as "save-record". */
const char *host_action_name(enum host_action_kind kind);

#endif
