/* store.c - Raft as its users see it. A write commits at once, on all members within reach.
 *
 * tests/sim judges the real store. This model has only the refusals that the hosts' code relies on.
 */
#include "tests/controllers/hosts/sim/sim.h"

size_t name_index(const char *name)
{
    size_t index = (size_t)(name[0] - 'a');
    ASSERT(index < NAMES && name[1] == '\0');
    return index;
}

const char *name_at(size_t index)
{
    static const char *const names[NAMES] = {"a", "b", "c", "d", "e", "f", "g", "h", "i"};
    return names[index];
}

bool writes_has(const struct writes *writes, unsigned write)
{
    return (writes->bits[write / 64] >> write % 64 & 1) != 0;
}

bool hosts_connect(const struct sim_host *x, const struct sim_host *y)
{
    return x->is_on && y->is_on && x->side == y->side;
}

struct store store_found(struct sim *s, const struct store *from, const char *peer_url,
                         int64_t bump)
{
    ASSERT(s->n_logs < LOGS_MAX);
    struct data *data = xarena_calloc(s->arena, 1, sizeof(*data));
    if (from != NULL) {
        *data = *from->data;
    }
    data->revision += 1 + bump;
    data->n_members = 1;
    data->members[0] = (struct store_member){
        .id = sim_unique(s, "m"), .name = "run", .peer_url = str_copy(s->arena, peer_url)};
    struct log *log = &s->logs[s->n_logs++];
    *log = (struct log){.head = data, .parent = from != NULL ? from->log : NULL};
    return (struct store){log, data->members[0].id, data};
}

static const struct store_member *member_in(const struct data *data, const struct sim_host *h)
{
    return store_member_find(data->members, data->n_members, h->disk.store.member);
}

static bool runs_in(const struct sim_host *h, const struct log *log)
{
    return h->server.facts.runs && h->disk.store.log == log &&
           str_eq(h->server_address, h->address);
}

static bool is_where_listed(const struct sim_host *h)
{
    const struct store_member *member = member_in(h->disk.store.log->head, h);
    const char *at = member != NULL ? strstr(member->peer_url, h->address) : NULL;
    return at != NULL && at[strlen(h->address)] == ':';
}

/* Either of two members can dial the other. */
static bool are_linked(const struct sim_host *x, const struct sim_host *y, const struct log *log)
{
    return runs_in(x, log) && runs_in(y, log) && member_in(log->head, x) != NULL &&
           member_in(log->head, y) != NULL &&
           (x == y || (hosts_connect(x, y) && (is_where_listed(x) || is_where_listed(y))));
}

static size_t count_voters(const struct data *data)
{
    size_t n = 0;
    for (size_t i = 0; i < data->n_members; i++) {
        n += !data->members[i].learner;
    }
    return n;
}

static size_t count_votes(struct sim *s, const struct sim_host *h, const struct log *log)
{
    size_t n = 0;
    EACH_HOST (other, s) {
        n += are_linked(h, other, log) && !member_in(log->head, other)->learner;
    }
    return n;
}

static bool can_lead(struct sim *s, const struct sim_host *h, const struct log *log)
{
    return h != NULL && are_linked(h, h, log) && h->disk.store.data == log->head &&
           !member_in(log->head, h)->learner &&
           count_votes(s, h, log) > count_voters(log->head) / 2;
}

static void replicate(struct sim *s, struct log *log)
{
    EACH_HOST (h, s) {
        if (log->leader != NULL && are_linked(log->leader, h, log)) {
            h->disk.store.data = log->head;
        }
    }
}

void store_settle(struct sim *s)
{
    for (struct log *log = s->logs; log < s->logs + s->n_logs; log++) {
        if (!can_lead(s, log->leader, log)) {
            log->leader = NULL;
            for (size_t i = 0; i < HOSTS && log->leader == NULL; i++) {
                struct sim_host *h = &s->hosts[(s->now_ms / 1000 + i) % HOSTS];
                log->leader = can_lead(s, h, log) ? h : NULL;
            }
        }
        replicate(s, log);
    }
}

bool store_has_leader(const struct sim_host *h)
{
    const struct log *log = h->disk.store.log;
    return log != NULL && log->leader != NULL && are_linked(log->leader, h, log);
}

