/* advice.c - an operator who runs `status` on each host in turn, and does what it says.
 *
 * The operator knows only what anyone could see: which host has which name, which of them were
 * destroyed or given to another cluster, and where the backups are.
 */
#include "controllers/hosts/diagnose.h"
#include "tests/controllers/hosts/sim/sim.h"

#define ROUNDS_MAX 20u
#define SETTLE_S 20u /* beyond the search for a copy */
#define LEASE_S 6    /* the heartbeats are quicker here */
#define HOPS_MAX 12u

struct visit {
    struct sim *s;
    struct sim_host *host;
    struct arena *arena;
    const struct diagnosis *diagnosis;
    const char *authority; /* of its cluster, also after a reset */
    unsigned hops;
};

static bool visit_host(struct sim *s, struct sim_host *h, const char *const *gone, unsigned hops);

static void read_nodes(struct sim *s, struct sim_host *h, struct arena *a,
                       struct cluster_facts *facts)
{
    const struct server_probe *serving = diagnose_serving(a, facts);
    struct call call = {h, .url = serving != NULL ? serving->url : NULL};
    if (serving == NULL || !call_reaches_store(s, a, &call)) {
        return;
    }
    const struct log *log = call.server->disk.store.log;
    struct node_facts *nodes = xarena_calloc(a, NAMES, sizeof(*nodes));
    for (size_t i = 0; i < NAMES; i++) {
        if (log->head->names[i].node_uid != NULL) {
            nodes[facts->n_nodes++] =
                (struct node_facts){.name = name_at(i),
                                    .has_lease = true,
                                    .lease_age_s = (int64_t)(s->now_ms - log->heard_ms[i]) / 1000,
                                    .lease_life_s = LEASE_S};
        }
    }
    facts->nodes = nodes;
}

static struct diagnosis run_status(struct sim *s, struct sim_host *h, struct arena *a,
                                   const char *const *gone)
{
    const struct host_state state = host_state_of(a, h);
    struct cluster_facts *facts = xarena_calloc(a, 1, sizeof(*facts));
    facts->own = (struct own_facts){
        .state = arena_dup(a, &state, sizeof(state)),
        .runs = h->is_active,
        .url = h->disk.own_url,
        .now_s = sim_clock_s(s, h),
        .health = {.unmounted = h->is_unmounted ? "store" : "", .server_error = h->server_error},
    };
    facts->gone = gone;
    for (const char *const *urls;
         diagnose_may_call(&state) && (urls = diagnose_unasked(a, facts))[0] != NULL;) {
        STRINGS_EACH (url, urls) {
            struct call call = {h, .url = *url};
            (void)call_reaches_store(s, a, &call); /* only to find the host */
            facts->checks[facts->n_probes].store_listens =
                call.server != NULL && call.server->server.facts.runs;
            facts->probes[facts->n_probes++] = call_status(s, a, call);
        }
    }
    read_nodes(s, h, a, facts);
    return diagnose(a, facts);
}

/* NULL: that host is gone. Of two with one name, the one in the visited history is meant. */
static struct sim_host *host_named(const struct visit *v, const char *name)
{
    const struct cluster_record *record = v->diagnosis->record;
    struct sim_host *best = NULL;
    int best_rank = 0;
    if (str_eq(name, "this host") ||
        (str_eq(name, v->host->disk.identity.name) &&
         (v->host->disk.has_keys || record_server(record, name) == NULL))) {
        return v->host;
    }
    EACH_HOST (h, v->s) {
        if (str_ends(name, host_url(v->arena, h->address, false))) {
            return h;
        }
    }
    const struct server_entry *entry = record_server(record, name);
    EACH_HOST (h, v->s) {
        const struct cluster_record *own = h->disk.record;
        if (own == NULL || record == NULL || !str_eq(h->disk.identity.name, name) ||
            !str_eq(own->id, record->id) || (entry != NULL && !h->disk.has_keys)) {
            continue;
        }
        bool is_there = entry != NULL && str_eq(entry->url, host_url(v->arena, h->address, false));
        int rank = 1 + 4 * is_there + 2 * (history_compare(own, record) == 0) +
                   !host_state_of(v->arena, h).is_clone;
        best = rank > best_rank ? h : best;
        best_rank = rank > best_rank ? rank : best_rank;
    }
    return best;
}

