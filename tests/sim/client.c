/* client.c - those who use the cluster, and remember what they were told.
 *
 * Every request is judged by its answer; one whose member dies, or that times out, has an unknown end, and the log decides. The
 * highest revision that anybody was told of is what later linearizable reads, at any member, have to reach.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "engine/large_reply.h"
#include "base/text.h"
#include "raft/member/internal.h"
#include "tests/sim/access.h"
#include "tests/sim/admin.h"
#include "tests/sim/gray.h"
#include "tests/sim/leases.h"
#include "tests/sim/patience.h"
#include "tests/sim/ranks.h"
#include "tests/sim/reads.h"
#include "tests/sim/requests.h"
#include "tests/sim/shortcuts.h"

enum kind {
    ASK_PUT,
    ASK_DELETE,
    ASK_TXN,
    ASK_GRANT,
    ASK_REVOKE,
    ASK_COMPACT,
    ASK_READ,
    ASK_READ_LOCAL,
    ASK_READ_OLD,
    ASK_READ_SLOWLY,
    ASK_ADD,
    ASK_REMOVE,
    ASK_PROMOTE,
    ASK_TRANSFER,
    ASK_DEFRAG,
    ASK_FLUSH,
    ASK_WAIT_APPLIED,
    ASK_ACCESS,
    N_KINDS
};

static const char *const names[N_KINDS] = {
    [ASK_PUT] = "put",
    [ASK_DELETE] = "delete",
    [ASK_TXN] = "txn",
    [ASK_GRANT] = "grant",
    [ASK_REVOKE] = "revoke",
    [ASK_COMPACT] = "compact",
    [ASK_READ] = "read",
    [ASK_READ_LOCAL] = "local read",
    [ASK_READ_OLD] = "read of the past",
    [ASK_READ_SLOWLY] = "slow read",
    [ASK_ADD] = "add member",
    [ASK_REMOVE] = "remove member",
    [ASK_PROMOTE] = "promote member",
    [ASK_TRANSFER] = "transfer leadership",
    [ASK_DEFRAG] = "defragment",
    [ASK_FLUSH] = "flush",
    [ASK_WAIT_APPLIED] = "wait for applied",
    [ASK_ACCESS] = "change of rights",
};

struct client_op {
    struct member_op op;
    struct client_op *next;
    struct node *node;
    enum kind kind;
    int64_t seen; /* told to anybody before this was asked */
    uint64_t acked_index; /* likewise */
    uint64_t asked_at;
    unsigned round; /* of gray.h, plus 1; 0: none */
    struct patient_call *patient; /* NULL: not of patience.h */
    bool after_removal;           /* its member knew that it had been removed */
    uint32_t key; /* reads */
    struct member_change change;
    const char *urls[2];
    char url[40];
    bool probe;
};

static struct client_op *op_create(struct node *n, enum kind kind)
{
    struct client_op *c = xcalloc(1, sizeof(*c));
    c->node = n;
    c->kind = kind;
    c->seen = n->history->seen_revision;
    c->acked_index = n->history->acked_index;
    c->asked_at = n->sim->now;
    c->op.port = &n->port;
    static const _Atomic bool never;
    uint64_t caller = rng_below(&n->sim->rng, 3); /* 0: the server itself, as for a probe */
    c->op.caller = (struct member_caller){.gone = caller == 0 ? NULL : &never, .retries = caller == 2};
    return c;
}

static void op_free(struct client_op *c)
{
    buf_unref(&c->op.result.body);
    large_reply_close(&c->op.result.large);
    free(c);
}

static void submit(struct client_op *c)
{
    struct node *n = c->node;
    struct sim *s = n->sim;
    enum err e = member_submit(n->m, &c->op);
    sim_note(s, n, c->op.request_id + (uint64_t)c->kind, "asked: %s%s, m%" PRIu64, names[c->kind], e == OK ? "" : " (not taken)",
             (c->change.id != 0 ? c->change.id : c->op.target) & 0xffffu);
    if (e != OK) {
        buf_unref(&c->op.data);
        s->stats.refused++;
        if (c->probe) {
            n->probes[c->kind == ASK_PUT ? 0 : 1] = PROBE_WANTED;
        }
        op_free(c);
        return;
    }
    c->next = n->ops;
    n->ops = c;
    node_wake(n);
}

