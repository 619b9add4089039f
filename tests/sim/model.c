/* model.c - the log that was committed, and a second opinion of what it means.
 *
 * The first member that is seen to hold a committed entry adds it; all others are compared. Each entry is executed on a plain model
 * of the key space, written from etcd's rules and sharing nothing with the engine. Every event of every key is kept, so reads,
 * watches and answers can be judged at any revision.
 */
#include "tests/sim/sim.h"

#include <stdlib.h>

#include "api/proto/raft.pb-c.h"
#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "tests/sim/access.h"
#include "tests/sim/keyspace.h"
#include "tests/sim/leases.h"
#include "tests/sim/ranks.h"

void model_init(struct model *m)
{
    *m = (struct model){0};
    m->cap = 1024;
    m->log = xcalloc(m->cap, sizeof(*m->log));
    m->revision = 1;
    m->compacted = -1;
    m->log[0].revision = 1;
    m->log[0].compacted = -1;
}

static void forget_entries(struct model *m)
{
    for (; m->n > 0; m->n--) {
        buf_unref(&m->log[m->n].data);
    }
}

void model_deinit(struct model *m)
{
    forget_entries(m);
    free(m->log);
    free(m->events);
    free(m->results);
    free(m->hashes);
}

/* --- values ------------------------------------------------------------------------------------------------------- */

/* With tiny thresholds, every other value repeats its number, so that members can compress it. */
static void fill(uint8_t *p, uint64_t number, uint32_t len)
{
    struct rng r = {number};
    for (uint32_t i = 0; i < len; i += 8) {
        uint64_t v = i == 0 || (SIM_TINY && number % 2 == 0) ? number : rng_next(&r);
        memcpy(p + i, &v, len - i < 8 ? len - i : 8);
    }
}

struct buf *model_value(uint64_t number, uint32_t len)
{
    ASSERT(len >= 8);
    struct buf *b = buf_create(len);
    fill(b->data, number, len);
    return b;
}

uint64_t model_entry_hash(uint64_t term, uint32_t type, const struct buf *data)
{
    struct slice d = buf_slice(data);
    uint64_t parts[3] = {term, type, d.len == 0 ? 0 : hash64(d.data, d.len)};
    return hash64(parts, sizeof(parts));
}

/* --- results ------------------------------------------------------------------------------------------------------- */

static struct model_result *slot_of(struct model_result *table, size_t cap, uint64_t id)
{
    size_t i = (size_t)(id * 0x9e3779b97f4a7c15u) & (cap - 1);
    while (table[i].id != 0 && table[i].id != id) {
        i = (i + 1) & (cap - 1);
    }
    return &table[i];
}

/* A member may propose a request again, but only one copy may ever be committed. An id alone can come
 * twice, after a clock was set back. */
static void add_result(struct sim *s, struct model *m, const struct model_result *r)
{
    if (r->id == 0) {
        return;
    }
    if (2 * m->n_results >= m->cap_results) {
        size_t cap = m->cap_results == 0 ? 1024 : 2 * m->cap_results;
        struct model_result *table = xcalloc(cap, sizeof(*table));
        for (size_t i = 0; i < m->cap_results; i++) {
            if (m->results[i].id != 0) {
                *slot_of(table, cap, m->results[i].id) = m->results[i];
            }
        }
        free(m->results);
        m->results = table;
        m->cap_results = cap;
    }
    struct model_result *slot = slot_of(m->results, m->cap_results, r->id);
    if (slot->id == 0) {
        *slot = *r;
        m->n_results++;
    } else if (slot->request_hash == r->request_hash) {
        sim_violation(s, "once", "entries %llu and %llu hold the same request", (unsigned long long)slot->index, (unsigned long long)r->index);
    }
}

const struct model_result *model_result(const struct model *m, uint64_t id)
{
    if (m->cap_results == 0) {
        return NULL;
    }
    const struct model_result *r = slot_of(m->results, m->cap_results, id);
    return r->id == id ? r : NULL;
}

