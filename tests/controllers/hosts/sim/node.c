/* node.c - as tools/lib/host/node_client.c, with a kubelet that only registers and reports. */
#include "controllers/hosts/follow.h"
#include "tests/controllers/hosts/sim/sim.h"

#define HEARTBEAT_MS 2000u
#define POLL_MS 10000u

static struct follow_view view_of(const struct sim_host *h)
{
    const struct disk *disk = &h->disk;
    bool is_server = str_eq(disk->identity.role, "server");
    return (struct follow_view){
        .role = is_server ? FOLLOW_AS_SERVER : FOLLOW_AS_WORKER,
        .name = disk->identity.name,
        .cluster = disk->record != NULL ? disk->record->id : NULL,
        .own_url = is_server ? disk->own_url : NULL,
        .current = h->node_url,
        .host_copy = disk->record,
        .node_copy = disk->node_copy,
        .running = h->node_record,
    };
}

void node_start(struct sim *s, struct sim_host *h)
{
    const struct follow_view view = view_of(h);
    const char *url = follow_first_servers(s->arena, &view).url;
    h->node = (struct child){{.runs = true}, ++s->serial};
    h->node_record = follow_record(&view);
    h->node_url = url;
    h->poll_ms = s->now_ms;
    if (url == NULL) {
        child_end(s, h, &h->node, 1);
    }
}

/* A server's node gets its certificate as the administrator. */
static void get_certificate(struct sim *s, struct sim_host *h, struct arena *a)
{
    const struct follow_view view = view_of(h);
    uint64_t run = h->node.run;
    STRINGS_EACH (url, follow_search_order(a, &view)) {
        struct call call = {h, *url, .history = h->node_record};
        if (h->node.run == run && h->disk.certified == NULL &&
            call_join(s, a, &call, view.name, false) != NULL && h->node.run == run) {
            h->disk.certified = view.name;
            h->disk.has_credentials = true;
        }
    }
}

static void execute(struct sim *s, struct sim_host *h, const struct follow_action *action)
{
    switch (action->kind) {
    case FOLLOW_SAVE_HOST_COPY:
        judge_record_change(s, h, action->record);
        h->disk.record = record_copy(s->arena, action->record);
        break;
    case FOLLOW_SAVE_NODE_COPY:
        h->disk.node_copy = record_copy(s->arena, action->record);
        break;
    case FOLLOW_USE_SERVERS:
        h->node_url = action->url != NULL ? str_copy(s->arena, action->url) : h->node_url;
        break;
    case FOLLOW_RESTART:
        sim_trace(s, h, "node: restarts");
        node_start(s, h);
        break;
    }
}

static void poll_record(struct sim *s, struct sim_host *h, struct arena *a)
{
    const struct follow_view view = view_of(h);
    struct server_probe probes[RECORD_SERVERS_MAX];
    size_t n = 0;
    STRINGS_EACH (url, follow_search_order(a, &view)) {
        if (n == 0 || !follow_is_satisfied(&view, &probes[n - 1])) {
            probes[n++] = call_status(s, a, (struct call){h, *url, .as_node = true});
        }
    }
    const struct follow_plan plan = follow_plan(a, &view, probes, n);
    h->poll_ms = s->now_ms + POLL_MS;
    for (size_t i = 0; i < plan.n && (i == 0 || sim_survives(s, h, &h->node)); i++) {
        execute(s, h, &plan.actions[i]);
    }
}

static bool report(struct sim *s, struct sim_host *h, struct arena *a)
{
    struct call call = {h, h->node_url, .history = h->node_record, .as_node = true};
    if (!call_reaches_store(s, a, &call)) {
        h->acts_in = NULL;
        return false;
    }
    struct log *log = call.server->disk.store.log;
    size_t index = name_index(h->disk.certified);
    const struct named *named = &log->head->names[index];
    if (named->node_uid == NULL || named->node_machine.id != h->machine_id ||
        named->node_machine.address != h->address) {
        struct data *data = store_edit(s, log);
        data->names[index].has_role &= named->node_uid != NULL;
        data->names[index].node_uid =
            named->node_uid != NULL ? named->node_uid : sim_unique(s, "uid");
        data->names[index].node_machine = host_place(h);
        store_commit(s, log, data);
    }
    log->heard_ms[index] = s->now_ms;
    judge_node_acts(s, h, log);
    return true;
}

void node_tick(struct sim *s, struct sim_host *h, struct arena *a)
{
    if (!h->node.facts.runs || s->now_ms % HEARTBEAT_MS != 0) {
        return;
    }
    if (h->disk.certified == NULL) {
        get_certificate(s, h, a);
    } else if (!report(s, h, a) || s->now_ms >= h->poll_ms) {
        poll_record(s, h, a);
    }
}