static void unlink_op(struct client_op *c)
{
    for (struct client_op **p = &c->node->ops; *p != NULL; p = &(*p)->next) {
        if (*p == c) {
            *p = c->next;
            return;
        }
    }
    UNREACHABLE();
}

/* --- proposals -------------------------------------------------------------------------------------------------------- */

static void propose(struct client_op *c, Etcdserverpb__InternalRaftRequest *r)
{
    Etcdserverpb__RequestHeader h = ETCDSERVERPB__REQUEST_HEADER__INIT;
    h.id = member_next_request_id(c->node->m);
    access_sign(c->node->sim, &h);
    r->header = &h;
    c->op.kind = MEMBER_PROPOSE;
    c->op.request_id = h.id;
    c->op.streams_reply = SIM_TINY && h.id % 4 != 0;
    c->op.growth = SIM_TINY && h.id % 3 == 0 && (r->txn != NULL || r->delete_range != NULL) ? GROWTH_VALUES : GROWTH_NONE;
    c->op.data = buf_create(etcdserverpb__internal_raft_request__get_packed_size(r));
    etcdserverpb__internal_raft_request__pack(r, c->op.data->data);
    submit(c);
}

struct put_parts {
    struct buf *value;
    Etcdserverpb__PutRequest put;
};

static void make_put(struct sim *s, struct put_parts *p, uint32_t key)
{
    p->value = model_value(++s->next_value, (uint32_t)rng_between(&s->rng, 8, s->set.value_max));
    p->put = (Etcdserverpb__PutRequest)ETCDSERVERPB__PUT_REQUEST__INIT;
    p->put.key = keys_name(&s->keys, key);
    p->put.value = (ProtobufCBinaryData){p->value->len, p->value->data};
    p->put.prev_kv = key % 2 == 1; /* so that entries meet cold records */
}

static void put_as(struct client_op *c, bool may_lease)
{
    struct node *n = c->node;
    struct sim *s = n->sim;
    struct put_parts p;
    make_put(s, &p, (uint32_t)rng_below(&s->rng, SIM_KEYS));
    p.put.lease = may_lease && rng_chance(&s->rng, 150) ? requests_lease(n) : 0;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.put = &p.put;
    propose(c, &r);
    buf_unref(&p.value);
}

static void put_something(struct node *n, bool probe)
{
    struct client_op *c = op_create(n, ASK_PUT);
    c->probe = probe;
    put_as(c, !probe);
}

struct member_op *client_attempt(struct node *n, bool writes, struct member_caller caller, struct patient_call *call)
{
    struct client_op *c = op_create(n, writes ? ASK_PUT : ASK_READ);
    const struct client_op *before = n->ops;
    c->op.caller = caller;
    c->patient = call;
    if (writes) {
        put_as(c, false);
    } else {
        c->op.kind = MEMBER_READ_INDEX;
        submit(c);
    }
    return n->ops != before ? &n->ops->op : NULL;
}

void client_put_in_round(struct node *n, unsigned round, uint32_t bytes)
{
    struct client_op *c = op_create(n, ASK_PUT);
    c->round = round + 1;
    c->op.caller.retries = true;
    struct put_parts p;
    make_put(n->sim, &p, (uint32_t)rng_below(&n->sim->rng, SIM_KEYS));
    buf_unref(&p.value);
    p.value = model_value(n->sim->next_value, bytes);
    p.put.value = (ProtobufCBinaryData){p.value->len, p.value->data};
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.put = &p.put;
    propose(c, &r);
    buf_unref(&p.value);
}

void client_put(struct node *n)
{
    put_something(n, false);
}

static void ask_delete(struct node *n)
{
    struct sim *s = n->sim;
    uint32_t key = (uint32_t)rng_below(&s->rng, SIM_KEYS);
    uint32_t end = key + (uint32_t)rng_below(&s->rng, SIM_KEYS_UNUSED);
    Etcdserverpb__DeleteRangeRequest d = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    d.key = keys_name(&s->keys, key);
    if (rng_chance(&s->rng, 300)) {
        d.range_end = keys_name(&s->keys, end);
    }
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.delete_range = &d;
    propose(op_create(n, ASK_DELETE), &r);
}

