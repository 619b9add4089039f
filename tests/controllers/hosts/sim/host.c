/* host.c - as tools/lib/host: state.c, execute.c, supervisor.c and check_in.c. And systemd. */
#include "tests/controllers/hosts/sim/sim.h"

#define RESTART_MS 2000u
#define LONE_PEER "https://127.0.0.1:2380"

const char *host_url(struct arena *a, const char *address, bool of_peer)
{
    return str_printf(a, "https://%s:%s", address, of_peer ? "2380" : "6443");
}

struct machine host_place(const struct sim_host *h)
{
    return (struct machine){.id = h->machine_id, .address = h->address};
}

struct disk disk_empty(struct sim *s)
{
    const struct host_state empty = host_state_empty(s->arena);
    struct disk disk = {.identity = empty.identity, .served = empty.served, .runs_node = true};
    ASSERT(shape_decode(s->arena, identity_shape, NULL, &disk.place));
    return disk;
}

struct host_state host_state_of(struct arena *a, const struct sim_host *h)
{
    (void)a;
    const struct disk *disk = &h->disk;
    struct host_state state = {
        .identity = disk->identity,
        .record = disk->record,
        .served = disk->served,
        .unfinished = disk->task,
        .has_store = disk->store.log != NULL,
        .store_member = str_or(disk->store.member, ""),
        .authority = str_or(disk->authority, ""),
        .has_keys = disk->has_keys,
        .has_served = disk->own_url != NULL,
        .has_host_key = disk->key != NULL,
        .has_credentials = disk->has_credentials,
        .has_flags = disk->has_flags,
        .runs_node = disk->runs_node,
    };
    state.is_clone = host_has_joined(&state) && identity_is_copy(&disk->place, host_place(h));
    return state;
}

const char *host_key(struct sim *s, struct sim_host *h)
{
    h->disk.key = h->disk.key != NULL ? h->disk.key : sim_unique(s, "key");
    return h->disk.key;
}

/* --- processes --- */

/* A negative status: its parent has stopped it. */
void child_end(struct sim *s, struct sim_host *h, struct child *child, int status)
{
    *child = (struct child){{.has_ended = child->facts.runs && status >= 0, .status = status}, 0};
    if (child == &h->server) {
        h->settings = NULL;
        store_settle(s);
    } else {
        h->acts_in = NULL;
    }
}

static void end_supervisor(struct sim *s, struct sim_host *h)
{
    h->supervises = false;
    h->run = 0;
    h->restart_ms = s->now_ms + RESTART_MS;
    child_end(s, h, &h->server, -1);
    child_end(s, h, &h->node, -1);
}

void host_stop_unit(struct sim *s, struct sim_host *h)
{
    h->is_active = false;
    end_supervisor(s, h);
}

void host_start_unit(struct sim *s, struct sim_host *h)
{
    h->restart_ms = h->is_active ? h->restart_ms : s->now_ms;
    h->is_active = true;
}

void host_power_off(struct sim *s, struct sim_host *h)
{
    sim_trace(s, h, "loses its power");
    h->is_on = false;
    h->boot = 0;
    host_stop_unit(s, h);
}

void host_power_on(struct sim *s, struct sim_host *h)
{
    sim_trace(s, h, "boots");
    h->is_on = true;
    h->boot = ++s->serial;
    if (h->disk.is_enabled) {
        host_start_unit(s, h);
    }
}

void host_replace_disk(struct sim *s, struct sim_host *h, struct disk disk)
{
    const struct store stores[] = {h->disk.store, h->unmounted};
    host_power_off(s, h);
    h->disk = disk;
    h->unmounted = (struct store){0};
    h->is_unmounted = false;
    h->server_error = NULL;
    for (size_t i = 0; i < ARRAY_LEN(stores); i++) {
        judge_store_gone(s, h, &stores[i], true);
    }
    host_power_on(s, h);
}

/* --- actions --- */

