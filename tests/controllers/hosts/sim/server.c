/* server.c - as tools/lib/host/server. Others may act between a read and its actions. */
#include "controllers/hosts/wishes.h"
#include "tests/controllers/hosts/sim/sim.h"

#define QUIET_PASS_MS 4000u /* between two passes over the same data, to save time */

/* One pass of the controller, or one request. */
struct pass {
    struct sim *s;
    struct sim_host *host;
    struct arena *arena;
    uint64_t run;
    const struct data *read; /* with what this pass has written since */
    struct cluster_view view;
};

static void fail_start(struct sim *s, struct sim_host *h, const char *error)
{
    sim_trace(s, h, "server: %s", error);
    h->server_error = str_copy(s->arena, error);
    child_end(s, h, &h->server, 1);
}

struct sim_host *server_running_twin(struct sim *s, const struct sim_host *h)
{
    EACH_HOST (other, s) {
        if (other != h && other->server.facts.runs && other->disk.store.log == h->disk.store.log &&
            other->disk.store.member == h->disk.store.member) {
            return other;
        }
    }
    return NULL;
}

/* Nobody can tell a sole voter from a copy with its machine id: each is a cluster of its own. */
static bool is_sole_twin(struct sim *s, const struct sim_host *h)
{
    const struct store *store = &h->disk.store;
    const struct data *data = store->data;
    bool is_sole = data != NULL;
    for (size_t i = 0; is_sole && i < data->n_members; i++) {
        is_sole = data->members[i].learner != str_eq(data->members[i].id, store->member);
    }
    return is_sole && (data != store->log->head ||
                       (data->n_members == 1 && server_running_twin(s, h) != NULL));
}

void server_start(struct sim *s, struct sim_host *h, struct store new_member)
{
    struct disk *disk = &h->disk;
    ASSERT(!h->server.facts.runs);
    h->server = (struct child){{.runs = true}, ++s->serial};
    h->server_address = h->address;
    h->server_error = NULL;
    h->memory = (struct membership_memory){0};
    h->reconciled = NULL;
    if (disk->store.log == NULL && new_member.log == NULL && disk->record != NULL) {
        fail_start(s, h, "the directory has the keys of a cluster, but no store");
        return;
    }
    if (disk->store.log != NULL && !disk->has_keys) {
        fail_start(s, h, NO_KEYS);
        return;
    }
    disk->authority = disk->has_keys ? disk->authority : sim_unique(s, "ca");
    disk->has_keys = true;
    disk->own_url = host_url(s->arena, h->address, false);
    if (disk->store.log == NULL) {
        disk->store = new_member.log != NULL
                          ? new_member
                          : store_found(s, NULL, host_url(s->arena, h->address, true), 0);
    }
    if (is_sole_twin(s, h)) {
        sim_trace(s, h, "is the copy of a sole server, which its operator wipes");
        host_replace_disk(s, h, disk_empty(s));
    } else if (server_running_twin(s, h) != NULL) {
        fail_start(s, h, "another process runs as this member");
    }
    store_settle(s);
}

/* --- views and plans --- */

static bool is_alive(const struct pass *p)
{
    return p->host->server.run == p->run && store_has_leader(p->host);
}

static struct pass *begin_pass(struct sim *s, struct sim_host *h, struct arena *a)
{
    struct pass *p = xarena_calloc(a, 1, sizeof(*p));
    const struct store *store = &h->disk.store;
    *p = (struct pass){s, h, a, h->server.run, store->data, {.record = store->data->record}};
    p->view.n_members = store->data->n_members;
    memcpy(p->view.members, store->data->members, sizeof(store->data->members));
    p->view.self = (struct server_entry){.name = h->disk.identity.name,
                                         .url = h->disk.own_url,
                                         .member = store->member,
                                         .version = "1",
                                         .enrolled = true};
    p->view.peer_url = host_url(a, h->server_address, true);
    p->view.leads = store->log->leader == h;
    s->n_requests++;
    return p;
}

