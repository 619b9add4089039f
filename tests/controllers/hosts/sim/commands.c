/* commands.c - as the commands of tools/pintle-kube, with the I/O of tools/lib/host. */
#include <inttypes.h>

#include "controllers/hosts/copy.h"
#include "controllers/hosts/reset.h"
#include "controllers/hosts/restore.h"
#include "controllers/hosts/up_plan.h"
#include "tests/controllers/hosts/sim/sim.h"

#define VERIFY_S 30u
#define JOIN_TRIES 5u
#define REMOVAL_S 35u
#define ELECTION_S 5u

struct command {
    struct sim *s;
    struct sim_host *host;
    struct arena *arena;
    uint64_t boot;
    struct host_state state;
    struct parcel parcel;
};

static bool begin(struct command *c, struct sim *s, struct sim_host *h, const char *line)
{
    if (!h->is_on || h->is_busy || s->failed) {
        return false;
    }
    sim_trace(s, h, "$ %s", line);
    *c = (struct command){.s = s, .host = h, .arena = xarena_create(0), .boot = h->boot};
    c->state = host_state_of(c->arena, h);
    c->parcel = (struct parcel){.name = "", .runs_node = true};
    h->is_busy = true;
    s->n_requests++;
    return true;
}

static bool end(struct command *c, bool succeeded)
{
    succeeded = succeeded && c->host->boot == c->boot;
    sim_trace(c->s, c->host, "$ %s", succeeded ? "succeeds" : "fails");
    c->host->is_busy = false;
    arena_destroy(&c->arena);
    return succeeded;
}

static bool refuse(struct command *c, const char *refusal, size_t n_actions)
{
    sim_trace(c->s, c->host, "$ refuses: %s", refusal);
    c->host->refusal = str_copy(c->s->arena, refusal);
    sim_require(c->s, n_actions == 0, c->host, "a command that refuses has changed nothing");
    return end(c, false);
}

/* --- remove --- */

static struct call ask_for_removal(struct sim *s, struct sim_host *h, struct arena *a,
                                   const struct remove_request *request, bool *gone, bool *in_doubt)
{
    struct call call = {0};
    STRINGS_EACH (url, record_urls(a, h->disk.record, h->disk.own_url)) {
        const struct server_probe probe = call_status(s, a, (struct call){h, .url = *url});
        if (probe.outcome == CALL_REMOVED) {
            return (struct call){.code = 410, .outcome = CALL_REMOVED};
        }
        if (probe.report != NULL && probe.report->has_leader) {
            struct call next = {h, *url, .history = h->disk.record};
            *gone = call_remove(s, a, &next, request, gone) && *gone;
            call = next.code != 421 ? next : call;
            *in_doubt |= next.code == 0 || next.code == 500;
        }
        if (call.code != 0 && call.code < 500) {
            break;
        }
    }
    return call;
}

enum removal host_remove(struct sim *s, struct sim_host *h, struct arena *a, const char *name,
                         bool is_self)
{
    struct remove_request request = {
        name, is_self ? host_key(s, h) : "", {.id = "", .address = ""}, false};
    request.machine = is_self ? host_place(h) : request.machine;
    uint64_t boot = h->boot;
    bool gone = false;
    bool in_doubt = false;
    struct call call = {0};
    for (unsigned waited_s = 0; h->boot == boot; waited_s++) {
        call = ask_for_removal(s, h, a, &request, &gone, &in_doubt);
        request.only_waits |= call.code == 200;
        if (gone || call.code / 100 == 4 ||
            waited_s >= (request.only_waits || call.code == 503 ? REMOVAL_S : ELECTION_S)) {
            break;
        }
        sim_wait(s, 1);
    }
    if (gone || (is_self && (call.code == 404 || call.outcome == CALL_REMOVED))) {
        return REMOVAL_DONE;
    }
    if (h->boot != boot || (call.code != 409 && (request.only_waits || in_doubt))) {
        return REMOVAL_UNKNOWN;
    }
    const struct log *log = call.code == 409 ? call.server->disk.store.log : NULL;
    const struct server_entry *entry = log != NULL ? record_server(log->head->record, name) : NULL;
    sim_require(s, entry == NULL || !entry->leaving, h, "a removal that is refused leaves no mark");
    return REMOVAL_REFUSED;
}

