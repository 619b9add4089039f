/* raft.c - Raft as its users see it. An entry commits at once, on all members within reach.
 *
 * tests/sim judges the real store. This model has only the refusals that the hosts' code meets. */
#include "api/store/at_once.h"
#include "api/store/port.h"
#include "raft/member/compression.h"
#include "tests/cluster/hosts/sim/sim.h"

#define ELECTION_MS 1000u
#define CHANGE_MS 7000u

static struct log *logs;

struct log *raft_logs(void)
{
    return logs;
}

const struct sim_member *data_member(const struct data *data, uint64_t id)
{
    for (size_t i = 0; i < data->n_members; i++) {
        if (data->members[i].id == id) {
            return &data->members[i];
        }
    }
    return NULL;
}

static size_t place_of(const struct data *data, const char *key)
{
    size_t low = 0;
    for (size_t high = data->n_rows; low < high;) {
        size_t middle = (low + high) / 2;
        if (strcmp(data->rows[middle]->key, key) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

const struct row *data_get(const struct data *data, const char *key)
{
    size_t at = place_of(data, key);
    return at < data->n_rows && str_eq(data->rows[at]->key, key) ? data->rows[at] : NULL;
}

void data_put(struct data *data, struct row row)
{
    size_t at = place_of(data, row.key);
    size_t rest = at + (data_get(data, row.key) != NULL);
    const struct row **rows = xarena_calloc(sim.arena, data->n_rows + 1, sizeof(void *));
    for (size_t i = 0; i < at; i++) {
        rows[i] = data->rows[i];
    }
    data->key_revision = data->revision = row.revision = data->log->head->revision + 1;
    if (row.value != NULL) {
        row.key = str_copy(sim.arena, row.key);
        row.value = str_copy(sim.arena, row.value);
        rows[at++] = arena_dup(sim.arena, &row, sizeof(row));
    }
    while (rest < data->n_rows) {
        rows[at++] = data->rows[rest++];
    }
    data->rows = rows;
    data->n_rows = at;
}

const struct data *raft_found(const struct data *from, struct sim_member self, uint64_t bump)
{
    struct data *data =
        arena_dup(sim.arena, from != NULL ? from : &(struct data){.revision = 1}, sizeof(*data));
    logs = data->log = arena_dup(
        sim.arena, &(struct log){.next = logs, .head = data, .parent = data->log}, sizeof(*logs));
    data->revision += (int64_t)bump;
    data->members[0] = self;
    data->n_members = 1;
    return data;
}

/* --- links and leaders --- */

static const struct sim_member *listed(const struct sim_host *h, const struct log *log)
{
    const struct member *m = h->member;
    return m != NULL && m->image.data->log == log ? data_member(log->head, m->image.member) : NULL;
}

static bool trusts(const struct sim_host *x, const struct sim_host *y)
{
    return certificate_is_trusted(disk_read(y, DATA "/pki/store.crt"),
                                  disk_read(x, DATA "/authority/store-ca.crt"), host_clock_s(x));
}

static bool knows(const struct sim_host *x, const struct sim_host *y)
{
    const struct data *known = x->member->image.data;
    for (size_t i = 0; i < known->n_members; i++) {
        if (host_at(known->members[i].url) == y) {
            return true;
        }
    }
    return false;
}

/* As in tools/pintle/heal/find_peers.h. */
static bool finds(const struct sim_host *x, const struct sim_host *y)
{
    EACH_HOST (h) {
        if (h->member != NULL && hosts_connect(x, h) &&
            (knows(x, h) || str_in(h->address, x->member->hints)) && (h == y || knows(h, y))) {
            return true;
        }
    }
    return false;
}

static bool can_talk(const struct sim_host *x, const struct sim_host *y)
{
    struct member **link = &x->member->linked[y - sim.hosts];
    if (!hosts_connect(x, y) || !str_eq(x->member->address, x->address) ||
        !str_eq(y->member->address, y->address)) {
        *link = NULL;
    } else if (*link != y->member && (finds(x, y) || finds(y, x)) && trusts(x, y) && trusts(y, x)) {
        *link = y->member;
    }
    return *link == y->member;
}

static bool are_linked(const struct sim_host *x, const struct sim_host *y, const struct log *log)
{
    return x != NULL && listed(x, log) != NULL && listed(y, log) != NULL &&
           (x == y || can_talk(x, y));
}

static size_t count_voters(const struct data *data)
{
    size_t n = 0;
    for (size_t i = 0; i < data->n_members; i++) {
        n += !data->members[i].is_learner;
    }
    return n;
}

static size_t count_votes(const struct sim_host *h, const struct log *log)
{
    size_t n = 0;
    EACH_HOST (other) {
        n += are_linked(h, other, log) && !listed(other, log)->is_learner;
    }
    return n;
}

static bool can_lead(const struct sim_host *h, const struct log *log)
{
    return are_linked(h, h, log) && h->member->image.data == log->head &&
           !listed(h, log)->is_learner && count_votes(h, log) > count_voters(log->head) / 2;
}

static void replicate(const struct data *data)
{
    EACH_HOST (h) {
        if (h->member != NULL && h->member->image.data != data &&
            are_linked(data->log->leader, h, data->log)) {
            h->member->image.data = data;
            disk_write(h, DATA "/store" IMAGE_FILE,
                       slice_of(&h->member->image, sizeof(struct image)));
        }
    }
}

void raft_settle(void)
{
    EACH_LOG (log) {
        if (log->leader != NULL && !can_lead(log->leader, log)) {
            sim_trace(log->leader, "leads no more");
            log->leader = NULL;
            log->leaderless_ms = sim.now_ms;
        }
        for (size_t i = 0;
             log->leader == NULL && sim.now_ms >= log->leaderless_ms + ELECTION_MS && i < HOSTS;
             i++) {
            struct sim_host *h = &sim.hosts[(log->leaderless_ms + i) % HOSTS];
            if (can_lead(h, log)) {
                sim_trace(h, "leads");
                log->leader = h;
            }
        }
        replicate(log->head);
    }
}

bool raft_has_leader(const struct sim_host *h)
{
    const struct data *data = h->member != NULL ? h->member->image.data : NULL;
    return data != NULL && data == data->log->head && can_lead(data->log->leader, data->log) &&
           are_linked(data->log->leader, h, data->log);
}

bool raft_shows_removal(const struct sim_host *h)
{
    const struct image own = h->member->image;
    EACH_HOST (other) {
        const struct data *known = other->member != NULL ? other->member->image.data : NULL;
        if (known != NULL && known->log == own.data->log && known->index >= own.data->index &&
            data_member(known, own.member) == NULL && (other == h || can_talk(h, other))) {
            return true;
        }
    }
    return false;
}

bool raft_await_leader(uint64_t timeout_ms)
{
    uint64_t end_ms = sim.now_ms + timeout_ms;
    sim_sleep(1 + sim_below(3));
    while (!raft_has_leader(sim.process->host) && sim.now_ms < end_ms) {
        sim_sleep(ELECTION_MS / 2);
    }
    return raft_has_leader(sim.process->host);
}

struct data *raft_edit(const struct sim_host *h)
{
    ASSERT(raft_has_leader(h));
    struct data *data = arena_dup(sim.arena, h->member->image.data, sizeof(*data));
    data->index++;
    return data;
}

/* Those that take part in a change of members get it, whatever it makes of them. */
void raft_commit(struct data *data)
{
    judge_commit(data->log->head, data);
    access_note_commit(data->log->head, data);
    replicate(data);
    data->log->head = data;
    raft_settle();
}

/* --- members --- */

/* As etcd's strict check: no addition while a voter is absent, and no removal that costs the
 * majority. The last voter has no protection here, so that the judge sees who tries. */
static enum err check_change(const struct data *data, const struct member_change *change)
{
    const struct log *log = data->log;
    const struct sim_member *found = data_member(data, change->id);
    size_t voters = count_voters(data);
    size_t votes = count_votes(log->leader, log);
    bool is_there = false;
    EACH_HOST (h) {
        is_there |= are_linked(log->leader, h, log) && h->member->image.member == change->id;
    }
    for (size_t i = 0; i < data->n_members; i++) {
        if (str_in(data->members[i].url, change->peer_urls)) {
            return ERR_PEER_URL_EXISTS;
        }
    }
    if (change->kind == MEMBER_ADD_LEARNER) {
        return votes == voters && data->n_members < MEMBERS_MAX ? OK : ERR_UNHEALTHY;
    }
    if (found == NULL) {
        return ERR_MEMBER_NOT_FOUND;
    }
    if (change->kind == MEMBER_PROMOTE) {
        return is_there && found->is_learner ? OK : ERR_LEARNER_NOT_READY;
    }
    bool keeps_majority =
        found->is_learner || !is_there || voters == 1 || votes - 1 > (voters - 1) / 2;
    return change->kind == MEMBER_UPDATE || keeps_majority ? OK : ERR_UNHEALTHY;
}

static enum err change_member(const struct member_change *change)
{
    const struct sim_host *h = sim.process->host;
    enum err e = check_change(h->member->image.data, change);
    if (e != OK) {
        return e;
    }
    struct data *data = raft_edit(h);
    if (change->kind == MEMBER_ADD_LEARNER) {
        data->members[data->n_members++] = (struct sim_member){change->id, "", .is_learner = true};
    }
    struct sim_member *m = &data->members[data_member(data, change->id) - data->members];
    if (change->kind == MEMBER_REMOVE) {
        *m = data->members[--data->n_members];
    } else if (change->kind == MEMBER_PROMOTE) {
        m->is_learner = false;
    } else {
        m->url = str_copy(sim.arena, change->peer_urls[0]);
    }
    static const char *const verbs[] = {[MEMBER_ADD_LEARNER] = "adds",
                                        [MEMBER_REMOVE] = "removes",
                                        [MEMBER_UPDATE] = "moves",
                                        [MEMBER_PROMOTE] = "promotes"};
    sim_trace(h, "%s the member %" PRIx64, verbs[change->kind], change->id);
    raft_commit(data);
    return rng_chance(&sim.rng, sim.loss_rate) ? ERR_TIMEOUT : OK;
}

SIMULATE(store_port_submit, void, struct store_port *port, struct member_op *op)
{
    sim_effect();
    op->err = raft_await_leader(CHANGE_MS) ? change_member(op->change) : ERR_TIMEOUT;
    op->done(op);
}

SIMULATE(store_port_flush, void, struct store_port *port)
{
}

SIMULATE(member_id, uint64_t, const struct member *m)
{
    return m->image.member;
}

/* A simulated store has no file whose form could change. */
SIMULATE(member_want_compression, void, struct member *m, bool wants)
{
    (void)m;
    (void)wants;
}

SIMULATE(member_status, struct member_status, const struct member *m)
{
    const struct sim_host *leader = raft_has_leader(m->host) ? m->image.data->log->leader : NULL;
    return (struct member_status){.leader = leader != NULL ? leader->member->image.member : 0,
                                  .is_leader = leader == m->host,
                                  .committed_index = (uint64_t)m->image.data->index};
}

SIMULATE(member_peers, struct member_info *, struct member *m, size_t *n)
{
    struct {
        struct member_info members[MEMBERS_MAX];
        char *urls[MEMBERS_MAX][2];
    } *list = xalloc(sizeof(*list));
    *n = m->image.data->n_members;
    for (size_t i = 0; i < *n; i++) {
        const struct sim_member *one = &m->image.data->members[i];
        list->urls[i][0] = (char *)(uintptr_t)one->url;
        list->urls[i][1] = NULL;
        list->members[i] = (struct member_info){one->id, (char *)(uintptr_t)one->name,
                                                list->urls[i], .is_learner = one->is_learner};
    }
    return list->members;
}

/* --- keys. The caller's task waits within these calls. --- */

static void finish(struct store_call *call, enum err e)
{
    call->err = e;
    call->message = err_text(e);
    call->revision = sim.process->host->member->image.data->revision;
    call->done(call);
}

SIMULATE(store_range, void, struct store *store, const struct store_range *range,
         struct store_call *call)
{
    if (!range->serializable && !raft_await_leader(call->timeout_ms)) {
        finish(call, ERR_NO_LEADER);
        return;
    }
    const struct data *data = sim.process->host->member->image.data;
    const char *key = (const char *)range->key.data;
    size_t first = place_of(data, key);
    call->n_kvs = range->end.len > 0 ? place_of(data, (const char *)range->end.data) - first
                                     : data_get(data, key) != NULL;
    call->kvs = xcalloc(call->n_kvs + 1, sizeof(*call->kvs));
    for (size_t i = 0; i < call->n_kvs; i++) {
        const struct row *row = data->rows[first + i];
        call->kvs[i] = (struct store_kv){slice_str(row->key), slice_str(row->value),
                                         .mod_revision = row->revision};
    }
    call->count = (int64_t)call->n_kvs;
    finish(call, OK);
}

SIMULATE(store_read_at_once, void, struct store *store, struct store_call *call)
{
}

SIMULATE(store_txn, void, struct store *store, const struct store_op *ops, size_t n,
         struct store_call *call)
{
    sim_effect();
    if (!raft_await_leader(call->timeout_ms)) {
        finish(call, ERR_TIMEOUT);
        return;
    }
    struct data *data = raft_edit(sim.process->host);
    call->succeeded = true;
    for (const struct store_op *op = ops; op < ops + n; op++) {
        const char *key = (const char *)op->key.data;
        const struct row *row = data_get(data, key);
        call->succeeded &=
            op->compare == STORE_ALWAYS || op->expected == (row != NULL ? row->revision : 0);
        if (op->action != STORE_KEEP) {
            data_put(data, (struct row){key, .value = op->action == STORE_PUT
                                                          ? (const char *)op->value.data
                                                          : NULL});
        }
    }
    if (call->succeeded) {
        raft_commit(data);
    }
    finish(call, rng_chance(&sim.rng, sim.loss_rate) ? ERR_TIMEOUT : OK);
}