static struct name_view view_of_name(struct arena *a, const struct data *data, const char *name)
{
    const struct named *named = &data->names[name_index(name)];
    struct name_view view = {
        holder_decode(a, named->key, named->details),
        {named->node_uid != NULL ? NODE_PRESENT : NODE_ABSENT, named->node_uid, named->has_role,
         named->node_machine},
    };
    view.holder.revision = named->revision;
    return view;
}

static void ask_server(struct pass *p, size_t i)
{
    const struct call call = {p->host, .url = p->view.record->servers[i].url};
    p->view.servers[i].report = call_status(p->s, p->arena, call).report;
}

static bool act_on_name(const struct pass *p, struct data *data,
                        const struct membership_action *action)
{
    struct arena *a = p->s->arena;
    size_t index = name_index(action->name);
    struct named *named = &data->names[index];
    if (action->kind == MEMBERSHIP_LABEL_NODE) {
        named->has_role = named->node_uid != NULL;
        return named->has_role;
    }
    if (action->kind == MEMBERSHIP_DELETE_NODE) {
        named->node_uid = str_eq(str_or(named->node_uid, ""), action->uid) ? NULL : named->node_uid;
        return true;
    }
    bool is_unchanged = named->revision == p->read->names[index].revision &&
                        data->record_revision == p->read->record_revision;
    named->key = str_copy(a, action->holder->key);
    named->details = str_copy(a, holder_details(p->arena, action->holder));
    named->revision = data->revision;
    return is_unchanged;
}

static bool act(struct pass *p, const struct membership_action *action)
{
    struct sim *s = p->s;
    struct log *log = p->host->disk.store.log;
    if (action->member != NULL) {
        return store_change_member(s, log, action);
    }
    struct data *data = store_edit(s, log);
    struct data *known = arena_dup(p->arena, p->read, sizeof(*known));
    if (action->kind != MEMBERSHIP_WRITE_RECORD) {
        if (!act_on_name(p, data, action)) {
            return false;
        }
        known->names[name_index(action->name)].revision =
            action->kind == MEMBERSHIP_WRITE_HOLDER
                ? data->revision
                : known->names[name_index(action->name)].revision;
    } else if (data->record_revision == known->record_revision) {
        known->record = data->record = record_copy(s->arena, action->record);
        known->record_revision = data->record_revision = data->revision;
    } else {
        return false;
    }
    p->read = known;
    store_commit(s, log, data);
    return true;
}

/* Returns how many actions are done, or SIZE_MAX if the server has ended. */
static size_t execute(struct pass *p, const struct membership_plan *plan)
{
    static const char *const names[] = {"write-record", "write-holder", "add-learner",
                                        "promote",      "move-member",  "remove-member",
                                        "delete-node",  "label-node"};
    for (size_t i = 0; i < plan->n_actions; i++) {
        const struct membership_action *action = &plan->actions[i];
        sim_race(p->s);
        bool is_done = is_alive(p) && act(p, action);
        sim_trace(p->s, p->host, "server: %s %s%s %s", names[action->kind],
                  str_or(action->name, str_or(action->member, "")), is_done ? "" : " fails",
                  str_or(action->note, ""));
        if (p->host->server.run != p->run || !sim_survives(p->s, p->host, &p->host->server)) {
            return SIZE_MAX;
        }
        if (!is_done && !action->optional) {
            return i;
        }
    }
    return plan->n_actions;
}

/* --- the process --- */

/* The first start after `restore --copy`. */
static const struct cluster_record *finish_copy(struct sim *s, struct sim_host *h)
{
    struct log *log = h->disk.store.log;
    const struct cluster_record *copy = h->disk.record;
    const struct cluster_record *stored = log->head->record;
    if (copy == NULL || !copy->restored || stored == NULL ||
        !str_eq(stored->id, copy->history.copy_of)) {
        return stored;
    }
    struct data *data = store_edit(s, log);
    struct cluster_record *record = record_copy(s->arena, copy);
    record->restored = false;
    memset(data->names, 0, sizeof(data->names));
    data->record = record;
    store_commit(s, log, data);
    return record;
}