/* Compare and swap: the change that the client believes to be the newest, which sometimes is true. */
static void ask_txn(struct node *n)
{
    struct sim *s = n->sim;
    uint32_t key = (uint32_t)rng_below(&s->rng, SIM_KEYS);
    struct put_parts yes;
    struct put_parts no;
    make_put(s, &yes, key);
    make_put(s, &no, (key + 1) % SIM_KEYS);
    const struct model_event *e = model_at(node_model(n), key, node_model(n)->revision);
    Etcdserverpb__Compare cmp = ETCDSERVERPB__COMPARE__INIT;
    cmp.key = yes.put.key;
    if (rng_chance(&s->rng, 500)) {
        cmp.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__MOD;
        cmp.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_MOD_REVISION;
        cmp.mod_revision = e == NULL ? 0 : e->revision;
    } else {
        cmp.target = ETCDSERVERPB__COMPARE__COMPARE_TARGET__VERSION;
        cmp.target_union_case = ETCDSERVERPB__COMPARE__TARGET_UNION_VERSION;
        cmp.version = e == NULL ? 0 : e->version;
    }
    Etcdserverpb__RequestOp put_yes = ETCDSERVERPB__REQUEST_OP__INIT;
    put_yes.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    put_yes.request_put = &yes.put;
    Etcdserverpb__DeleteRangeRequest d = ETCDSERVERPB__DELETE_RANGE_REQUEST__INIT;
    d.key = no.put.key;
    Etcdserverpb__RequestOp delete_yes = ETCDSERVERPB__REQUEST_OP__INIT;
    delete_yes.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_DELETE_RANGE;
    delete_yes.request_delete_range = &d;
    Etcdserverpb__RequestOp put_no = ETCDSERVERPB__REQUEST_OP__INIT;
    put_no.request_case = ETCDSERVERPB__REQUEST_OP__REQUEST_REQUEST_PUT;
    put_no.request_put = &no.put;
    Etcdserverpb__Compare *compares[] = {&cmp};
    Etcdserverpb__RequestOp *success[] = {&put_yes, &delete_yes};
    Etcdserverpb__RequestOp *failure[] = {&put_no};
    Etcdserverpb__TxnRequest t = ETCDSERVERPB__TXN_REQUEST__INIT;
    t.n_compare = 1;
    t.compare = compares;
    t.n_success = rng_below(&s->rng, 3);
    t.success = success;
    t.n_failure = rng_below(&s->rng, 2);
    t.failure = failure;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.txn = &t;
    propose(op_create(n, ASK_TXN), &r);
    buf_unref(&yes.value);
    buf_unref(&no.value);
}

static void ask_random_write(struct node *n)
{
    struct arena *arena = xarena_create(4096);
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    requests_write(n, arena, &r);
    propose(op_create(n, r.put != NULL ? ASK_PUT : r.txn != NULL ? ASK_TXN : ASK_DELETE), &r);
    arena_destroy(&arena);
}

static void ask_access(struct node *n)
{
    struct arena *arena = xarena_create(1024);
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    access_draw(n, arena, &r);
    propose(op_create(n, ASK_ACCESS), &r);
    arena_destroy(&arena);
}

/* Several requests in one turn, which share batches and fill queues. */
static void ask_burst(struct node *n)
{
    for (uint64_t i = rng_between(&n->sim->rng, 2, 16); i > 0; i--) {
        client_put(n);
    }
}

void client_grant(struct node *n)
{
    struct sim *s = n->sim;
    struct asked_lease *l = NULL;
    for (size_t i = 0; i < SIM_LEASES && l == NULL; i++) {
        l = s->leases[i].id == 0 ? &s->leases[i] : NULL;
    }
    if (l == NULL) {
        return;
    }
    leases_begin(s, l);
    struct client_op *c = op_create(n, ASK_GRANT);
    Etcdserverpb__LeaseGrantRequest g = ETCDSERVERPB__LEASE_GRANT_REQUEST__INIT;
    g.id = l->id;
    g.ttl = l->ttl;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.lease_grant = &g;
    propose(c, &r);
}

static void ask_revoke(struct node *n)
{
    int64_t id = requests_lease(n);
    if (id == 0) {
        return;
    }
    sim_lease(n->sim, id)->revoke_asked = true;
    Etcdserverpb__LeaseRevokeRequest v = ETCDSERVERPB__LEASE_REVOKE_REQUEST__INIT;
    v.id = id;
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.lease_revoke = &v;
    propose(op_create(n, ASK_REVOKE), &r);
}

