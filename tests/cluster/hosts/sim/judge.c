/* judge.c - what has to hold, whatever the operators type.
 *
 * An acknowledged write has to stay in some member's store, and to be served in the end. Its last
 * copy may go only in these ways:
 *   - An accident destroys it, or the operator replaces that very store: by `restore FILE`,
 *     `reset --force`, or `up --join` with a token of the other side of a restore. If `status` has
 *     advised the reset or the join, it must have said that data would be dropped.
 *   - `restore --force` has overruled its history, which the restoring host knew of.
 *   - The operator has named its host, in `restore --gone`, in `remove` or by replacing it. A
 *     recovery gives up no write of the history that it recovers, whomever it names. */
#include "cluster/members/admit.h"
#include "tests/cluster/hosts/phases.h"
#include "tests/cluster/hosts/sim/sim.h"

#define TWIN_MS 45000u /* for a copy with its original's machine id to be found */
#define HEARD_MS 6000u

/* What the judge has last seen of a host. */
static struct seen {
    struct host_state state;
    struct image store;
    const char *acts_as;
    uint64_t acts_since_ms, acted_ms;
    int64_t n_rotations; /* of its keys, when its last `restore` began */
} seen[HOSTS];

static uint64_t excused;       /* writes */
static struct dict held_sets;  /* how often each digest was stored */
static struct dict may_remove; /* for each name, how often its removal was asked for */

static struct seen *seen_of(const struct sim_host *h)
{
    return &seen[h - sim.hosts];
}

const struct host_state *judge_state(const struct sim_host *h)
{
    return &seen_of(h)->state;
}

static bool is_same_history(const struct cluster_record *x, const struct cluster_record *y)
{
    return str_eq(x->id, y->id) && x->epoch == y->epoch && str_eq(x->history.id, y->history.id);
}

static bool has(const struct dict *names, const char *name)
{
    return dict_get(names, slice_str(name)) != NULL;
}

/* --- writes --- */

static uint64_t writes_in(struct sim_host *h, const char *path)
{
    const struct image image = image_at(h, path);
    bool counts = image.data != NULL && !seen_of(h)->state.is_clone &&
                  data_member(image.data->log->head, image.member) != NULL;
    return counts ? image.data->writes : 0;
}

static uint64_t owed_writes(void)
{
    uint64_t writes = 0;
    EACH_LOG (log) {
        writes |= log->acknowledged;
    }
    return writes & ~excused;
}

static void check_copies(const struct sim_host *culprit, bool is_excused)
{
    uint64_t lost = owed_writes();
    EACH_HOST (h) {
        lost &= ~writes_in(h, DATA "/store" IMAGE_FILE) & ~writes_in(h, UNMOUNTED IMAGE_FILE);
    }
    sim_require(lost == 0 || is_excused, culprit,
                "no write is dropped unasked, as %#" PRIx64 " are", lost);
    excused |= lost;
}

static bool may_drop_store(const struct process *p, const struct seen *before)
{
    const struct log *log = before->store.data != NULL ? before->store.data->log : NULL;
    bool starts_over =
        (process_is(p, "reset") && p->host->reset_is_forced) || str_in("--join", p->words);
    return (process_is(p, "restore") && str_in(BACKUP_FILE, p->words)) ||
           (starts_over && !sim.trusts_advice) ||
           (log != NULL && (log->is_overruled || has(&log->given_up, before->state.identity.name)));
}

/* Whether the disks that are left could give it a majority again. */
static bool can_serve(const struct log *log)
{
    int lead = 0;
    for (const struct sim_member *m = log->head->members;
         m < log->head->members + log->head->n_members; m++) {
        bool is_kept = false;
        for (const struct seen *s = seen; s < seen + HOSTS; s++) {
            is_kept |= s->store.member == m->id && host_phase_of(&s->state) == PHASE_SERVER &&
                       s->state.record != NULL && is_same_history(s->state.record, log->record);
        }
        if (!m->is_learner) {
            lead += is_kept ? 1 : -1;
        }
    }
    return lead > 0;
}

/* --- files --- */