static void drop_store(struct sim *s, struct sim_host *h, struct store next, bool is_asked)
{
    ASSERT(!h->server.facts.runs);
    const struct store gone = h->disk.store;
    h->disk.store = next;
    judge_store_gone(s, h, &gone, is_asked);
}

static void drop_files(struct sim *s, struct sim_host *h)
{
    const struct disk before = h->disk;
    h->disk = disk_empty(s);
    h->disk.identity = before.identity;
    h->disk.task = before.task;
    h->disk.store = before.store;
    h->disk.node_copy = before.node_copy;
    h->server_error = NULL;
}

static bool act_on_files(struct sim *s, struct sim_host *h, const struct host_action *action,
                         const struct parcel *parcel)
{
    struct disk *disk = &h->disk;
    enum host_action_kind kind = action->kind;
    if (kind == HOST_MARK) {
        disk->task = action->task;
    } else if (kind == HOST_SAVE_IDENTITY) {
        sim_keep(s, host_identity_shape, action->identity, &disk->identity, sizeof(disk->identity));
    } else if (kind == HOST_SAVE_RECORD) {
        judge_record_change(s, h, action->record);
        disk->record = record_copy(s->arena, action->record);
    } else if (kind == HOST_SAVE_SERVED) {
        sim_keep(s, service_note_shape, action->served, &disk->served, sizeof(disk->served));
    } else if (kind == HOST_SAVE_FLAGS) {
        disk->has_flags = true;
        disk->runs_node = parcel->runs_node;
    } else if (kind == HOST_SAVE_CREDENTIALS) {
        disk->authority = parcel->authority;
        disk->certified = parcel->name;
        disk->has_credentials = true;
    } else if (kind == HOST_SAVE_KEYS || kind == HOST_CREATE_KEYS) {
        disk->authority = kind == HOST_SAVE_KEYS ? parcel->authority
                          : disk->has_keys       ? disk->authority
                                                 : sim_unique(s, "ca");
        disk->has_keys = true;
    } else if (kind == HOST_DROP_CERTIFICATE) {
        disk->certified = NULL;
        disk->place = disk_empty(s).place;
    } else if (kind == HOST_DROP_IDENTITY) {
        disk->identity = disk_empty(s).identity;
    } else if (kind == HOST_DROP_FILES) {
        drop_files(s, h);
    }
    return true;
}

static bool act_on_store(struct sim *s, struct sim_host *h, const struct host_action *action,
                         const struct parcel *parcel, bool is_asked)
{
    const struct store *own = &h->disk.store;
    enum host_action_kind kind = action->kind;
    if (kind == HOST_STAGE_STORE) {
        return parcel->backup->store.data != NULL;
    }
    if (kind == HOST_REFOUND_STORE && own->data == NULL) {
        return false;
    }
    struct store next = {0};
    if (kind == HOST_REFOUND_STORE || kind == HOST_INSTALL_STORE) {
        next = store_found(s, kind == HOST_REFOUND_STORE ? own : &parcel->backup->store, LONE_PEER,
                           (int64_t)action->number);
    }
    drop_store(s, h, next, is_asked);
    return true;
}