static const struct backup *newest_backup(const struct visit *v, const struct sim_host *h)
{
    const struct sim *s = v->s;
    const struct cluster_record *record = h->disk.record;
    for (size_t i = s->n_backups; i-- > 0 && i + KEPT_MAX >= s->n_backups;) {
        const struct backup *backup = &s->backups[i % KEPT_MAX];
        if (record == NULL || str_eq(backup->record->id, record->id)) {
            return backup;
        }
    }
    return NULL;
}

static struct sim_host *serving_host(const struct visit *v)
{
    EACH_HOST (h, v->s) {
        if (h != v->host && h->settings != NULL && store_has_leader(h) &&
            h->disk.authority == v->authority) {
            return h;
        }
    }
    return NULL;
}

static void join(const struct visit *v, const struct fix *fix, struct sim_host *h, const char *name)
{
    struct sim *s = v->s;
    struct sim_host *server = fix->names != NULL ? host_named(v, fix->names[0]) : NULL;
    server = server != NULL ? server : store_has_leader(v->host) ? v->host : serving_host(v);
    const struct token *token =
        server != NULL ? command_invite(s, server, fix->kind == FIX_JOIN_SERVER) : NULL;
    if (token != NULL) {
        h->side = server->side = 0; /* else `up` would say that it cannot get there */
        h->refusal = "";
        if (!command_up(s, h, token, name) && strstr(h->refusal, "reset --force") != NULL) {
            (void)command_reset(s, h, true); /* the next round shows what is left */
        }
    } else if (server == NULL) { /* there is no cluster to join */
        (void)command_reset(s, h, true);
    }
}

static struct sim_host *spare_host(const struct visit *v)
{
    EACH_HOST (h, v->s) {
        const struct host_state state = host_state_of(v->arena, h);
        if (hosts_connect(h, v->host) && host_phase_of(&state) == PHASE_EMPTY && !state.has_keys) {
            return h;
        }
    }
    return NULL;
}

/* It gets a name that the cluster has not got. */
static void add_server(const struct visit *v, const struct fix *fix)
{
    const struct diagnosis *d = v->diagnosis;
    size_t unused = NAMES;
    for (bool is_used = true; is_used && unused-- > 0;) {
        is_used = false;
        for (size_t i = 0; i < d->n_hosts; i++) {
            is_used = is_used || str_eq(d->hosts[i].name, name_at(unused));
        }
    }
    struct sim_host *spare = spare_host(v);
    if (spare != NULL) {
        join(v, fix, spare, name_at(unused));
    }
}

static void restore_again(const struct visit *v, struct sim_host *h, const char *const *gone)
{
    const struct backup *backup = newest_backup(v, h);
    bool is_copy = h->disk.task == TASK_RESTORE_COPY;
    backup = is_copy ? &v->s->backups[0] : backup;
    if (backup != NULL) {
        (void)command_restore(v->s, h, backup, false, is_copy, gone);
    } else { /* nothing is left of that cluster */
        (void)command_reset(v->s, h, true);
    }
}

static void mount_store(struct sim *s, struct sim_host *h, bool moves)
{
    if (h->is_unmounted) {
        host_stop_unit(s, h);
        const struct store hidden = moves ? h->unmounted : h->disk.store;
        h->disk.store = moves ? h->disk.store : h->unmounted;
        h->unmounted = (struct store){0};
        h->is_unmounted = false;
        judge_store_gone(s, h, &hidden, false);
    }
}