bool command_remove(struct sim *s, struct sim_host *h, const char *name)
{
    struct command c;
    return begin(&c, s, h, str_printf(s->arena, "remove %s", name)) &&
           end(&c, host_remove(s, h, c.arena, name, false) == REMOVAL_DONE);
}

/* --- up --- */

struct up {
    struct command c;
    struct disk before;
    const struct token *token;
    struct up_facts facts;
    struct up_plan plan;
    struct up_failure failure;
    const char *key; /* in place of the host's own */
    const char *answering_url;
};

static bool is_healthy(const struct sim_host *h)
{
    bool is_server = str_eq(h->disk.identity.role, "server");
    return h->supervises && (!is_server || (h->settings != NULL && store_has_leader(h))) &&
           (!h->disk.runs_node || h->acts_in != NULL);
}

static bool verify(struct up *u)
{
    struct sim_host *h = u->c.host;
    for (unsigned i = 0; i < VERIFY_S && h->boot == u->c.boot && !is_healthy(h); i++) {
        sim_wait(u->c.s, 1);
        if (!h->supervises && i > 0) {
            return false;
        }
    }
    u->failure.is_certain = is_healthy(h);
    return is_healthy(h);
}

static const struct cluster_record *ask_to_join(struct up *u)
{
    struct command *c = &u->c;
    STRINGS_EACH (url, u->token->urls) {
        struct call call = {0};
        for (unsigned i = 0; i == 0 || (call.code == 503 && i < JOIN_TRIES); i++) {
            sim_wait(c->s, i > 0);
            if (c->host->boot != c->boot) {
                return NULL;
            }
            call = (struct call){c->host, *url, .token = u->token, .key = u->key};
            const struct cluster_record *record =
                call_join(c->s, c->arena, &call, c->parcel.name, u->token->for_server);
            if (record != NULL) {
                u->answering_url = *url;
                return record;
            }
        }
        if (call.code != 0 && call.code < 500) {
            break;
        }
    }
    return NULL;
}

/* With the certificate of the answer, which the directory may lack. */
static bool withdraw(struct up *u)
{
    struct command *c = &u->c;
    struct disk *disk = &c->host->disk;
    const struct disk kept = *disk;
    struct call call = {c->host, u->answering_url, .as_node = true};
    const struct remove_request request = {c->parcel.name, disk->key, host_place(c->host), false};
    bool gone = false;
    unsigned race_rate = c->s->race_rate;
    c->s->race_rate = 0; /* nobody may see the borrowed certificate */
    disk->authority = c->parcel.authority;
    disk->certified = c->parcel.name;
    gone = call_remove(c->s, c->arena, &call, &request, &gone) && gone;
    disk->authority = kept.authority;
    disk->certified = kept.certified;
    c->s->race_rate = race_rate;
    return gone;
}

static void drop_new_files(struct up *u)
{
    struct sim_host *h = u->c.host;
    const struct disk now = h->disk;
    host_stop_unit(u->c.s, h);
    h->disk = u->before;
    h->disk.is_enabled = now.is_enabled;
    h->disk.store = u->before.store.log != NULL ? now.store : (struct store){0};
    h->disk.record = u->before.record != NULL ? now.record : NULL;
    if (u->before.store.log == NULL && now.store.log != NULL) {
        judge_store_gone(u->c.s, h, &now.store, now.store.log->parent == NULL && u->token == NULL);
    }
}