static bool act(struct sim *s, struct sim_host *h, struct arena *a,
                const struct host_action *action, struct parcel *parcel)
{
    switch (action->kind) {
    case HOST_MARK:
    case HOST_SAVE_IDENTITY:
    case HOST_SAVE_RECORD:
    case HOST_SAVE_SERVED:
    case HOST_SAVE_FLAGS:
    case HOST_SAVE_CREDENTIALS:
    case HOST_SAVE_KEYS:
    case HOST_SAVE_DATA_KEYS:
    case HOST_CREATE_KEYS:
    case HOST_DROP_CERTIFICATE:
    case HOST_DROP_IDENTITY:
    case HOST_DROP_FILES:
        return act_on_files(s, h, action, parcel);
    case HOST_STAGE_STORE:
    case HOST_SET_STORE_ASIDE:
    case HOST_INSTALL_STORE:
    case HOST_REFOUND_STORE:
    case HOST_DROP_STORE:
        return act_on_store(s, h, action, parcel, parcel->is_forced);
    case HOST_DISABLE_SERVICE:
    case HOST_STOP_SERVICE:
        h->disk.is_enabled &= action->kind == HOST_STOP_SERVICE;
        host_stop_unit(s, h);
        break;
    case HOST_LEAVE:
        return host_remove(s, h, a, h->disk.identity.name, true) == REMOVAL_DONE;
    case HOST_DROP_RUNTIME:
        break;
    case HOST_CLEAN_NODE:
        h->disk.node_copy = NULL;
        break;
    case HOST_START_NODE:
        node_start(s, h);
        break;
    case HOST_START_SERVER:
        server_start(s, h, action->text != NULL ? parcel->member : (struct store){0});
        break;
    case HOST_STOP_NODE:
    case HOST_STOP_SERVER:
    case HOST_KILL_SERVER:
        child_end(s, h, action->kind == HOST_STOP_NODE ? &h->node : &h->server, -1);
        break;
    case HOST_ASK_MEMBERSHIP:
        call_members(s, a, &(struct call){h, action->text, .history = h->disk.record}, parcel);
        break;
    case HOST_GIVE_UP:
        end_supervisor(s, h);
        h->is_active = action->number != HOST_EXIT_REMOVED;
        break;
    case HOST_READY:
    case HOST_WARN:
        break;
    }
    return true;
}

static enum host_phase phase_of(struct arena *a, const struct sim_host *h)
{
    const struct host_state state = host_state_of(a, h);
    return host_phase_of(&state);
}

enum plan_end host_execute(struct sim *s, struct sim_host *h, struct arena *a,
                           const struct host_plan *plan, struct parcel *parcel, size_t *failed)
{
    uint64_t boot = h->boot;
    uint64_t run = h->run;
    bool is_supervisor = parcel->name == NULL;
    for (size_t i = 0; i < plan->n_actions; i++) {
        const struct host_action *action = &plan->actions[i];
        bool waits = action->kind == HOST_LEAVE || action->kind == HOST_ASK_MEMBERSHIP;
        enum host_phase before = phase_of(a, h);
        sim_trace(s, h, "%s %s", host_action_name(action->kind), str_or(action->text, ""));
        bool is_done = act(s, h, a, action, parcel);
        sim_require(s, waits || h->boot != boot || host_may_move(before, phase_of(a, h)), h,
                    str_printf(a, "a host makes only legal moves, and not from %s to %s",
                               host_phase_name(before), host_phase_name(phase_of(a, h))));
        if (h->boot != boot || (is_supervisor && h->run != run) || !sim_survives(s, h, NULL)) {
            return PLAN_CUT_SHORT;
        }
        if (!is_done && !action->may_fail) {
            *(failed != NULL ? failed : &i) = i;
            return PLAN_FAILED;
        }
    }
    return PLAN_DONE;
}

/* --- the supervisor --- */

static void start_supervisor(struct sim *s, struct sim_host *h, struct arena *a)
{
    const struct host_state state = host_state_of(a, h);
    if (!host_has_joined(&state)) { /* the unit's `up` would create a cluster */
        sim_require(s, state.unfinished != TASK_NONE || state.has_flags, h,
                    "no unit creates a cluster without its flags");
        return;
    }
    h->supervises = true;
    h->run = ++s->serial;
    h->supervision = (struct supervision){0};
    h->presence = presence_begin(&h->disk.place, host_place(h), host_is_server(&state));
    h->presence.next.name = state.identity.name;
    h->presence.next.key = host_key(s, h);
    h->presence.next.instance = sim_unique(s, "instance");
}