/* The error names the address at which the server was called. */
static void bring_back(const struct visit *v, struct sim_host *h)
{
    const struct server_entry *entry = record_server(v->diagnosis->record, h->disk.identity.name);
    if (entry != NULL && h->is_on && hosts_connect(h, v->host) && h->disk.has_keys &&
        h->presence.standing != STANDING_COPY) {
        const char *address = entry->url + strlen("https://");
        address = str_printf(v->s->arena, "%.*s", (int)strcspn(address, ":"), address);
        bool is_free = true;
        EACH_HOST (other, v->s) {
            bool is_there = str_eq(other->address, address);
            is_free = is_free && !is_there;
            if (is_there && other->side != h->side) { /* the way to that address is cut */
                other->side = 0;
                v->s->repaired_ms = v->s->now_ms;
            }
        }
        h->address = is_free ? address : h->address;
        v->s->n_moves += is_free;
        h->n_moves += is_free;
        v->s->repaired_ms = is_free ? v->s->now_ms : v->s->repaired_ms;
    }
    v->s->repaired_ms = h->side == 0 && v->host->side == 0 ? v->s->repaired_ms : v->s->now_ms;
    h->side = v->host->side = 0;
    if (!h->is_on) {
        host_power_on(v->s, h);
    }
}

/* The operator reads the server's error. Of two copies of a member, the older one goes. */
static void remove_cause(struct sim *s, struct sim_host *h)
{
    struct sim_host *twin = server_running_twin(s, h);
    if (twin != NULL) {
        (void)command_reset(s, h->disk.store.data == h->disk.store.log->head ? twin : h, true);
    } else if (strstr(h->server_error, "`pintle-kube restore`") != NULL) {
        h->refusal = "";
        if (!command_restore(s, h, NULL, false, false, NULL) &&
            strstr(h->refusal, "reset`") != NULL) {
            (void)(command_reset(s, h, false) || command_reset(s, h, true)); /* as it says */
        }
    } else if (str_in(h->server_error, STRINGS(OTHER_CLUSTER, NO_KEYS))) {
        (void)command_reset(s, h, true);
    }
}

/* Whether a command has succeeded is of no concern: the next round shows it. */
static void apply_on(const struct visit *v, const struct fix *fix, struct sim_host *h,
                     const char *name)
{
    struct sim *s = v->s;
    enum fix_kind kind = fix->kind;
    if (kind == FIX_STATUS || kind == FIX_STATUS_GONE) {
        if (!h->is_on) {
            host_power_on(s, h);
        }
        (void)visit_host(s, h, fix->names, v->hops + 1);
    } else if (kind == FIX_UP) {
        (void)command_up(s, h, NULL, h->label);
    } else if (kind == FIX_STOP || kind == FIX_RESTART) {
        host_stop_unit(s, h);
        h->is_active = kind == FIX_RESTART;
    } else if (kind == FIX_RESET || kind == FIX_RESET_FORCE) {
        (void)command_reset(s, h, kind == FIX_RESET_FORCE);
    } else if (kind == FIX_JOIN_SERVER || kind == FIX_JOIN_WORKER) {
        join(v, fix, h, str_eq(name, "this host") ? h->label : name_at((size_t)(name[0] - 'a')));
    } else if (kind == FIX_REMOVE) {
        (void)command_remove(s, h, name_at(name_index(fix->names[0])));
    } else if (kind == FIX_RESTORE || kind == FIX_RESTORE_FORCE) {
        (void)command_restore(s, h, NULL, kind == FIX_RESTORE_FORCE, false, fix->names);
    } else if (kind == FIX_RESTORE_FILE || kind == FIX_RESTORE_AGAIN) {
        restore_again(v, h, fix->names);
    } else if (kind == FIX_ACT && h->server_error != NULL) {
        remove_cause(s, h);
    } else if (kind == FIX_SET_CLOCK) {
        h->clock_ahead_s = 0;
    } else if (kind == FIX_BRING_BACK || kind == FIX_CONNECT) {
        bring_back(v, h);
    } else if (kind == FIX_MOUNT || kind == FIX_MOVE_STORE) {
        mount_store(s, h, kind == FIX_MOVE_STORE);
    }
}

/* A survivor that only listens has not said its name, and may have another than the record's. */
static struct sim_host *host_for(const struct visit *v, const struct fix *fix, const char *name)
{
    struct sim_host *found = host_named(v, name);
    const struct server_entry *entry = record_server(v->diagnosis->record, name);
    EACH_HOST (h, v->s) {
        if (found == NULL && fix->kind == FIX_RESTORE && entry != NULL &&
            str_eq(entry->url, host_url(v->arena, h->address, false))) {
            found = h;
        }
    }
    return found;
}