/* --- keys ---------------------------------------------------------------------------------------------------------- */

const struct model_event *model_at(const struct model *m, uint32_t key, int64_t revision)
{
    size_t at = m->last[key];
    while (at != 0 && m->events[at - 1].revision > revision) {
        at = m->events[at - 1].before;
    }
    return at == 0 || m->events[at - 1].deleted ? NULL : &m->events[at - 1];
}

/* --- leases ---------------------------------------------------------------------------------------------------------- */

struct asked_lease *sim_lease(struct sim *s, int64_t id)
{
    for (size_t i = 0; i < SIM_LEASES; i++) {
        if (s->leases[i].id == id) {
            return &s->leases[i];
        }
    }
    return NULL;
}

bool model_has_lease(struct sim *s, const struct model *m, int64_t id)
{
    const struct asked_lease *l = sim_lease(s, id);
    return l != NULL && m->lease_alive[l - s->leases];
}

static enum err grant(struct sim *s, struct model *m, const Etcdserverpb__LeaseGrantRequest *r)
{
    struct asked_lease *l = sim_lease(s, r->id);
    if (l == NULL) {
        sim_violation(s, "model", "a lease %lld that no client asked for", (long long)r->id);
        return OK;
    }
    if (m->lease_alive[l - s->leases]) {
        return ERR_LEASE_EXISTS;
    }
    m->lease_alive[l - s->leases] = true;
    m->counts.grants++;
    return OK;
}

static enum err revoke(struct sim *s, struct model *m, int64_t id)
{
    if (!model_has_lease(s, m, id)) {
        return ERR_LEASE_NOT_FOUND;
    }
    struct asked_lease *l = sim_lease(s, id);
    leases_judge_end(s, l);
    m->lease_alive[l - s->leases] = false;
    m->counts.revocations++;
    keyspace_delete_leased(m, id);
    return OK;
}

/* --- entries --------------------------------------------------------------------------------------------------------- */

static enum err compact(struct model *m, int64_t revision)
{
    if (revision <= m->compacted) {
        return ERR_COMPACTED;
    }
    if (revision > m->revision) {
        return ERR_FUTURE_REV;
    }
    m->compacted = revision;
    return OK;
}

static enum err execute(struct sim *s, struct model *m, const Etcdserverpb__InternalRaftRequest *r, struct bytes *reply)
{
    if (m->no_space && (r->put != NULL || r->lease_grant != NULL ||
                        (r->txn != NULL && engine_txn_cost(r->txn) > 0))) {
        return ERR_NO_SPACE;
    }
    if (access_refuses(m, r)) {
        return ERR_USER_EMPTY;
    }
    if (r->alarm != NULL && r->alarm->alarm == ETCDSERVERPB__ALARM_TYPE__NOSPACE) {
        m->no_space = r->alarm->action == ETCDSERVERPB__ALARM_REQUEST__ALARM_ACTION__ACTIVATE;
    } else if (r->put != NULL) {
        return keyspace_put(s, m, r->put, reply);
    } else if (r->delete_range != NULL) {
        keyspace_delete(s, m, r->delete_range, reply);
    } else if (r->txn != NULL) {
        return keyspace_txn(s, m, r->txn, reply);
    } else if (r->lease_grant != NULL) {
        return grant(s, m, r->lease_grant);
    } else if (r->lease_revoke != NULL) {
        return revoke(s, m, r->lease_revoke->id);
    } else if (r->compaction != NULL) {
        return compact(m, r->compaction->revision);
    }
    access_execute(m, r);
    return OK;
}

static void normal_entry(struct sim *s, struct model *m, const struct buf *data)
{
    if (data == NULL || data->len == 0) {
        return;
    }
    Etcdserverpb__InternalRaftRequest *r = etcdserverpb__internal_raft_request__unpack(NULL, data->len, data->data);
    if (r == NULL) {
        sim_violation(s, "model", "entry %zu is no request", m->n);
        return;
    }
    struct bytes reply = {0};
    enum err e = execute(s, m, r, &reply);
    m->revision = keyspace_revision(m);
    struct model_result result = {.id = r->header == NULL ? 0 : r->header->id, .index = m->n, .err = e, .revision = m->revision};
    result.reply_hash = hash64(reply.data, reply.len);
    bytes_deinit(&reply);
    result.request_hash = hash64(data->data, data->len);
    add_result(s, m, &result);
    etcdserverpb__internal_raft_request__free_unpacked(r, NULL);
}