static enum plan_end do_step(struct up *u, const struct up_steps *steps, enum up_step step)
{
    struct command *c = &u->c;
    struct sim_host *h = c->host;
    bool is_done = true;
    sim_trace(c->s, h, "up: step %d", (int)step);
    if (step == UP_ENROL) {
        return host_execute(c->s, h, c->arena, &steps->host_plan, &c->parcel, NULL);
    }
    if (step == UP_STOP || step == UP_DISABLE || step == UP_RESTART_UNIT) {
        h->disk.is_enabled &= step != UP_DISABLE;
        host_stop_unit(c->s, h);
    }
    if (step == UP_START_UNIT || step == UP_RESTART_UNIT) {
        h->disk.is_enabled |= step == UP_START_UNIT;
        host_start_unit(c->s, h);
    } else if (step == UP_VERIFY || step == UP_WITHDRAW) {
        is_done = step == UP_VERIFY ? verify(u) : withdraw(u);
    } else if (step == UP_LEAVE) {
        is_done = host_remove(c->s, h, c->arena, c->parcel.name, true) == REMOVAL_DONE;
    } else if (step == UP_DROP_NEW_FILES) {
        drop_new_files(u);
    } else if (step == UP_RESTORE_IDENTITY) {
        h->disk.identity = u->before.identity;
    } else if (step == UP_CLEAN_NODE) {
        h->disk.node_copy = NULL;
    }
    return h->boot != c->boot || !sim_survives(c->s, h, NULL) ? PLAN_CUT_SHORT
           : is_done                                          ? PLAN_DONE
                                                              : PLAN_FAILED;
}

static enum plan_end do_steps(struct up *u, struct up_steps steps)
{
    enum plan_end result = PLAN_DONE;
    for (size_t i = 0; result == PLAN_DONE && i < steps.n_steps; i++) {
        u->failure.begun |= 1u << steps.steps[i];
        if (steps.steps[i] != UP_ASK) {
            result = do_step(u, &steps, steps.steps[i]);
            continue;
        }
        const struct cluster_record *record = ask_to_join(u);
        if (u->c.host->boot != u->c.boot || !sim_survives(u->c.s, u->c.host, NULL)) {
            return PLAN_CUT_SHORT;
        }
        u->failure.has_name = record != NULL;
        u->c.state = host_state_of(u->c.arena, u->c.host);
        const struct up_steps rest =
            up_plan_joined(u->c.arena, &u->facts, &u->plan, record, "no server has let it in");
        sim_trace(u->c.s, u->c.host, "up: %s", str_or(rest.refusal, "goes on"));
        result = rest.refusal != NULL ? PLAN_FAILED : do_steps(u, rest);
    }
    return result;
}

static void undo_up(struct up *u)
{
    const struct host_state state =
        host_state_of(u->c.arena, &(struct sim_host){.disk = u->before});
    u->facts.state = &state;
    u->failure.has_store = u->c.host->disk.store.log != NULL;
    const struct up_steps undo = up_plan_undo(&u->facts, &u->plan, u->failure);
    enum plan_end result = PLAN_DONE;
    for (size_t i = 0; result == PLAN_DONE && i < undo.n_steps; i++) {
        result = do_step(u, &undo, undo.steps[i]);
        result = result == PLAN_FAILED && up_undo_goes_on(undo.steps[i], u->failure) ? PLAN_DONE
                                                                                     : result;
    }
    u->facts.state = NULL;
}

static bool names_known_server(struct arena *a, const struct token *token, const struct disk *disk)
{
    bool known = false;
    STRINGS_EACH (url, token->urls) {
        known = known || str_in(*url, record_urls(a, disk->record, NULL));
    }
    return known;
}

/* A copy drops what it has of its original only once a server has accepted its new key. */
static bool join_anew(struct up *u, const char *name)
{
    struct command *c = &u->c;
    struct sim_host *h = c->host;
    const char *key = sim_unique(c->s, "key");
    const struct host_plan plan = copy_shed(&c->state);
    c->parcel.name = name;
    u->key = key;
    bool is_done = ask_to_join(u) != NULL && h->boot == c->boot &&
                   host_execute(c->s, h, c->arena, &plan, &c->parcel, NULL) == PLAN_DONE;
    h->disk.key = is_done ? key : h->disk.key;
    return end(c, is_done) && command_up(c->s, h, u->token, name);
}