/* The hosts are looked up first, because a reset takes their names. */
static void apply(const struct visit *v, const struct fix *steps, size_t n_steps)
{
    struct sim_host *hosts[FIX_STEPS_MAX][RECORD_SERVERS_MAX] = {{0}};
    for (size_t i = 0; i < n_steps; i++) {
        for (size_t j = 0; steps[i].hosts != NULL && steps[i].hosts[j] != NULL; j++) {
            hosts[i][j] = host_for(v, &steps[i], steps[i].hosts[j]);
        }
    }
    for (size_t i = 0; i < n_steps; i++) {
        if (steps[i].hosts == NULL && steps[i].kind == FIX_JOIN_SERVER) {
            add_server(v, &steps[i]);
        } else if (steps[i].hosts == NULL) {
            apply_on(v, &steps[i], v->host, "this host");
        }
        for (size_t j = 0; steps[i].hosts != NULL && steps[i].hosts[j] != NULL; j++) {
            if (hosts[i][j] != NULL) {
                apply_on(v, &steps[i], hosts[i][j], steps[i].hosts[j]);
            }
        }
    }
}

/* A host that is within reach, and works in another history, is lost to this one. */
static bool is_gone(const struct visit *v, const char *name)
{
    const struct sim_host *h = host_named(v, name);
    if (h == NULL || h == v->host) {
        return h == NULL;
    }
    const struct server_entry *entry = record_server(v->diagnosis->record, name);
    bool is_displaced = false;
    EACH_HOST (other, v->s) {
        is_displaced =
            is_displaced || (entry != NULL && other != h &&
                             str_eq(entry->url, host_url(v->arena, other->address, false)));
    }
    /* Two histories that list it at two addresses cannot both have it. */
    is_displaced = is_displaced || (h->n_moves >= 2 && entry != NULL &&
                                    !str_eq(entry->url, host_url(v->arena, h->address, false)));
    bool works = hosts_connect(h, v->host) && (h->acts_in != NULL || store_has_leader(h));
    return history_compare(h->disk.record, v->diagnosis->record) != 0
               ? is_displaced || works
               : is_displaced && works && v->diagnosis->quorum != QUORUM_YES;
}

/* Whether all that the fix names is lost for good. */
static bool needs_what_is_gone(const struct visit *v, const struct fault *fault)
{
    if (fault->kind == FAULT_STORE_LOST) {
        return !v->host->is_unmounted || v->host->disk.store.log != NULL;
    }
    if (fault->kind == FAULT_NO_QUORUM && fault->if_gone_means != NULL) {
        bool are_connected = v->s->now_ms >= v->s->repaired_ms + 60000;
        STRINGS_EACH (name, fault->steps[0].hosts) {
            const struct sim_host *h = host_named(v, *name);
            are_connected = are_connected && (h == NULL || hosts_connect(h, v->host));
        }
        return are_connected;
    }
    if (fault->host[0] != '\0') {
        return is_gone(v, fault->host);
    }
    bool all_gone = fault->steps[0].hosts != NULL;
    STRINGS_EACH (name, fault->steps[0].hosts) {
        all_gone = all_gone && is_gone(v, *name);
    }
    return all_gone;
}

static bool is_unfinished(struct arena *a, const struct sim_host *h)
{
    const struct host_state state = host_state_of(a, h);
    return state.unfinished != TASK_NONE || (state.has_credentials && !host_has_joined(&state)) ||
           (state.has_keys && host_phase_of(&state) == PHASE_WORKER);
}

/* `status` refuses a host that never joined, also when a volume brought a store to it. */
static bool has_report(const struct host_state *state)
{
    enum host_phase phase = host_phase_of(state);
    return phase != PHASE_EMPTY && (state->record != NULL || host_has_joined(state) ||
                                    state->unfinished != TASK_NONE || phase == PHASE_HALF_JOINED);
}

