/* life.c - see life.h. */
#include "tests/cluster/hosts/life.h"

static const char *url_of(struct arena *a, const char *name)
{
    return str_printf(a, "https://%s:6443", name);
}

struct cluster_record *life_record(struct arena *a, size_t n)
{
    struct cluster_record *record =
        record_parse(a, slice_str("{\"id\":\"x\",\"serviceRanges\":\"10.96.0.0/16\","
                                  "\"domain\":\"d\",\"names\":\"api.example\",\"founded\":1}"));
    for (size_t i = 0; i < n; i++) {
        struct server_entry *server = record_add_server(a, record);
        server->name = server->member = str_printf(a, "%c", (int)('a' + i));
        server->url = url_of(a, server->name);
        server->enrolled = true;
    }
    return record;
}

struct cluster_record *life_restored(struct arena *a, const struct cluster_record *parent,
                                     const char *by, int64_t time_s, bool forced)
{
    struct cluster_record *record = record_copy(a, parent);
    history_begin(a, record, &(struct history_start){by, by, time_s, .forced = forced});
    record->restored = false;
    return record_copy(a, record);
}

struct host_state life_server(struct arena *a, const char *name,
                              const struct cluster_record *record)
{
    struct host_state state = host_state_empty(a);
    state.identity.name = state.store_member = name;
    state.identity.role = "server";
    state.record = record;
    state.served = service_note_for(a, NULL, record);
    state.authority = "ca";
    state.has_store = state.has_keys = state.has_served = true;
    state.has_host_key = state.has_credentials = state.has_flags = true;
    return state;
}

struct server_probe life_answer(struct arena *a, const char *name,
                                const struct cluster_record *record, struct server_report **out)
{
    struct server_report *report = xarena_calloc(a, 1, sizeof(*report));
    ASSERT(shape_decode(a, report_shape, NULL, report));
    report->member = name;
    report->has_leader = report->leads = true;
    report->record = *record;
    report->served = service_note_for(a, NULL, record);
    report->time_s = LIFE_NOW_S;
    for (size_t i = 0; i < record->n_servers; i++) {
        const char *id = record->servers[i].member;
        report->members[report->n_members++] =
            (struct store_member){.id = id, .name = id, .peer_url = id};
    }
    if (out != NULL) {
        *out = report;
    }
    return (struct server_probe){
        .url = url_of(a, name), .outcome = CALL_ANSWERED, .error = "", .report = report};
}

struct server_probe life_silence(struct arena *a, const char *name, enum call_outcome outcome)
{
    return (struct server_probe){.url = url_of(a, name), .outcome = outcome, .error = "error"};
}

const char *life_text(struct arena *a, const struct host_plan *plan)
{
    const char *names[HOST_ACTIONS_MAX + 1] = {0};
    for (size_t i = 0; i < plan->n_actions; i++) {
        names[i] = host_action_name(plan->actions[i].kind);
    }
    return plan->refusal != NULL ? str_printf(a, "refused: %s", plan->refusal)
                                 : str_join(a, names, " ");
}