bool command_up(struct sim *s, struct sim_host *h, const struct token *token, const char *name)
{
    static const char *const no_flags[] = {NULL};
    struct up u = {.before = h->disk, .token = token, .failure.is_certain = true};
    const char *role = token == NULL ? NULL : token->for_server ? "server" : "worker";
    if (!begin(&u.c, s, h,
               str_printf(s->arena, "up --name=%s --join=%s", name, str_or(role, "")))) {
        return false;
    }
    u.c.parcel.name = host_has_joined(&u.c.state) ? h->disk.identity.name : name;
    u.c.parcel.authority = token != NULL ? token->authority : NULL;
    u.c.parcel.runs_node = h->disk.runs_node;
    u.c.parcel.is_forced = token != NULL && !s->follows_advice;
    const char *refusal = NULL;
    const struct copy_request copy = {.by_service = true,
                                      .has_token =
                                          token != NULL && token->authority == h->disk.authority,
                                      .name = name};
    enum copy_course course = copy_course_of(&u.c.state, &copy, &refusal);
    if (course != COPY_NONE) {
        return course == COPY_JOIN_ANEW ? join_anew(&u, name) : refuse(&u.c, refusal, 0);
    }
    u.facts = (struct up_facts){
        .state = &u.c.state,
        .request = {name, role,
                    .trusts_token = token != NULL && token->authority == h->disk.authority},
        .token_is_spent = token != NULL && names_known_server(u.c.arena, token, &h->disk),
        .kept = no_flags,
        .wanted = no_flags,
        .wishes.has_nodes = true,
        .runs_node = h->disk.runs_node,
        .by_service = true,
        .runs = h->supervises,
        .is_active = h->is_active,
        .is_enabled = h->disk.is_enabled,
        .is_healthy = is_healthy(h),
    };
    u.plan = up_plan(u.c.arena, &u.facts);
    if (u.plan.steps.refusal != NULL) {
        return refuse(&u.c, u.plan.steps.refusal, u.plan.steps.n_steps);
    }
    sim_require(
        s, token != NULL || !u.facts.is_healthy || !h->disk.is_enabled || u.plan.steps.n_steps == 0,
        h, "a repeated `up` does nothing");
    enum plan_end result = do_steps(&u, u.plan.steps);
    if (result == PLAN_FAILED) {
        undo_up(&u);
    }
    return end(&u.c, result == PLAN_DONE);
}

/* --- the others --- */

/* A server of this host's cluster that has a leader, or NULL. */
static struct sim_host *reach_cluster(struct command *c)
{
    const struct disk *disk = &c->host->disk;
    STRINGS_EACH (url, disk->has_keys ? record_urls(c->arena, disk->record, disk->own_url) : NULL) {
        struct call call = {c->host, *url, .history = disk->record};
        if (call_reaches_store(c->s, c->arena, &call)) {
            return call.server;
        }
    }
    return NULL;
}

const struct token *command_invite(struct sim *s, struct sim_host *h, bool for_server)
{
    struct command c;
    if (!begin(&c, s, h, "invite")) {
        return NULL;
    }
    struct sim_host *server = reach_cluster(&c);
    unsigned write = server != NULL ? store_write(s, server) : 0;
    struct token *token = write != 0 ? &s->tokens[s->n_tokens++ % KEPT_MAX] : NULL;
    if (token != NULL) {
        const struct data *data = server->disk.store.data;
        *token = (struct token){for_server, h->disk.authority,
                                record_urls(s->arena, data->record, server->disk.own_url), write,
                                data->revision};
    }
    return end(&c, token != NULL) ? arena_dup(s->arena, token, sizeof(*token)) : NULL;
}

bool command_backup(struct sim *s, struct sim_host *h)
{
    struct command c;
    if (h->settings == NULL || !begin(&c, s, h, "backup")) {
        return false;
    }
    s->backups[s->n_backups++ % KEPT_MAX] =
        (struct backup){h->disk.store, h->disk.record, h->disk.authority, h->disk.runs_node};
    return end(&c, true);
}

static size_t count_server_nodes(const struct data *data)
{
    size_t n = 0;
    for (size_t i = 0; i < data->record->n_servers; i++) {
        const struct server_entry *entry = &data->record->servers[i];
        n += !entry->leaving && entry->node_uid[0] != '\0';
    }
    return n;
}