static int64_t rotations_of(const struct sim_host *h)
{
    struct slice file = disk_read(h, DATA "/authority/ca-rotation.json");
    return val_int(kube_json_parse(sim.arena, file, NULL), "serial");
}

static void look_at(struct sim_host *h)
{
    seen_of(h)->state = disk_state(sim.arena, h);
    seen_of(h)->store = image_at(h, DATA "/store" IMAGE_FILE);
    if (seen_of(h)->state.record == NULL || seen_of(h)->state.unfinished == TASK_RESET) {
        access_learn(h, NULL);
    }
}

void judge_accident(struct sim_host *h)
{
    look_at(h);
    check_copies(h, true);
}

void judge_power_cut(struct sim_host *h)
{
    look_at(h);
    check_copies(h, false);
}

/* A restore's word counts from when it has saved its record. */
static void note_restore(const struct process *p, const struct cluster_record *record)
{
    EACH_LOG (log) {
        if (log == seen_of(p->host)->store.data->log ||
            (log->record != NULL && !str_eq(log->record->id, record->id))) {
            continue;
        }
        log->is_overruled |= str_in("--force", p->words) &&
                             (log->record == NULL || str_in(history_name(sim.arena, log->record),
                                                            record->history.ancestors));
        bool is_recovered =
            !str_in(BACKUP_FILE, p->words) && log == seen_of(p->host)->store.data->log->parent;
        STRINGS_EACH (word, is_recovered ? NULL : p->words) {
            STRINGS_EACH (name,
                          str_eq(*word, "--gone") ? str_split(sim.arena, word[1], ',') : NULL) {
                dict_add(&log->given_up, slice_str(*name));
            }
        }
    }
}

void judge_file(const char *path)
{
    struct sim_host *h = sim.process->host;
    sim_require(!str_starts(path, VOLUMES), h, "no command touches a volume");
    const char *name = str_starts(path, DATA "/") ? path + strlen(DATA "/") : "";
    if (str_starts(name, DATADIR_SHARED "/sets/")) {
        ++*(unsigned *)dict_ensure(&held_sets, slice_str(basename(name)), sizeof(unsigned));
    }
    if (!str_starts(name, "store/member") &&
        !str_in(name,
                STRINGS(DATADIR_HOST, DATADIR_RECORD, DATADIR_RESTORING, DATADIR_CA, DATADIR_FLAGS,
                        DATADIR_SERVED, DATADIR_IDENTITY, "authority/sa.key"))) {
        return;
    }
    const struct seen before = *seen_of(h);
    look_at(h);
    const struct host_state *now = &seen_of(h)->state;
    enum host_phase from = host_phase_of(&before.state);
    enum host_phase to = host_phase_of(now);
    if (from != to) {
        sim_trace(h, "is %s", host_phase_name(to));
    }
    sim_require(host_may_move(from, to), h, "a host makes only legal moves, and not from %s to %s",
                host_phase_name(from), host_phase_name(to));
    if (before.store.data != NULL && seen_of(h)->store.data == NULL && now->record != NULL &&
        now->unfinished != TASK_RESET && now->unfinished != TASK_RESTORE_COPY) {
        access_learn(h, before.store.data);
    }
    if (process_is(sim.process, "restore") && str_eq(name, DATADIR_RECORD)) {
        sim_require(before.state.record == NULL || rotations_of(h) >= before.n_rotations, h,
                    "no restore brings a replaced key back");
        note_restore(sim.process, now->record);
    } else if (before.state.record != NULL && now->record != NULL) {
        sim_require(now->record->epoch >= before.state.record->epoch, h,
                    "no host goes back to an earlier history");
    }
    check_copies(h, may_drop_store(sim.process, &before));
}

/* --- commands and members --- */

static unsigned *removals_of(const char *name)
{
    return dict_ensure(&may_remove, slice_str(name), sizeof(unsigned));
}

void judge_allow_removal(const char *name)
{
    ++*removals_of(name);
}

