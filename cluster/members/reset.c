/* reset.c - see reset.h. */
#include "cluster/members/reset.h"

#define NOTHING "this data directory belongs to no cluster, or needs sudo"

bool reset_is_needed(const struct host_state *state)
{
    return host_has_joined(state) || state->record != NULL || state->authority[0] != '\0' ||
           state->has_host_key || state->unfinished != TASK_NONE ||
           host_unread_error(state) != NULL;
}

bool reset_knows_standing(const struct host_state *state)
{
    return state->unread[STATE_IDENTITY] == NULL && state->unread[STATE_RECORD] == NULL &&
           state->unread[STATE_SERVED] == NULL && state->unread[STATE_MACHINE] == NULL;
}

/* Whether the host has to ask its cluster to remove it. A sole server has nobody to ask. A removal
 * goes by name, so a clone might remove its original, and a host that was already removed its
 * successor. A host that cannot rule out being one of these therefore does not ask. */
static bool has_to_leave(const struct host_state *state)
{
    return reset_knows_standing(state) && host_has_joined(state) && !state->is_clone &&
           !host_was_removed(state) && (!host_is_server(state) || host_knows_other_servers(state));
}

static bool may_be_only_copy(const struct host_state *state)
{
    enum host_phase phase = host_phase_of(state);
    bool has_others = host_has_joined(state) && host_knows_other_servers(state);
    return (state->has_store || state->record != NULL) && phase != PHASE_HALF_JOINED &&
           (!host_has_joined(state) || host_is_server(state)) && !has_others;
}

/* The store is deleted before the keys and settings, so a reset that is cut short leaves nothing
 * that could serve. host.json is deleted after the pods, so its absence tells a repeated reset that
 * the node is clean. */
struct host_plan reset_plan(const struct host_state *state, bool force)
{
    struct host_plan plan = {0};
    bool resumes = state->unfinished == TASK_RESET;
    if (!reset_is_needed(state)) {
        plan.refusal = NOTHING;
        return plan;
    }
    if (!resumes && !force && may_be_only_copy(state)) {
        plan.refusal =
            "nothing was reset: this may be the only copy of the cluster. Add --force to go on.";
        return plan;
    }
    if (!resumes && !force && !reset_knows_standing(state)) {
        plan.refusal = "nothing was reset: without that file, this host cannot tell its cluster "
                       "that it leaves. Repair the file, or add --force to go on.";
        return plan;
    }
    if (!resumes && has_to_leave(state)) {
        HOST_PLAN(&plan, HOST_LEAVE, .may_fail = force);
    }
    HOST_PLAN(&plan, HOST_DISABLE_SERVICE);
    /* This comes before the note, so a reset that is cut short here asks the cluster again. */
    if (!resumes && (has_to_leave(state) || host_phase_of(state) == PHASE_REMOVED)) {
        HOST_PLAN(&plan, HOST_DROP_BACKUPS, .may_fail = force);
    }
    /* The note may fail, because a full disk has no room for it until the reset has freed some. */
    HOST_PLAN(&plan, HOST_MARK, .task = TASK_RESET, .may_fail = true);
    if (host_may_have_pods(state)) {
        HOST_PLAN(&plan, HOST_CLEAN_NODE, .may_fail = force);
    }
    HOST_PLAN(&plan, HOST_DROP_STORE);
    HOST_PLAN(&plan, HOST_DROP_IDENTITY);
    HOST_PLAN(&plan, HOST_DROP_RUNTIME, .may_fail = force);
    HOST_PLAN(&plan, HOST_DROP_FILES);
    HOST_PLAN(&plan, HOST_MARK, .task = TASK_NONE);
    return plan;
}

/* The data directory of a plain `server` has no service and no pods, so this plan has nothing
 * to stop or remove there. */
struct host_plan reset_plan_keeping_data(const struct host_state *state, bool force)
{
    struct host_plan plan = {0};
    if (!reset_is_needed(state)) {
        plan.refusal = NOTHING;
        return plan;
    }
    HOST_PLAN(&plan, HOST_DISABLE_SERVICE);
    if (host_may_have_pods(state)) {
        HOST_PLAN(&plan, HOST_CLEAN_NODE, .may_fail = force);
    }
    return plan;
}