static void check_in(struct sim *s, struct sim_host *h, struct arena *a)
{
    uint64_t run = h->run;
    presence_prepare(&h->presence, host_place(h), s->now_ms);
    const struct cluster_record *record = h->disk.record;
    struct check_in_answer answer = {0};
    bool is_answered = false;
    bool is_misdirected = false;
    if (h->presence.due_ms == UINT64_MAX) {
        return;
    }
    STRINGS_EACH (url, record != NULL ? record_urls(a, record, h->disk.own_url) : NULL) {
        struct call call = {h, *url, .history = record};
        is_answered = is_answered ||
                      (h->run == run && call_check_in(s, a, &call, &h->presence.next, &answer));
        is_misdirected |= call.code == 421;
    }
    answer = is_answered ? answer : (struct check_in_answer){.standing = "", .epoch = -1};
    if (h->run != run) {
        return;
    }
    enum standing before = h->presence.standing;
    presence_hear(&h->presence, is_answered || is_misdirected ? &answer : NULL,
                  record != NULL ? record->epoch : 0, s->now_ms);
    h->disk.place = is_answered ? h->presence.identity : h->disk.place;
    if (before != h->presence.standing) {
        sim_trace(s, h, "checks in: %s", str_or(answer.standing, "no answer"));
    }
}

static void survey(struct sim *s, struct sim_host *h, struct arena *a, struct supervise_input *in)
{
    const struct host_state *state = in->state;
    struct server_probe *probes = xarena_calloc(a, RECORD_SERVERS_MAX, sizeof(*probes));
    bool asks = host_knows_other_servers(state) && state->has_keys;
    for (size_t i = 0; asks && i < state->record->n_servers; i++) {
        const struct server_entry *server = &state->record->servers[i];
        if (!str_eq(server->name, state->identity.name)) {
            probes[in->n_probes++] = call_status(s, a, (struct call){h, .url = server->url});
        }
    }
    in->probes = probes;
    in->surveyed = true;
    in->address = h->address;
    in->address_is_gone = in->server.runs && !str_eq(h->address, h->supervision.address);
    in->peer_url = host_url(a, h->address, true);
    in->member_name = state->identity.name;
}

static void supervise(struct sim *s, struct sim_host *h, struct arena *a)
{
    struct host_state state = host_state_of(a, h);
    state.is_clone = h->presence.standing == STANDING_COPY;
    state.is_removed = h->presence.standing == STANDING_REMOVED;
    struct supervise_input in = {.state = &state,
                                 .now_ms = s->now_ms,
                                 .wants_node = state.runs_node,
                                 .waits = h->presence.standing == STANDING_WAITS,
                                 .server = h->server.facts,
                                 .node = h->node.facts};
    h->server.facts.has_ended = h->node.facts.has_ended = false;
    const struct supervise_needs needs = supervise_needs(&h->supervision, &in);
    struct server_probe own;
    if (needs.survey) {
        survey(s, h, a, &in);
    }
    if (needs.own && h->disk.own_url != NULL) {
        own = call_status(s, a, (struct call){h, .url = h->disk.own_url});
        in.own = &own;
    }
    struct parcel parcel = {0};
    struct host_plan plan = supervise_step(a, &h->supervision, &in);
    enum plan_end end = host_execute(s, h, a, &plan, &parcel, NULL);
    if (end == PLAN_DONE && host_plan_has(&plan, HOST_ASK_MEMBERSHIP)) {
        plan = supervise_admitted(a, &h->supervision, &in, &parcel.answer);
        end = host_execute(s, h, a, &plan, &parcel, NULL);
    }
    if (end != PLAN_DONE && h->supervises && !h->is_busy) {
        end_supervisor(s, h);
    }
}

void host_tick(struct sim *s, struct sim_host *h, struct arena *a)
{
    if (h->is_active && !h->supervises && s->now_ms >= h->restart_ms) {
        start_supervisor(s, h, a);
    }
    if (h->is_stepping) {
        return;
    }
    h->is_stepping = true;
    if (h->supervises && s->now_ms >= h->presence.due_ms) {
        check_in(s, h, a);
    }
    if (h->supervises) {
        supervise(s, h, a);
    }
    h->is_stepping = false;
}