/* A join that has succeeded has replaced its predecessor, and will not be undone. */
void judge_joined(const struct sim_host *h)
{
    unsigned *n = removals_of(seen_of(h)->state.identity.name);
    *n -= *n > 0;
}

void judge_command(const struct process *p)
{
    const struct seen *own = seen_of(p->host);
    const char *name = host_has_joined(&own->state) ? own->state.identity.name : p->host->label;
    STRINGS_EACH (word, p->words) {
        if (str_starts(*word, "--name=")) {
            judge_allow_removal(*word + strlen("--name="));
        }
    }
    if (process_is(p, "restore")) {
        seen_of(p->host)->n_rotations =
            own->state.unfinished == TASK_NONE ? rotations_of(p->host) : 0;
    }
    if (process_is(p, "remove")) {
        judge_allow_removal(p->words[2]);
    } else if (process_is(p, "reset") || str_in("--join", p->words)) {
        judge_allow_removal(name);
        p->host->reset_is_forced =
            str_in("--force", p->words) ||
            (p->host->reset_is_forced && own->state.unfinished == TASK_RESET);
    } else if (process_is(p, "restore") && sim.follows_advice && own->store.data != NULL) {
        const struct log *log = own->store.data->log;
        sim_require(own->state.unfinished != TASK_NONE || log->record == NULL ||
                        log->is_overruled || log->leader != NULL || !can_serve(log),
                    p->host, "no restore is advised while a majority can come back");
    }
}

static const char *named_set(const struct row *record)
{
    return record != NULL
               ? val_str(kube_json_parse(sim.arena, slice_str(record->value), NULL), "files.digest")
               : "";
}

/* A disk may have been lost since it took the set, so all that have ever held it count. */
static void check_named_set(const struct data *before, const struct data *data, size_t n_voters)
{
    const struct row *old = data_get(before, RECORD_KEY);
    const struct row *now = data_get(data, RECORD_KEY);
    if (old == now || n_voters < 3 || str_in(named_set(old), STRINGS("", named_set(now)))) {
        return;
    }
    const unsigned *n_holders = dict_get(&held_sets, slice_str(named_set(now)));
    bool is_derived =
        data_get(data, str_printf(sim.arena, "/pintle/unset/%s", named_set(now))) != NULL;
    sim_require(is_derived || (n_holders != NULL && *n_holders > 1), NULL,
                "a majority holds a set of files before the record names it");
}

void judge_commit(const struct data *before, const struct data *data)
{
    size_t n_voters = 0;
    for (size_t i = 0; i < data->n_members; i++) {
        n_voters += !data->members[i].is_learner;
    }
    sim_require(n_voters > 0, NULL, "the last voter stays");
    check_named_set(before, data, n_voters);
    EACH_HOST (h) {
        const struct seen *s = seen_of(h);
        bool goes = data_member(before, s->store.member) != NULL &&
                    data_member(data, s->store.member) == NULL;
        sim_require(!goes || host_phase_of(&s->state) != PHASE_SERVER ||
                        *removals_of(s->state.identity.name) > 0,
                    h, "no member is removed unless someone has asked");
    }
}

/* It only watches. */
SIMULATE(admit_remove, struct admit_refusal, struct arena *a, const struct cluster_view *view,
         const struct caller *caller, const struct remove_request *request,
         const struct name_view *name, struct membership_plan *plan, bool *gone)
{
    const struct admit_refusal refusal =
        REAL(admit_remove)(a, view, caller, request, name, plan, gone);
    sim_require(refusal.code / 100 != 4 || plan->n_actions == 0, sim.process->host,
                "a route that refuses changes nothing");
    return refusal;
}

/* --- histories and names --- */

void judge_server_opens(struct sim_host *h, const struct cluster_record *record)
{
    struct log *own = h->member->image.data->log;
    if (own->record == NULL) {
        own->record = record_copy(sim.arena, record);
    }
    sim_require(is_same_history(own->record, record), h, "a store has one history");
    EACH_LOG (log) {
        sim_require(log == own || log->record == NULL || !is_same_history(log->record, record), h,
                    "a history has one store");
    }
}