static void ask_compact(struct node *n)
{
    struct sim *s = n->sim;
    int64_t newest = node_model(n)->revision;
    int64_t from = node_model(n)->compacted < 1 ? 1 : node_model(n)->compacted;
    Etcdserverpb__CompactionRequest x = ETCDSERVERPB__COMPACTION_REQUEST__INIT;
    x.revision = (int64_t)rng_between(&s->rng, (uint64_t)from, (uint64_t)newest + (rng_chance(&s->rng, 50) ? 5u : 0u));
    x.physical = rng_chance(&s->rng, 200);
    Etcdserverpb__InternalRaftRequest r = ETCDSERVERPB__INTERNAL_RAFT_REQUEST__INIT;
    r.compaction = &x;
    propose(op_create(n, ASK_COMPACT), &r);
}

/* --- reads -------------------------------------------------------------------------------------------------------------- */

static void range_request(struct sim *s, Etcdserverpb__RangeRequest *r, uint8_t key[4], bool whole)
{
    *r = (Etcdserverpb__RangeRequest)ETCDSERVERPB__RANGE_REQUEST__INIT;
    if (whole) {
        key[0] = 'a';
        key[1] = 'z';
        r->key = (ProtobufCBinaryData){1, key};
        r->range_end = (ProtobufCBinaryData){1, key + 1};
        return;
    }
    r->key = keys_name(&s->keys, (uint32_t)rng_below(&s->rng, SIM_KEYS));
}

static void read_now(struct node *n, int64_t at, int64_t at_least, const char *what)
{
    struct sim *s = n->sim;
    Etcdserverpb__RangeRequest r;
    uint8_t key[4];
    range_request(s, &r, key, rng_chance(&s->rng, 300));
    r.revision = at;
    struct range_read *rr = NULL;
    struct range_info info;
    struct err_ctx ec = {{0}};
    struct engine *e = member_engine(n->m);
    enum err err = engine_range_open(e, &r, node_local_ns(n, s->now) / MS, &rr, &info, &ec);
    if (err == ERR_COMPACTED && at != 0 && at < engine_compact_revision(e)) {
        return;
    }
    if (err == ERR_FUTURE_REV && at > engine_revision(e)) {
        return;
    }
    if (err != OK) {
        sim_violation(s, what, "%s at revision %" PRId64 ": %s: %s", n->name, at, err_text(err), ec.text);
        return;
    }
    struct bytes b = {0};
    size_t got = engine_range_pull(rr, bytes_reserve(&b, info.kvs_bytes + 1), info.kvs_bytes, &err);
    engine_range_close(&rr);
    judge_range(n, &r, &info, slice_of(b.data, got), what);
    bytes_deinit(&b);
    if (info.header_revision < at_least) {
        sim_violation(s, what, "%s answers at revision %" PRId64 ", and %" PRId64 " had been acknowledged before the read was asked", n->name,
                      info.header_revision, at_least);
    }
    if (at_least >= 0 && info.header_revision > n->history->seen_revision) {
        n->history->seen_revision = info.header_revision;
    }
}

static void ask_read(struct node *n, bool probe)
{
    if (member_read_is_current(n->m)) {
        read_now(n, 0, n->history->seen_revision, "read");
        shortcuts_judge_read(n, n->history->acked_index, "read");
        n->sim->stats.paused_reads += n->m->work.job.is_paused;
    }
    struct client_op *c = op_create(n, ASK_READ);
    c->probe = probe;
    c->op.kind = MEMBER_READ_INDEX;
    submit(c);
}

/* As /readyz does it: a fit member passes at once if it could read without a round. Otherwise the check is a read. */
static void ask_health(struct node *n)
{
    if (member_status(n->m).unfit != FIT) {
        return;
    }
    if (!member_read_is_current(n->m)) {
        ask_read(n, false);
        return;
    }
    shortcuts_judge_read(n, n->history->acked_index, "health");
    n->sim->stats.paused_probes += n->m->work.job.is_paused;
}

/* --- leadership, the store -------------------------------------------------------------------------------------------------- */