static void open_api(struct sim *s, struct sim_host *h)
{
    struct arena *a = s->arena;
    struct disk *disk = &h->disk;
    const struct cluster_record *stored = finish_copy(s, h);
    struct cluster_record *record = record_copy(a, stored != NULL ? stored : disk->record);
    if (record == NULL) {
        const struct cluster_wishes wishes = {.has_nodes = true};
        record = wishes_seed(a, &wishes,
                             (struct record_seed){disk->authority, sim_clock_s(s, h), true, true});
        ASSERT(wishes_apply(a, &wishes, record) == NULL);
    }
    history_carry(record, disk->record);
    const char *refusal = disk->record != NULL && !str_eq(disk->record->id, record->id)
                              ? OTHER_CLUSTER
                              : history_check_store(record, disk->record);
    if (refusal != NULL) {
        fail_start(s, h, refusal);
        return;
    }
    judge_server_opens(s, h, record);
    struct data *data = store_edit(s, disk->store.log);
    if (stored == NULL || !shape_equal(a, record_shape, stored, record)) {
        record->generation++;
        data->record = record;
        data->record_revision = data->revision;
    }
    for (size_t i = 0; i < data->n_members; i++) {
        data->members[i].name =
            str_eq(data->members[i].id, disk->store.member) ? "run" : data->members[i].name;
    }
    store_commit(s, disk->store.log, data);
    if (!sim_survives(s, h, &h->server)) {
        return;
    }
    disk->record = record;
    if (sim_survives(s, h, &h->server)) {
        h->settings = record;
        sim_trace(s, h, "server: serves %s in %s", record->id, history_name(a, record));
    }
}

static void reconcile(struct sim *s, struct sim_host *h, struct arena *a)
{
    struct pass *p = begin_pass(s, h, a);
    const struct cluster_record *record = p->view.record;
    for (size_t i = 0; p->view.leads && i < record->n_servers; i++) {
        struct name_view *name = xarena_alloc(a, sizeof(*name));
        const struct server_entry *entry = &record->servers[i];
        *name = view_of_name(a, p->read, entry->name);
        p->view.servers[i] =
            (struct server_view){NULL, name->node, entry->leaving ? &name->holder : NULL};
    }
    for (size_t i = 0; i < record->n_servers; i++) {
        if (membership_needs_report(&p->view, i)) {
            ask_server(p, i);
        }
    }
    struct membership_plan plan;
    membership_pass(a, &p->view, true, s->now_ms, &h->memory, &plan);
    h->reconciled = plan.n_actions == 0 ? p->read : NULL;
    if (execute(p, &plan) != SIZE_MAX) {
        h->disk.record = p->read->record;
    }
}

static bool has_changed(const struct data *x, const struct data *y)
{
    bool differs = x == NULL || x->record != y->record || x->n_members != y->n_members;
    for (size_t i = 0; !differs && i < NAMES; i++) {
        const struct named *was = &x->names[i];
        const struct named *is = &y->names[i];
        differs = was->revision != is->revision || was->node_uid != is->node_uid ||
                  was->has_role != is->has_role || was->node_machine.id != is->node_machine.id ||
                  was->node_machine.address != is->node_machine.address;
    }
    return differs;
}

void server_tick(struct sim *s, struct sim_host *h, struct arena *a)
{
    if (!h->server.facts.runs || h->is_passing) {
        return;
    }
    h->is_passing = true;
    if (store_shows_removal(s, h)) {
        sim_trace(s, h, "server: its member was removed");
        child_end(s, h, &h->server, HOST_EXIT_REMOVED);
    } else if (store_has_leader(h) && h->settings == NULL) {
        open_api(s, h);
    } else if (store_has_leader(h) &&
               (has_changed(h->reconciled, h->disk.store.data) ||
                (h->disk.store.log->leader == h && s->now_ms % QUIET_PASS_MS == 0))) {
        reconcile(s, h, a);
    }
    h->is_passing = false;
}

/* --- calls --- */

static bool end_call(struct call *call, int code, enum call_outcome outcome)
{
    call->code = code;
    call->outcome = outcome;
    return outcome == CALL_ANSWERED;
}

