/* action.c - see action.h. */
#include "cluster/host/action.h"

static const char *const names[] = {
    [HOST_MARK] = "mark",
    [HOST_SAVE_IDENTITY] = "save-identity",
    [HOST_SAVE_RECORD] = "save-record",
    [HOST_SAVE_SERVED] = "save-served",
    [HOST_SAVE_FLAGS] = "save-flags",
    [HOST_SAVE_CREDENTIALS] = "save-credentials",
    [HOST_SAVE_KEYS] = "save-keys",
    [HOST_SAVE_DATA_KEYS] = "save-data-keys",
    [HOST_CREATE_KEYS] = "create-keys",
    [HOST_DROP_CERTIFICATE] = "drop-certificate",
    [HOST_DROP_IDENTITY] = "drop-identity",
    [HOST_DROP_RUNTIME] = "drop-runtime",
    [HOST_DROP_FILES] = "drop-files",
    [HOST_STAGE_STORE] = "stage-store",
    [HOST_SET_STORE_ASIDE] = "set-store-aside",
    [HOST_INSTALL_STORE] = "install-store",
    [HOST_REFOUND_STORE] = "refound-store",
    [HOST_DROP_STORE] = "drop-store",
    [HOST_STOP_SERVICE] = "stop-service",
    [HOST_DISABLE_SERVICE] = "disable-service",
    [HOST_LEAVE] = "leave",
    [HOST_DROP_BACKUPS] = "drop-backups",
    [HOST_CLEAN_NODE] = "clean-node",
    [HOST_START_NODE] = "start-node",
    [HOST_STOP_NODE] = "stop-node",
    [HOST_START_SERVER] = "start-server",
    [HOST_STOP_SERVER] = "stop-server",
    [HOST_KILL_SERVER] = "kill-server",
    [HOST_ASK_MEMBERSHIP] = "ask-membership",
    [HOST_READY] = "ready",
    [HOST_WARN] = "warn",
    [HOST_GIVE_UP] = "give-up",
};

void host_plan_add(struct host_plan *plan, struct host_action action)
{
    ASSERT(plan->refusal == NULL);
    ASSERT(plan->n_actions < HOST_ACTIONS_MAX);
    plan->actions[plan->n_actions++] = action;
}

bool host_plan_has(const struct host_plan *plan, enum host_action_kind kind)
{
    return host_plan_has_before(plan, plan->n_actions, kind);
}

bool host_plan_has_before(const struct host_plan *plan, size_t end, enum host_action_kind kind)
{
    for (size_t i = 0; i < end; i++) {
        if (plan->actions[i].kind == kind) {
            return true;
        }
    }
    return false;
}

const char *host_action_name(enum host_action_kind kind)
{
    return names[kind];
}