static void ask_plain(struct node *n, enum kind kind, enum member_op_kind op_kind)
{
    struct client_op *c = op_create(n, kind);
    c->op.kind = op_kind;
    if (op_kind == MEMBER_TRANSFER) {
        const struct node *to = sim_random_up(n->sim);
        struct node *leader = sim_leader(n->sim);
        c->op.target = to->id;
        if (leader != NULL && rng_chance(&n->sim->rng, 900)) {
            c->node = leader;
            c->op.port = &leader->port;
        }
    }
    submit(c);
}

static void ask_some_read(struct node *n)
{
    ask_read(n, false);
}

static void ask_read_local(struct node *n)
{
    read_now(n, 0, -1, "local read");
    access_judge(n);
}

static void ask_read_old(struct node *n)
{
    read_now(n, (int64_t)rng_between(&n->sim->rng, 1, (uint64_t)node_model(n)->revision), -1, "read of the past");
}

static const struct {
    unsigned weight;
    void (*ask)(struct node *n); /* NULL: an op without anything to fill in, of the kind that follows */
    enum kind kind;
    enum member_op_kind op_kind;
} requests[] = {
    {300, client_put, ASK_PUT, MEMBER_PROPOSE},
    {60, ask_delete, ASK_DELETE, MEMBER_PROPOSE},
    {120, ask_txn, ASK_TXN, MEMBER_PROPOSE},
    {SIM_TINY ? 30 : 15, client_grant, ASK_GRANT, MEMBER_PROPOSE},
    {8, ask_revoke, ASK_REVOKE, MEMBER_PROPOSE},
    {SIM_TINY ? 50 : 25, ask_compact, ASK_COMPACT, MEMBER_PROPOSE},
    {200, ask_some_read, ASK_READ, MEMBER_PROPOSE},
    {60, ask_read_local, ASK_READ_LOCAL, MEMBER_PROPOSE},
    {40, ask_read_old, ASK_READ_OLD, MEMBER_PROPOSE},
    {20, reads_begin_slow, ASK_READ_SLOWLY, MEMBER_PROPOSE},
    {SIM_TINY ? 300 : 0, ask_random_write, ASK_TXN, MEMBER_PROPOSE},
    {SIM_TINY ? 10 : 0, ask_burst, ASK_PUT, MEMBER_PROPOSE},
    {SIM_TINY ? 300 : 0, reads_begin_random, ASK_READ_SLOWLY, MEMBER_PROPOSE},
    {4, NULL, ASK_TRANSFER, MEMBER_TRANSFER},
    {2, NULL, ASK_DEFRAG, MEMBER_DEFRAG},
    {4, NULL, ASK_FLUSH, MEMBER_FLUSH},
    {6, NULL, ASK_WAIT_APPLIED, MEMBER_WAIT_APPLIED},
};

static void client_event(struct sim *s, struct event *e)
{
    if (s->calm) {
        return;
    }
    unsigned total = 0;
    for (size_t i = 0; i < ARRAY_LEN(requests); i++) {
        total += requests[i].weight;
    }
    uint64_t pick = rng_below(&s->rng, total);
    size_t i = 0;
    while (pick >= requests[i].weight) {
        pick -= requests[i++].weight;
    }
    struct node *n = sim_random_up(s);
    n = n != NULL && s->lasting && n->paused_to > s->now ? NULL : n;
    if (n != NULL && !n->doomed && s->set.stays_small && rng_chance(&s->rng, 150)) {
        (s->set.authenticates && rng_chance(&s->rng, 600) ? ask_access : ask_health)(n);
    } else if (n != NULL && !n->doomed && requests[i].ask != NULL) {
        requests[i].ask(n);
    } else if (n != NULL && !n->doomed && !s->lasting) {
        ask_plain(n, requests[i].kind, requests[i].op_kind);
    }
    struct event next = *e;
    next.at = s->now + rng_between(&s->rng, 1, 2 * s->set.client_every);
    sim_schedule(s, &next);
}

/* --- membership ----------------------------------------------------------------------------------------------------------------- */

void client_ask_change(struct node *n, enum member_change_kind change, struct node *who)
{
    enum kind kind = change == MEMBER_REMOVE ? ASK_REMOVE : change == MEMBER_PROMOTE ? ASK_PROMOTE : ASK_ADD;
    struct client_op *c = op_create(n, kind);
    c->change = (struct member_change){.kind = change, .id = who->id, .peer_urls = c->urls};
    ranks_asking(who, &c->change);
    memcpy(c->url, who->url, sizeof(c->url));
    c->urls[0] = c->url;
    c->op.kind = MEMBER_CHANGE;
    c->op.change = &c->change;
    n->sim->stats.changes++;
    submit(c);
}