static bool connect_call(struct sim *s, struct call *call)
{
    const struct disk *disk = &call->from->disk;
    call->server = NULL;
    EACH_HOST (h, s) {
        const char *at = strstr(call->url, h->address);
        call->server = at != NULL && at[strlen(h->address)] == ':' ? h : call->server;
    }
    if (call->server == NULL || !hosts_connect(call->from, call->server)) {
        return end_call(call, 0, CALL_SILENT);
    }
    if (call->server->settings == NULL) {
        return end_call(call, 0, CALL_PORT_CLOSED);
    }
    const char *authority =
        call->token != NULL ? call->token->authority : str_or(call->authority, disk->authority);
    call->caller = (struct caller){CALLER_ADMINISTRATOR, "", "", 0, false};
    if (call->token != NULL) {
        call->caller.kind = call->token->for_server ? CALLER_SERVER_TOKEN : CALLER_WORKER_TOKEN;
        call->caller.token_revision = call->token->revision;
        call->caller.has_proof = call->token->for_server;
    } else if (call->authority == NULL && (call->as_node || !disk->has_keys)) {
        call->caller = (struct caller){CALLER_JOINED_NODE, disk->certified, disk->key, 0, false};
    }
    return authority == call->server->disk.authority && call->caller.name != NULL
               ? end_call(call, 200, CALL_ANSWERED)
               : end_call(call, 0, CALL_UNTRUSTED);
}

static bool check_holder(struct arena *a, struct call *call)
{
    if (call->caller.kind != CALLER_JOINED_NODE) {
        return true;
    }
    const struct name_view name = view_of_name(a, call->server->disk.store.data, call->caller.name);
    return admit_request(a, &call->caller, &name.holder).code == 0 ||
           (store_has_leader(call->server) ? end_call(call, 401, CALL_REMOVED)
                                           : end_call(call, 503, CALL_FAILED));
}

static bool reach_store(struct sim *s, struct arena *a, struct call *call, bool hears_removed)
{
    if (!connect_call(s, call)) {
        return false;
    }
    const struct sim_host *server = call->server;
    if (!history_accepts(a, server->settings,
                         call->history != NULL ? history_name(a, call->history) : NULL)) {
        return end_call(call, 421, CALL_OTHER_HISTORY);
    }
    if (call->token != NULL && !writes_has(&server->disk.store.data->writes, call->token->write)) {
        return end_call(call, 401, CALL_UNAUTHORIZED);
    }
    return (hears_removed || check_holder(a, call)) &&
           (store_has_leader(server) || end_call(call, 503, CALL_FAILED));
}

bool call_reaches_store(struct sim *s, struct arena *a, struct call *call)
{
    return reach_store(s, a, call, false);
}

struct server_probe call_status(struct sim *s, struct arena *a, struct call call)
{
    if (!connect_call(s, &call) || !check_holder(a, &call)) {
        return (struct server_probe){.url = call.url, call.outcome, "no report", NULL};
    }
    const struct sim_host *h = call.server;
    const struct data *data = h->disk.store.data;
    struct server_report *report = xarena_alloc(a, sizeof(*report));
    *report = (struct server_report){
        .member = h->disk.store.member,
        .has_leader = store_has_leader(h),
        .leads = h->disk.store.log->leader == h,
        .n_members = data->n_members,
        .record = *h->disk.record,
        .served = h->disk.served,
        .refusal = "",
        .committed_index = data->revision,
        .time_s = sim_clock_s(s, h),
    };
    memcpy(report->members, data->members, sizeof(data->members));
    return (struct server_probe){.url = call.url, CALL_ANSWERED, "", report};
}

static bool carry_out(struct pass *p, struct call *call, struct admit_refusal refusal,
                      const struct membership_plan *plan)
{
    sim_require(p->s, refusal.code == 0 || plan->n_actions == 0, p->host,
                "a route that refuses changes nothing");
    size_t done = execute(p, plan);
    if (refusal.code != 0) {
        sim_trace(p->s, p->host, "server: %d %s", refusal.code, refusal.message);
        call->from->refusal = str_copy(p->s->arena, refusal.message);
    }
    if (done == SIZE_MAX || !hosts_connect(call->from, p->host)) {
        return end_call(call, 0, CALL_SILENT);
    }
    int code = done < plan->n_actions ? (done > 0 ? 500 : 503)
               : refusal.code != 0    ? refusal.code
                                      : 200;
    return end_call(call, code,
                    code == 200                  ? CALL_ANSWERED
                    : code == 401 || code == 410 ? CALL_REMOVED
                    : code < 500                 ? CALL_REFUSED
                                                 : CALL_FAILED);
}