bool command_delete_node(struct sim *s, struct sim_host *h, const char *name)
{
    struct command c;
    if (!begin(&c, s, h, str_printf(s->arena, "kubectl delete node %s", str_or(name, "--all")))) {
        return false;
    }
    struct sim_host *server = reach_cluster(&c);
    struct log *log = server != NULL ? server->disk.store.log : NULL;
    struct data *data = log != NULL ? store_edit(s, log) : NULL;
    for (size_t i = 0; data != NULL && i < NAMES; i++) {
        if (name == NULL || i == name_index(name)) {
            log->may_remove[i] |= name != NULL || count_server_nodes(log->head) < 2;
            data->names[i].node_uid = NULL;
        }
    }
    if (data != NULL) {
        store_commit(s, log, data);
    }
    return end(&c, data != NULL);
}

bool command_reset(struct sim *s, struct sim_host *h, bool force)
{
    struct command c;
    if (!begin(&c, s, h, force ? "reset --force" : "reset")) {
        return false;
    }
    const struct host_plan plan = reset_plan(&c.state, force);
    c.parcel.is_forced = (force || c.state.unfinished == TASK_RESET) && !s->follows_advice;
    return plan.refusal != NULL
               ? refuse(&c, plan.refusal, plan.n_actions)
               : end(&c, host_execute(s, h, c.arena, &plan, &c.parcel, NULL) == PLAN_DONE);
}

static void ask_servers(struct command *c, struct restore_request *request)
{
    const struct cluster_record *record = restore_servers(&c->state, request);
    struct server_probe *probes = xarena_calloc(c->arena, RECORD_SERVERS_MAX, sizeof(*probes));
    bool has_own = c->state.has_keys && c->state.unfinished == TASK_NONE;
    struct call call = {c->host, .authority = has_own ? NULL : c->parcel.authority};
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        call.url = record->servers[i].url;
        probes[request->n_probes++] = call_status(c->s, c->arena, call);
    }
    request->probes = probes;
}

/* The judge has to know of a restore before its first step that cannot be undone. */
static enum plan_end do_restore(struct command *c, const struct host_plan *plan,
                                const struct restore_request *request, size_t *failed)
{
    const struct cluster_record *record = NULL;
    struct host_plan head = *plan;
    struct host_plan tail = {0};
    for (size_t i = 0; i < plan->n_actions; i++) {
        const struct host_action *action = &plan->actions[i];
        record = action->kind == HOST_SAVE_RECORD ? action->record : record;
        if (tail.n_actions > 0 || action->kind == HOST_MARK) {
            host_plan_add(&tail, *action);
            head.n_actions--;
        }
    }
    enum plan_end result = host_execute(c->s, c->host, c->arena, &head, &c->parcel, failed);
    if (result == PLAN_DONE) {
        judge_restore(c->s, c->host, record, request->force, request->gone);
        result = host_execute(c->s, c->host, c->arena, &tail, &c->parcel, failed);
        *failed += head.n_actions;
    }
    return result;
}

bool command_restore(struct sim *s, struct sim_host *h, const struct backup *backup, bool force,
                     bool copy, const char *const *gone)
{
    struct command c;
    if (!begin(&c, s, h,
               str_printf(s->arena, "restore%s%s%s --gone=%s", backup != NULL ? " FILE" : "",
                          force ? " --force" : "", copy ? " --copy" : "",
                          str_join(s->arena, gone, ",")))) {
        return false;
    }
    struct restore_request request = {
        .force = force,
        .copy = copy,
        .gone = gone,
        .name = h->label,
        .random = str_printf(c.arena, "%016" PRIx64 "%016" PRIx64, rng_next(&s->rng), ++s->serial),
        .now_s = sim_clock_s(s, h)};
    if (backup != NULL) {
        c.parcel =
            (struct parcel){backup->authority, "", arena_dup(c.arena, backup, sizeof(*backup)),
                            .runs_node = backup->runs_node && !copy};
        request.file = "FILE";
        request.record = backup->record;
        request.authority = backup->authority;
        request.has_flags = true;
        request.content.cluster = backup->record->id;
        request.content.digest =
            str_printf(c.arena, "%td-%" PRId64, backup->store.log - s->logs,
                       backup->store.data != NULL ? backup->store.data->revision : 0);
    }
    c.parcel.is_forced = !s->follows_advice;
    ask_servers(&c, &request);
    const struct host_plan plan = restore_plan(c.arena, &c.state, &request);
    if (plan.refusal != NULL) {
        return refuse(&c, plan.refusal, plan.n_actions);
    }
    size_t failed = 0;
    bool was_active = h->is_active;
    enum plan_end result = do_restore(&c, &plan, &request, &failed);
    if (result == PLAN_FAILED) {
        const struct host_plan undo = restore_undo(&c.state, &plan, failed);
        sim_require(s, plan.actions[failed].kind != HOST_STAGE_STORE || h->is_active == was_active,
                    h, "a damaged backup stops nothing");
        if (undo.refusal == NULL &&
            host_execute(s, h, c.arena, &undo, &c.parcel, NULL) == PLAN_DONE && was_active) {
            host_start_unit(s, h);
        }
    }
    return end(&c, result == PLAN_DONE) && command_up(s, h, NULL, h->label);
}