/* Refused before it was proposed, or when it was applied: the id never becomes a member. */
static bool never_added(enum err e)
{
    return e == ERR_NOT_ENOUGH_STARTED || e == ERR_UNHEALTHY || e == ERR_MEMBER_EXISTS || e == ERR_PEER_URL_EXISTS || e == ERR_TOO_MANY_LEARNERS;
}

static void change_answered(struct client_op *c)
{
    struct sim *s = c->node->sim;
    if (c->kind == ASK_ADD && never_added(c->op.err)) {
        struct node *n = sim_node_of(s, c->change.id);
        if (n != NULL && n->state == NODE_DOWN && n->stay_down) {
            node_wipe(n);
        }
    }
    if (c->kind == ASK_REMOVE && c->op.err == OK && !model_is_gone(node_model(c->node), c->change.id)) {
        sim_violation(s, "membership", "%s says that m%" PRIu64 " was removed, and it was not", c->node->name, c->change.id & 0xffffu);
    }
    if (c->kind == ASK_REMOVE && c->op.err == OK && c->change.id == c->node->id && c->node->state == NODE_UP) {
        struct client_op *late = op_create(c->node, ASK_PUT);
        late->after_removal = true;
        put_as(late, false);
    }
}

/* Nobody would answer it, and its client could not tell whether it was applied. */
static void judge_removed(const struct client_op *c, bool is_proposed)
{
    if (c->after_removal && c->op.caller.gone != NULL && is_proposed) {
        sim_violation(c->node->sim, "removal", "%s takes a write although it knows of its removal", c->node->name);
    }
}

/* --- answers -------------------------------------------------------------------------------------------------------------------------- */

static bool from_applying(enum err e)
{
    return e == OK || e == ERR_KEY_NOT_FOUND || e == ERR_LEASE_NOT_FOUND || e == ERR_LEASE_EXISTS || e == ERR_COMPACTED || e == ERR_FUTURE_REV;
}

/* Make a streamed reply the body. false: a snapshot has ended it. */
static bool read_large_reply(struct client_op *c)
{
    struct large_reply *large = c->op.result.large;
    struct bytes body = {0};
    enum err e = OK;
    while (e == OK && body.len < large_reply_bytes(large)) {
        size_t room = rng_between(&c->node->sim->rng, 1, 600);
        uint8_t *place = bytes_reserve(&body, room);
        body.len += large_reply_pull(large, place, room, &e);
        e = e == ERR_BUSY ? large_reply_fill(large) : e;
    }
    if (e != OK && e != ERR_LEADER_CHANGED) {
        sim_violation(c->node->sim, "answer", "%s cannot read a large reply: %s", c->node->name, err_text(e));
    }
    c->op.result.body = buf_copy(bytes_slice(&body));
    bytes_deinit(&body);
    return e == OK;
}

static void judge_proposal(struct client_op *c)
{
    struct sim *s = c->node->sim;
    if (!from_applying(c->op.err) || (c->op.result.large != NULL && !read_large_reply(c))) {
        s->stats.unknown++;
        return;
    }
    struct sim_history *h = c->node->history;
    const struct model_result *r = model_result(&h->model, c->op.request_id);
    if (r == NULL) {
        sim_violation(s, "answer", "%s acknowledges a %s that is not in the committed log", c->node->name, names[c->kind]);
        return;
    }
    if (r->err != c->op.err || r->revision != c->op.result.revision) {
        sim_violation(s, "answer", "%s answers a %s with %s at revision %" PRId64 ", the model has %s at %" PRId64, c->node->name, names[c->kind],
                      err_text(c->op.err), c->op.result.revision, err_text(r->err), r->revision);
        return;
    }
    if (r->revision < c->seen || (c->kind == ASK_PUT && r->err == OK && r->revision <= c->seen)) {
        sim_violation(s, "answer", "%s: a %s took effect at revision %" PRId64 ", and %" PRId64 " had been seen before it was asked", c->node->name,
                      names[c->kind], r->revision, c->seen);
    }
    struct slice body = buf_slice(c->op.result.body);
    if (c->kind != ASK_GRANT && hash64(body.data, body.len) != r->reply_hash) {
        sim_violation(s, "answer", "%s: the reply to the %s in entry %" PRIu64 " differs from the model's", c->node->name, names[c->kind], r->index);
    }
    s->stats.acked++;
    h->acked_index = r->index > h->acked_index ? r->index : h->acked_index;
    if (r->revision > h->seen_revision) {
        h->seen_revision = r->revision;
    }
}