bool store_shows_removal(struct sim *s, const struct sim_host *h)
{
    const struct log *log = h->disk.store.log;
    bool shows = false;
    for (size_t i = 0; i < HOSTS && member_in(log->head, h) == NULL; i++) {
        const struct sim_host *other = &s->hosts[i];
        const struct data *known = other->disk.store.data;
        shows = shows ||
                (runs_in(other, log) && hosts_connect(h, other) && known != NULL &&
                 member_in(known, h) == NULL &&
                 (h->disk.store.data == NULL || known->revision >= h->disk.store.data->revision));
    }
    return shows;
}

struct data *store_edit(struct sim *s, const struct log *log)
{
    ASSERT(log->leader != NULL);
    struct data *data = arena_dup(s->arena, log->head, sizeof(*data));
    data->revision++;
    return data;
}

/* Those that take part in a change of members get it, whatever it makes of them. */
void store_commit(struct sim *s, struct log *log, struct data *data)
{
    const struct data *before = log->head;
    EACH_HOST (h, s) {
        if (are_linked(log->leader, h, log)) {
            h->disk.store.data = data;
        }
    }
    log->head = data;
    judge_members(s, log, before);
    store_settle(s);
}

unsigned store_write(struct sim *s, struct sim_host *h)
{
    if (s->n_writes + 1 == WRITE_WORDS * 64) {
        return 0;
    }
    struct log *log = h->disk.store.log;
    struct data *data = store_edit(s, log);
    if (data->record->history.unwritten) {
        struct cluster_record *record = record_copy(s->arena, data->record);
        record->history.unwritten = false;
        record->generation++;
        data->record = record;
        data->record_revision = data->revision;
    }
    if (h->disk.record->history.unwritten) {
        h->disk.record = data->record;
    }
    unsigned write = ++s->n_writes;
    data->writes.bits[write / 64] |= UINT64_C(1) << write % 64;
    log->acknowledged.bits[write / 64] |= UINT64_C(1) << write % 64;
    store_commit(s, log, data);
    sim_trace(s, h, "acknowledges write %u", write);
    return write;
}

static bool is_present(struct sim *s, const struct log *log, const char *member)
{
    bool present = false;
    EACH_HOST (h, s) {
        present =
            present || (are_linked(log->leader, h, log) && str_eq(h->disk.store.member, member));
    }
    return present;
}

static bool is_url_taken(const struct data *data, const char *url)
{
    bool taken = false;
    for (size_t i = 0; i < data->n_members; i++) {
        taken = taken || str_eq(data->members[i].peer_url, url);
    }
    return taken;
}

/* As etcd's strict check: no addition while a voter is absent, and no removal that costs the
 * majority. The last voter has no protection here, so that the judge sees who tries. */
bool store_change_member(struct sim *s, struct log *log, const struct membership_action *action)
{
    struct data *data = store_edit(s, log);
    const struct store_member *found =
        store_member_find(data->members, data->n_members, action->member);
    size_t at = found != NULL ? (size_t)(found - data->members) : data->n_members;
    size_t voters = count_voters(data);
    size_t votes = count_votes(s, log->leader, log);
    bool takes_url = action->peer_url != NULL && !is_url_taken(data, action->peer_url);
    bool is_there = found != NULL && is_present(s, log, found->id);
    if (action->kind == MEMBERSHIP_ADD_LEARNER && takes_url && votes == voters &&
        at < MEMBERS_MAX) {
        data->members[data->n_members++] =
            (struct store_member){NULL, str_copy(s->arena, action->member), "",
                                  str_copy(s->arena, action->peer_url), true};
    } else if (action->kind == MEMBERSHIP_PROMOTE && is_there && found->learner) {
        data->members[at].learner = false;
    } else if (action->kind == MEMBERSHIP_MOVE_MEMBER && found != NULL && takes_url) {
        data->members[at].peer_url = str_copy(s->arena, action->peer_url);
    } else if (action->kind == MEMBERSHIP_REMOVE_MEMBER && found != NULL &&
               (found->learner || !is_there || voters == 1 || votes - 1 > (voters - 1) / 2)) {
        memmove(&data->members[at], &data->members[at + 1],
                (--data->n_members - at) * sizeof(*found));
    } else {
        return false;
    }
    store_commit(s, log, data);
    return true;
}