static struct model_member *find_member(struct model *m, uint64_t id)
{
    for (size_t i = 0; i < m->n_members; i++) {
        if (m->members[i].id == id) {
            return &m->members[i];
        }
    }
    return NULL;
}

bool model_is_gone(const struct model *m, uint64_t id)
{
    for (size_t i = 0; i < m->n_members; i++) {
        if (m->members[i].id == id) {
            return m->members[i].gone;
        }
    }
    return false;
}

bool node_is_gone(const struct node *n)
{
    return model_is_gone(node_model(n), n->id);
}

static bool is_only_voter(const struct model *m, const struct model_member *x)
{
    size_t voters = 0;
    for (size_t i = 0; i < m->n_members; i++) {
        voters += m->members[i].voter && !m->members[i].gone ? 1u : 0u;
    }
    return x->voter && voters == 1;
}

/* A removal is refused for unknown members and for the only voter; a new id is accepted unless its URL is taken: ids and URLs go together here. An
 * id that is there as a learner comes again, as a voter, when it is promoted. */
static void change_entry(struct sim *s, struct model *m, const struct buf *data)
{
    Raftpb__ConfChange *cc = data == NULL ? NULL : raftpb__conf_change__unpack(NULL, data->len, data->data);
    if (cc == NULL) {
        return;
    }
    for (size_t i = 0; i < m->n_members; i++) {
        m->members[i].voted = m->members[i].voter && !m->members[i].gone;
    }
    struct model_member *x = find_member(m, cc->node_id);
    bool adds_voter = cc->type == RAFTPB__CONF_CHANGE_TYPE__ConfChangeAddNode;
    if (cc->type == RAFTPB__CONF_CHANGE_TYPE__ConfChangeRemoveNode) {
        if (x != NULL && !x->gone && !is_only_voter(m, x)) {
            x->gone = true;
        }
    } else if (x != NULL) {
        if (adds_voter && !x->voter && !x->gone) {
            ranks_promoted(s, x->id);
        }
        x->voter = x->voter || adds_voter;
    } else if (cc->type != RAFTPB__CONF_CHANGE_TYPE__ConfChangeUpdateNode) {
        ASSERT(m->n_members < SIM_MEMBERS_EVER);
        m->members[m->n_members++] = (struct model_member){.id = cc->node_id, .voter = adds_voter};
    }
    raftpb__conf_change__free_unpacked(cc, NULL);
}

void model_commit(struct sim *s, struct model *m, uint64_t term, uint32_t type, struct buf *data)
{
    if (m->n + 1 == m->cap) {
        m->cap *= 2;
        m->log = xrealloc(m->log, m->cap * sizeof(*m->log));
    }
    m->n++;
    if (type == RAFT_ENTRY_NORMAL) {
        normal_entry(s, m, data);
    } else {
        change_entry(s, m, data);
    }
    m->log[m->n] = (struct canon_entry){.term = term, .type = type, .data = data == NULL ? NULL : buf_ref(data), .hash = model_entry_hash(term, type, data),
                                        .revision = m->revision, .compacted = m->compacted, .counts = m->counts, .access = m->access, .seen_at = s->now};
}

void model_refound(struct sim *s, struct model *m)
{
    forget_entries(m);
    for (size_t i = 0; i < s->set.n_founders; i++) {
        m->members[i] = (struct model_member){.id = s->nodes[i].id, .voter = true, .voted = true};
        m->log[++m->n] = (struct canon_entry){.term = 1, .revision = m->revision, .compacted = m->compacted, .counts = m->counts};
    }
    m->n_members = s->set.n_founders;
}