void client_answered(struct node *n, struct member_op *op)
{
    struct client_op *c = CONTAINER_OF(op, struct client_op, op);
    struct sim *s = n->sim;
    unlink_op(c);
    sim_note(s, n, c->op.request_id * 31u + (uint64_t)op->err, "answered: %s, %s, revision %" PRId64, names[c->kind], err_text(op->err),
             op->result.revision);
    if (c->round != 0) {
        gray_answered(n, c->round - 1, op);
    }
    if (c->patient != NULL) {
        patience_answered(c->patient, op);
    }
    if (op->refused && !op->caller.retries && (op->caller.gone == NULL || member_status(n->m).unfit != UNFIT_REMOVED)) {
        sim_violation(s, "liveness", "%s refuses a call that its client will not repeat", n->name);
    }
    judge_removed(c, !op->refused && op->err != ERR_STOPPED && op->err != ERR_NO_SPACE && op->err != ERR_NO_DISK && op->err != ERR_LIMIT &&
                         op->err != ERR_TOO_MANY_REQUESTS);
    if (op->kind == MEMBER_PROPOSE && (op->refused || op->shortage != SHORTAGE_NONE)) {
        s->stats.shed++;
        bytes_add(&s->shed_ids, &op->request_id, sizeof(op->request_id));
    } else if (op->kind == MEMBER_PROPOSE) {
        judge_proposal(c);
    } else if (op->kind == MEMBER_READ_INDEX && op->err == OK) {
        read_now(n, 0, c->seen, "read");
        shortcuts_judge_read(n, c->acked_index, "read");
    } else if (op->kind == MEMBER_CHANGE) {
        change_answered(c);
    }
    if (c->probe) {
        n->probes[c->kind == ASK_PUT ? 0 : 1] = op->err == OK ? PROBE_DONE : PROBE_WANTED;
    }
    op_free(c);
}

void client_judge_shed(struct sim *s)
{
    for (size_t at = 0; at < s->shed_ids.len; at += sizeof(uint64_t)) {
        uint64_t id = 0;
        memcpy(&id, s->shed_ids.data + at, sizeof(id));
        if (s->set.mistake_every == 0 && model_result(&s->wanted->model, id) != NULL) {
            sim_violation(s, "once", "request %" PRIx64 " was refused or given up, and is committed", id);
        }
    }
}

void client_forget_seen(struct node *n)
{
    for (struct client_op *c = n->ops; c != NULL; c = c->next) {
        c->seen = 0;
        c->acked_index = 0;
    }
}

void client_forget(struct node *n)
{
    while (n->ops != NULL) {
        struct client_op *c = n->ops;
        n->ops = c->next;
        n->sim->stats.unknown++;
        judge_removed(c, c->op.bound);
        if (c->probe) {
            n->probes[c->kind == ASK_PUT ? 0 : 1] = PROBE_WANTED;
        }
        op_free(c);
    }
    n->answers = NULL;
    n->answers_last = &n->answers;
}

/* --- beginning and end ---------------------------------------------------------------------------------------------- */

void client_node_gone(struct node *n)
{
    watch_node_gone(n);
    reads_close_all(n);
}

void client_init(struct sim *s)
{
    sim_schedule(s, &(struct event){.at = s->now + rng_between(&s->rng, 1, 500) * MS, .name = "client", .run = client_event});
    admin_init(s);
    watch_init(s);
}

bool client_probe(struct sim *s)
{
    bool all = true;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *n = &s->nodes[i];
        if (n->state == NODE_FREE || n->stay_down || model_is_gone(&s->wanted->model, n->id)) {
            continue;
        }
        all = all && n->probes[0] == PROBE_DONE && n->probes[1] == PROBE_DONE;
        for (size_t k = 0; k < 2 && n->state == NODE_UP; k++) {
            if (n->probes[k] == PROBE_WANTED) {
                n->probes[k] = PROBE_ASKED;
                (k == 0 ? put_something : ask_read)(n, true);
            }
        }
    }
    return all;
}