const struct cluster_record *call_join(struct sim *s, struct arena *a, struct call *call,
                                       const char *name, bool as_server)
{
    const struct join_request request = {name,
                                         call->key != NULL ? call->key : host_key(s, call->from),
                                         as_server, host_place(call->from)};
    if (!call_reaches_store(s, a, call)) {
        return NULL;
    }
    struct pass *p = begin_pass(s, call->server, a);
    const struct name_view view = view_of_name(a, p->read, name);
    const struct server_entry *entry = record_server(p->view.record, name);
    if (entry != NULL && as_server) {
        ask_server(p, (size_t)(entry - p->view.record->servers));
    }
    struct membership_plan plan;
    const struct admit_refusal refusal =
        admit_join(a, &p->view, &call->caller, &request, &view, &plan);
    if (refusal.code == 0 && as_server) { /* it takes the place of a server that is down */
        call->server->disk.store.log->may_remove[name_index(name)] = true;
    }
    return carry_out(p, call, refusal, &plan) ? p->read->record : NULL;
}

void call_members(struct sim *s, struct arena *a, struct call *call, struct parcel *parcel)
{
    struct sim_host *from = call->from;
    const struct member_request request = {
        from->disk.identity.name,         host_key(s, from), host_url(a, from->address, false),
        host_url(a, from->address, true), host_place(from),  sim_unique(s, "m")};
    if (call_reaches_store(s, a, call)) {
        struct pass *p = begin_pass(s, call->server, a);
        const struct name_view name = view_of_name(a, p->read, request.name);
        parcel->member = (struct store){call->server->disk.store.log, request.new_member, NULL};
        parcel->authority = call->server->disk.authority;
        for (size_t i = 0; i < p->view.record->n_servers; i++) {
            const struct server_entry *entry = &p->view.record->servers[i];
            if (admit_is_predecessor(entry, &request)) {
                ask_server(p, i);
                parcel->member.log->may_remove[name_index(entry->name)] = true;
            }
        }
        struct membership_plan plan;
        const struct admit_refusal refusal =
            admit_member(a, &p->view, &request, &name.holder, &plan);
        (void)carry_out(p, call, refusal, &plan); /* the outcome says it */
    }
    const struct data *data = call->outcome == CALL_ANSWERED ? parcel->member.log->head : NULL;
    parcel->answer =
        (struct membership_answer){call->outcome, "no member", data != NULL ? data->members : NULL,
                                   data != NULL ? data->n_members : 0};
}

bool call_remove(struct sim *s, struct arena *a, struct call *call,
                 const struct remove_request *request, bool *gone)
{
    if (!call_reaches_store(s, a, call)) {
        return false;
    }
    struct pass *p = begin_pass(s, call->server, a);
    const struct name_view name = view_of_name(a, p->read, request->name);
    for (size_t i = 0; i < p->view.record->n_servers; i++) {
        if (!str_eq(p->view.record->servers[i].name, request->name)) {
            ask_server(p, i);
        }
    }
    struct membership_plan plan;
    const struct admit_refusal refusal =
        admit_remove(a, &p->view, &call->caller, request, &name, &plan, gone);
    call->server->disk.store.log->may_remove[name_index(request->name)] |= plan.n_actions > 0;
    return carry_out(p, call, refusal, &plan);
}

bool call_check_in(struct sim *s, struct arena *a, struct call *call,
                   const struct check_in *request, struct check_in_answer *answer)
{
    if (!reach_store(s, a, call, true)) {
        return false;
    }
    struct pass *p = begin_pass(s, call->server, a);
    const struct name_view name = view_of_name(a, p->read, request->name);
    struct membership_plan plan;
    const struct admit_refusal refusal =
        presence_judge(a, &p->view, &call->caller, request, &name, &plan, answer);
    return carry_out(p, call, refusal, &plan);
}