static bool acts(const struct sim_host *h)
{
    return h->node != NULL && h->node->acts_in != NULL &&
           sim.now_ms < seen_of(h)->acted_ms + HEARD_MS;
}

static bool are_namesakes(const struct sim_host *x, const struct sim_host *y)
{
    return x != y && acts(x) && acts(y) && x->node->acts_in == y->node->acts_in &&
           str_eq(seen_of(x)->acts_as, seen_of(y)->acts_as);
}

void judge_node_acts(struct sim_host *h, const char *name, struct log *log)
{
    struct seen *own = seen_of(h);
    sim_require(h->node->acts_in == NULL || h->node->acts_in == log, h,
                "no host acts in two histories");
    if (!acts(h)) {
        own->acts_since_ms = sim.now_ms;
    }
    h->node->acts_in = log;
    own->acts_as = name;
    own->acted_ms = sim.now_ms;
    EACH_HOST (other) {
        const struct seen *s = seen_of(other);
        if (are_namesakes(h, other)) {
            bool is_twin = slice_eq(disk_read(h, DATA "/" DATADIR_KEY ".key"),
                                    disk_read(other, DATA "/" DATADIR_KEY ".key"));
            sim_require(sim.now_ms < MAX(own->acts_since_ms, s->acts_since_ms) +
                                         (is_twin ? TWIN_MS : 2 * HEARD_MS),
                        h, "no name has two holders");
        }
    }
}

/* --- the end --- */

static const char *server_flaw(const struct sim_host *h)
{
    if (h->api == NULL || !raft_has_leader(h)) {
        return "each server serves";
    }
    const struct data *data = h->member->image.data;
    const struct sim_host *leader = data->log->leader;
    size_t n_running = 0;
    EACH_HOST (other) {
        n_running += other->member != NULL && other->member->image.data == data;
        bool is_served = data_get(data, str_printf(sim.arena, "/registry/persistentvolumes/%s",
                                                   other->label)) == NULL;
        EACH_HOST (node) {
            is_served |=
                acts(node) && node->node->acts_in == data->log &&
                str_eq(seen_of(node)->acts_as, other->label) &&
                disk_find(node, str_printf(sim.arena, VOLUMES "/%s", other->label)) != NULL;
        }
        if (!is_served) {
            return "each volume has its node and its folder";
        }
    }
    STRINGS_EACH (path, STRINGS(DATA "/authority/shared.json", DATA "/authority/ca.key",
                                DATA "/authority/sa.key",
                                DATA "/" DATADIR_SHARED "/settings/flags.json")) {
        if (!slice_eq(disk_read(h, *path), disk_read(leader, *path))) {
            return "all servers have the same keys and settings";
        }
    }
    const struct rotation_progress *rotation = &seen_of(h)->state.record->rotation;
    if (rotation->serial != 0 && !rotation->finished) {
        return "a rotation ends";
    }
    if (n_running != data->n_members) {
        return "each member runs";
    }
    return api_readable_writes(h) != data->writes ? "each server reads all that it stores" : NULL;
}

const char *judge_flaw(struct sim_host *h)
{
    const struct host_state *state = &seen_of(h)->state;
    bool runs_node = host_has_joined(state) && state->runs_node;
    if (runs_node && !acts(h)) {
        return "each node works";
    }
    EACH_HOST (other) {
        if (are_namesakes(h, other)) {
            return "each name has one holder";
        }
    }
    if (!runs_node && h->runs_pods && !h->reset_is_forced) {
        return "a host without a node runs no pods";
    }
    return host_is_server(state) ? server_flaw(h) : NULL;
}

void judge_end(void)
{
    uint64_t missing = owed_writes();
    EACH_HOST (h) {
        missing &= ~api_readable_writes(h);
        if (!host_is_server(&seen_of(h)->state)) { /* its volume was away when it was reset */
            missing &=
                ~writes_in(h, UNMOUNTED IMAGE_FILE) & ~writes_in(h, DATA "/store" IMAGE_FILE);
        }
    }
    sim_require(missing == 0, NULL, "each write is served in the end, and %#" PRIx64 " are not",
                missing);
}