/* Follows all fixes of one report. Returns whether it had none. */
static bool visit_host(struct sim *s, struct sim_host *h, const char *const *gone, unsigned hops)
{
    unsigned gone_bits = 0;
    STRINGS_EACH (name, gone) {
        gone_bits |= 1u << name_index(*name);
    }
    h->asked_gone = h->asked_ms == s->now_ms ? h->asked_gone : 0;
    bool is_new = (gone_bits & ~h->asked_gone) != 0 ||
                  (gone_bits == h->asked_gone && gone_bits != h->last_gone);
    if (h->asked_ms == s->now_ms && !is_new) { /* it would say the same again */
        return h->was_clean;
    }
    h->asked_ms = s->now_ms;
    h->asked_gone |= gone_bits;
    h->last_gone = gone_bits;
    h->was_clean = false;
    struct arena *a = xarena_create(0);
    const struct host_state state = host_state_of(a, h);
    struct diagnosis diagnosis = {0};
    if (h->is_on && hops <= HOPS_MAX && has_report(&state)) {
        diagnosis = run_status(s, h, a, gone);
    }
    const struct visit v = {s, h, a, &diagnosis, h->disk.authority, hops};
    bool is_clean = true;
    bool has_moved = false;
    for (const struct fault *f = diagnosis.faults; f < diagnosis.faults + diagnosis.n_faults; f++) {
        if (f->kind == FAULT_TWO_VOTERS && (!is_clean || spare_host(&v) == NULL)) {
            continue;
        }
        bool is_lost = f->if_gone.kind != FIX_NONE && needs_what_is_gone(&v, f);
        uint64_t before = s->n_requests;
        unsigned moves_before = s->n_moves;
        sim_trace(s, h, "status%s%s: %s %s: %s => %s%s", gone != NULL ? " --gone=" : "",
                  str_join(a, gone, ","), fault_kind_name(f->kind), f->host, f->text,
                  fault_fix_text(a, f), is_lost ? " [it is gone]" : "");
        size_t n_steps = 0;
        while (!is_lost && n_steps < FIX_STEPS_MAX && f->steps[n_steps].kind != FIX_NONE) {
            n_steps++;
        }
        const struct sim_host *loser =
            f->steps_for != NULL ? host_named(&v, f->steps[0].hosts[0]) : NULL;
        if (loser != NULL && loser->disk.store.log != NULL) {
            loser->disk.store.log->is_overruled = true; /* the operator takes the first choice */
        }
        if (f->kind == FAULT_QUORUM_LOST && f->instead.kind == FIX_JOIN_WORKER &&
            serving_host(&v) != NULL) {
            apply(&v, &f->instead, 1);
        } else {
            apply(&v, is_lost ? &f->if_gone : f->steps, is_lost ? 1 : n_steps);
        }
        if (f->kind == FAULT_COMMAND_UNFINISHED && f->if_gone.kind != FIX_NONE &&
            is_unfinished(a, h)) {
            apply(&v, &f->if_gone, 1);
        }
        is_clean = false;
        has_moved = s->n_moves != moves_before;
        if (s->n_requests != before || has_moved ||
            (is_lost && f->if_gone.kind == FIX_STATUS_GONE)) { /* the rest of the report is stale */
            break;
        }
    }
    arena_destroy(&a);
    h->was_clean = is_clean;
    /* Two histories may list a host at two addresses. Without a look at what the move has brought,
     * the other side's advice would only move it back. */
    if (has_moved) {
        sim_wait(s, SETTLE_S);
        (void)visit_host(s, h, gone, hops + 1); /* the next round shows what is left */
    }
    return is_clean;
}

bool advice_follow(struct sim *s)
{
    s->follows_advice = true;
    s->repaired_ms = s->now_ms;
    unsigned n_clean = 0;
    for (unsigned round = 0; round < ROUNDS_MAX * HOSTS && n_clean < 2 * HOSTS && !s->failed;
         round++) {
        bool is_clean = visit_host(s, &s->hosts[round % HOSTS], NULL, 0);
        n_clean = is_clean ? n_clean + 1 : 0;
        sim_wait(s, !is_clean || n_clean == HOSTS ? SETTLE_S : 0);
    }
    return n_clean == 2 * HOSTS;
}