static void restore_at_random(struct sim *s, struct sim_host *h, bool from_file)
{
    size_t n = s->n_backups < KEPT_MAX ? s->n_backups : KEPT_MAX;
    struct backup backup = n > 0 ? s->backups[sim_below(s, n)] : (struct backup){0};
    backup.store.data = sim_below(s, 8) == 0 ? NULL : backup.store.data; /* it is cut short */
    from_file = from_file && n > 0;
    bool force = sim_below(s, 4) == 0;
    const char *gone[HOSTS + 1] = {0};
    for (unsigned i = sim_below(s, 2) * HOSTS; i > 0; i--) {
        gone[i - 1] = name_at(sim_below(s, HOSTS));
    }
    (void)command_restore(s, h, from_file ? &backup : NULL, force,
                          from_file && sim_below(s, 5) == 0, gone);
}

static void join_at_random(struct sim *s, struct sim_host *h, const char *name)
{
    size_t n = s->n_tokens < KEPT_MAX ? s->n_tokens : KEPT_MAX;
    const struct token *token = NULL;
    if (n > 0 && sim_below(s, 4) == 0) {
        token = arena_dup(s->arena, &s->tokens[sim_below(s, n)], sizeof(*token));
    }
    for (unsigned i = 0; token == NULL && i < HOSTS; i++) {
        struct sim_host *server = &s->hosts[sim_below(s, HOSTS)];
        token = server->settings != NULL ? command_invite(s, server, sim_below(s, 3) > 0) : NULL;
    }
    if (token != NULL) {
        (void)command_up(s, h, token, sim_below(s, 4) == 0 ? name : h->label);
    }
}

/* Whatever comes of it is for the judge. */
void command_at_random(struct sim *s)
{
    enum {
        UP,
        JOIN,
        JOIN_TOO,
        BACKUP,
        REMOVE,
        RESET,
        RESTORE,
        RESTORE_FILE,
        DELETE,
        STOP,
        N_KINDS
    };
    struct sim_host *h = &s->hosts[sim_below(s, HOSTS)];
    const char *name = name_at(sim_below(s, HOSTS + 1));
    unsigned kind = sim_below(s, N_KINDS);
    EACH_HOST (other, s) { /* operators go where the trouble is */
        h = other->side != 0 && sim_below(s, 3) == 0 ? other : h;
    }
    if ((s->commands_on >> kind & 1) == 0 || h->is_busy || !h->is_on) {
        return;
    }
    if (kind == UP) {
        (void)command_up(s, h, NULL, h->label);
    } else if (kind == JOIN || kind == JOIN_TOO) {
        join_at_random(s, h, name);
    } else if (kind == BACKUP) {
        (void)command_backup(s, h);
    } else if (kind == REMOVE) {
        (void)command_remove(s, h, name);
    } else if (kind == RESET) {
        (void)command_reset(s, h, sim_below(s, 3) == 0);
    } else if (kind == RESTORE || kind == RESTORE_FILE) {
        restore_at_random(s, h, kind == RESTORE_FILE);
    } else if (kind == DELETE) {
        (void)command_delete_node(s, h, sim_below(s, 3) == 0 ? NULL : name);
    } else {
        sim_trace(s, h, "$ systemctl stop");
        host_stop_unit(s, h);
    }
}
