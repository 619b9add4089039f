/* net.c - the simulated network between members, as the transport that a member is given.
 *
 * Messages travel as the bytes of raft/peer's codec. Each direction between two machines has its own delays, losses and cuts. What
 * is proposed is never duplicated: the real links are TCP, which does not, and a proposal that arrives twice is applied twice, in etcd
 * too. A snapshot goes the way that api/peer takes: what is applied is flushed, the database is read, travels, is checked and
 * staged, and then installed; each of the steps takes its time, and any of the two members may die in between.
 *
 * The bbolt file is always read, and the random numbers depend only on it. Between new members, a stream of pairs is mostly staged in its place.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/assert.h"
#include "base/hash.h"
#include "base/mem.h"
#include "engine/snapshot.h"
#include "raft/peer/codec.h"
#include "tests/sim/leases.h"
#include "tests/sim/lineage.h"
#include "tests/sim/patience.h"

#define JAM_NS (5000u * MS) /* LINK_READ_TIMEOUT_MS */
#define PAUSED_NS_MAX (60000u * MS) /* a message for a process that stands still for longer is lost */

struct packet {
    uint64_t from, to;
    struct sim_history *history; /* the sender's */
    bool invites;                /* the sender has never seen the receiver run */
    struct bytes bytes;
};

struct transfer {
    struct sim *sim;
    struct transfer *next;
    struct node *from, *to;
    uint32_t from_life, to_life;
    uint64_t from_id, to_id;
    struct raft_message *message; /* owned */
    struct engine_snapshot *reading; /* owned */
    struct snapshot_info info;
    struct sim_history *history; /* of what is read */
    bool invites;                /* as in a packet */
    struct bytes db;
    struct bytes pairs; /* of the same moment; empty: the bbolt file is staged */
    uint64_t sum; /* of what was sent: the transport's own check */
    struct staged *staged; /* owned */
    struct member_op op;
    bool submitted; /* to the receiver: message and staged are the member's */
    bool over;
};

void net_init(struct sim *s)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        for (size_t j = 0; j < SIM_SLOTS; j++) {
            s->wires[i][j] = (struct wire){.delay_min = 100u * 1000u, .delay_max = 2u * MS};
        }
    }
}

void net_mend_wires(struct sim *s)
{
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        for (struct wire *w = s->wires[i]; w < s->wires[i] + SIM_SLOTS; w++) {
            *w = (struct wire){.delay_min = 100u * 1000u, .delay_max = 2u * MS, .cut = w->cut, .whole_since = w->whole_since};
        }
    }
}

static struct wire *wire_of(struct sim *s, const struct node *from, const struct node *to)
{
    return &s->wires[from->slot][to->slot];
}

static uint64_t delay(struct sim *s, const struct wire *w)
{
    uint64_t d = rng_between(&s->rng, w->delay_min, w->delay_max);
    return rng_chance(&s->rng, w->tail) ? 10u * d : d;
}

/* --- news about links ----------------------------------------------------------------------------------------------- */

struct news {
    uint64_t id;
    enum link_news kind;
};

static void drop_plain(struct event *e)
{
    free(e->p);
}

static void news_event(struct sim *s, struct event *e)
{
    struct news *x = e->p;
    sim_note(s, e->node, x->id + (uint64_t)x->kind, "link to m%" PRIu64 ": news %d", x->id & 0xffffu, (int)x->kind);
    if (x->kind == LINK_NEWS_UNREACHABLE) {
        patience_link_failed(e->node, x->id);
    }
    member_link_news(e->node->m, x->id, x->kind);
    node_wake(e->node);
    free(x);
}

static void tell(struct node *n, uint64_t about, enum link_news kind, uint64_t after)
{
    if (n->state != NODE_UP) {
        return;
    }
    struct news *x = xalloc(sizeof(*x));
    *x = (struct news){about, kind};
    sim_schedule(n->sim, &(struct event){.at = n->sim->now + after, .name = "news", .run = news_event, .drop = drop_plain, .node = n,
                                         .life = n->life, .p = x});
}

void net_set_cut(struct sim *s, unsigned from, unsigned to, bool cut)
{
    struct wire *w = &s->wires[from][to];
    if (w->cut && !cut) {
        w->whole_since = s->now;
        struct node *a = &s->nodes[from];
        struct node *b = &s->nodes[to];
        if (a->state == NODE_UP && b->state == NODE_UP && !s->wires[to][from].cut) {
            tell(a, b->id, LINK_NEWS_ACTIVE, rng_between(&s->rng, 1, 100) * MS);
            tell(b, a->id, LINK_NEWS_ACTIVE, rng_between(&s->rng, 1, 100) * MS);
        }
    }
    w->cut = cut;
}

static bool linked(struct sim *s, const struct node *a, const struct node *b)
{
    return a->state == NODE_UP && b->state == NODE_UP && !wire_of(s, a, b)->cut && !wire_of(s, b, a)->cut;
}

bool net_linked(const struct node *a, const struct node *b)
{
    return linked(a->sim, a, b);
}

/* Its links dial all the time, and who knows that it was removed tells it so. */
static void dial_event(struct sim *s, struct event *e)
{
    struct node *n = e->node;
    const struct node *o = &s->nodes[rng_below(&s->rng, SIM_SLOTS)];
    if (o != n && linked(s, n, o) && engine_member_removed(member_engine(o->m), n->id)) {
        tell(n, o->id, LINK_NEWS_REMOVED, MS);
    }
    struct event next = *e;
    next.at = s->now + rng_between(&s->rng, 100, 1000) * MS * (s->calm ? 1u : s->set.pace);
    sim_schedule(s, &next);
}

/* The machine of `down` is there and refuses connections. `n` mostly sees that, unless it is cut off. */
static void tell_gone(struct node *n, const struct node *down)
{
    struct sim *s = n->sim;
    if (n->state == NODE_UP && !wire_of(s, down, n)->cut && !wire_of(s, n, down)->cut && rng_chance(&s->rng, 700)) {
        tell(n, down->id, LINK_NEWS_GONE, rng_between(&s->rng, 1, 40) * MS);
    }
}

void net_node_up(struct node *n)
{
    struct sim *s = n->sim;
    sim_schedule(s, &(struct event){.at = s->now + 100u * MS, .name = "dial", .run = dial_event, .node = n, .life = n->life});
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *o = &s->nodes[i];
        if (o != n && linked(s, n, o)) {
            tell(o, n->id, LINK_NEWS_ACTIVE, rng_between(&s->rng, 1, 50) * MS);
            tell(n, o->id, LINK_NEWS_ACTIVE, rng_between(&s->rng, 1, 50) * MS);
        } else if (o->state == NODE_DOWN) {
            tell_gone(n, o);
        }
    }
}

void net_node_down(struct node *n)
{
    struct sim *s = n->sim;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        struct node *o = &s->nodes[i];
        if (o != n) {
            tell_gone(o, n);
        }
    }
}

void net_refuse(struct node *n)
{
    net_node_down(n);
    for (unsigned i = 0; i < SIM_SLOTS; i++) {
        net_set_cut(n->sim, n->slot, i, i != n->slot);
        net_set_cut(n->sim, i, n->slot, i != n->slot);
    }
}

/* --- plain messages --------------------------------------------------------------------------------------------------- */

static void drop_packet(struct event *e)
{
    struct packet *p = e->p;
    bytes_deinit(&p->bytes);
    free(p);
}

static void not_delivered(struct sim *s, const struct packet *p)
{
    struct node *from = sim_node_of(s, p->from);
    if (from != NULL && from->state == NODE_UP) {
        tell(from, p->to, LINK_NEWS_UNREACHABLE, rng_between(&s->rng, 1, 20) * MS);
    }
}

static void packet_event(struct sim *s, struct event *e)
{
    struct packet *p = e->p;
    struct node *from = sim_node_of(s, p->from);
    struct node *to = sim_node_of(s, p->to);
    if (to == NULL || to->state != NODE_UP) {
        not_delivered(s, p);
        drop_packet(e);
        return;
    }
    if (from == NULL || wire_of(s, from, to)->cut || to->paused_to > s->now + PAUSED_NS_MAX) {
        drop_packet(e);
        return;
    }
    if (to->paused_to > s->now) { /* lies in the socket's buffer */
        struct event again = *e;
        again.at = to->paused_to + 1000u;
        sim_schedule(s, &again);
        return;
    }
    if (engine_member_removed(member_engine(to->m), p->from)) {
        tell(from, p->to, LINK_NEWS_REMOVED, rng_between(&s->rng, 1, 5) * MS);
        drop_packet(e);
        return;
    }
    struct raft_message *m = NULL;
    struct err_ctx ec;
    enum err err = peer_message_decode(bytes_slice(&p->bytes), &m, &ec);
    if (err != OK) {
        sim_violation(s, "codec", "a message that was encoded does not decode: %s", ec.text);
        drop_packet(e);
        return;
    }
    s->stats.messages++;
    sim_note(s, to, hash64(p->bytes.data, p->bytes.len), "got %s from m%" PRIu64 ", term %" PRIu64 ", index %" PRIu64 ", %zu entries%s",
             raft_message_type_name(m->type), m->from & 0xffffu, m->term, m->index, m->n_entries, m->reject ? ", reject" : "");
    to->heard[from->slot] = p->history;
    to->invited = to->invited || p->invites;
    to->got_own_proposal = to->got_own_proposal || m->from == to->id;
    member_receive(to->m, m);
    node_wake(to);
    drop_packet(e);
}

/* The sender learns of the loss only when a jammed stream times out. */
static bool is_too_large(struct node *from, const struct node *to, const struct raft_message *m, size_t bytes)
{
    struct sim *s = from->sim;
    struct wire *w = wire_of(s, from, to);
    uint64_t *jammed_until = &w->jammed_until[m->type == RAFT_MSG_APP];
    if (s->now < *jammed_until) {
        return true;
    }
    bool large = w->mtu != 0 && bytes > w->mtu;
    if (large && w->jams) {
        *jammed_until = s->now + JAM_NS;
        tell(from, to->id, LINK_NEWS_UNREACHABLE, JAM_NS);
    }
    return large;
}

static void post(struct node *from, const struct node *to, const struct raft_message *m)
{
    struct sim *s = from->sim;
    struct packet *p = xcalloc(1, sizeof(*p));
    p->from = from->id;
    p->to = m->to;
    p->history = lineage_of(from);
    p->invites = (from->seen_running >> to->slot & 1u) == 0;
    peer_message_encode(m, &p->bytes);
    const struct wire *w = wire_of(s, from, to);
    bool too_large = is_too_large(from, to, m, p->bytes.len);
    if (too_large || w->cut || (w->dropped_types >> m->type & 1u) != 0 || rng_chance(&s->rng, w->loss)) {
        if (!too_large && rng_chance(&s->rng, 500)) {
            not_delivered(s, p);
        }
        bytes_deinit(&p->bytes);
        free(p);
        return;
    }
    sim_schedule(s, &(struct event){.at = s->now + delay(s, w), .name = "packet", .run = packet_event, .drop = drop_packet, .p = p});
}

/* In one world of three, some members stand for etcd or an older release. This draws no random number. */
static enum peer_proposals on_proposals(void *arg, uint64_t id)
{
    static const enum peer_proposals kinds[] = {PEER_PROPOSALS_PLAIN, PEER_PROPOSALS_BOUND, PEER_PROPOSALS_RESENT};
    const struct sim *s = ((struct node *)arg)->sim;
    const uint64_t parts[] = {s->seed, id};
    return s->seed % 3u == 0 ? kinds[hash64(parts, sizeof(parts)) % ARRAY_LEN(kinds)] : PEER_PROPOSALS_RESENT;
}

/* As api/peer, which closes its link to a removed member and forgets what that one supports. */
static enum peer_proposals on_linked_proposals(void *arg, uint64_t id)
{
    const struct node *n = arg;
    return engine_member_removed(member_engine(n->m), id) ? PEER_PROPOSALS_PLAIN : on_proposals(arg, id);
}

/* --- snapshots ---------------------------------------------------------------------------------------------------------- */

static bool sender_lives(const struct transfer *x)
{
    return x->from->state == NODE_UP && x->from->life == x->from_life;
}

static bool receiver_lives(const struct transfer *x)
{
    return x->to != NULL && x->to->state == NODE_UP && x->to->life == x->to_life;
}

static void finish(struct transfer *x, bool delivered, const char *why)
{
    if (x->over) {
        return;
    }
    struct sim *s = x->sim;
    sim_note(s, x->from, delivered ? 0x50e1 : 0x50e2, "snapshot of %" PRIu64 " to m%" PRIu64 ": %s", x->info.index, x->to_id & 0xffffu, why);
    if (sender_lives(x)) {
        if (x->reading != NULL) {
            engine_snapshot_close(&x->reading);
        }
        tell(x->from, x->to_id, delivered ? LINK_NEWS_SNAPSHOT_DELIVERED : LINK_NEWS_SNAPSHOT_FAILED, rng_between(&s->rng, 1, 20) * MS);
    }
    if (x->staged != NULL) {
        ASSERT(receiver_lives(x)); /* its end comes here first */
        member_stage_discard(x->to->m, &x->staged);
    }
    raft_message_destroy(&x->message);
    bytes_deinit(&x->db);
    bytes_deinit(&x->pairs);
    x->over = true; /* the struct stays until the world ends: events and the member may point at it */
}

void net_node_closing(struct node *n)
{
    struct sim *s = n->sim;
    for (struct transfer *x = s->transfers; x != NULL; x = x->next) {
        if (x->over) {
            continue;
        }
        if (x->from == n && x->from_life == n->life && !x->submitted) {
            finish(x, false, "the sender is gone");
        } else if (x->to == n && x->to_life == n->life) {
            finish(x, false, "the receiver is gone");
        }
    }
}

static void on_installed(struct member_op *op)
{
    struct transfer *x = CONTAINER_OF(op, struct transfer, op);
    finish(x, op->err == OK, op->err == OK ? "installed" : err_text(op->err));
}

struct sim_history *net_snapshot_history(struct member_op *op)
{
    return CONTAINER_OF(op, struct transfer, op)->history;
}

static void install_event(struct sim *s, struct event *e)
{
    struct transfer *x = e->p;
    if (x->over) {
        return;
    }
    if (!receiver_lives(x)) {
        finish(x, false, "the receiver is gone");
        return;
    }
    x->op = (struct member_op){.kind = MEMBER_INSTALL, .done = on_installed, .message = x->message, .staged = x->staged};
    enum err err = member_submit(x->to->m, &x->op);
    if (err != OK) {
        finish(x, false, err_text(err));
        return;
    }
    x->message = NULL;
    x->staged = NULL;
    x->submitted = true;
    x->to->loss.has_snapshot = true;
    x->to->heard[x->from->slot] = x->history;
    x->to->invited = x->to->invited || x->invites;
    sim_note(s, x->to, 0x1257a, "a snapshot of %" PRIu64 " goes in", x->info.index);
    node_wake(x->to);
}

static void step(struct transfer *x, uint64_t after, const char *name, void (*run)(struct sim *, struct event *))
{
    sim_schedule(x->sim, &(struct event){.at = x->sim->now + after, .name = name, .run = run, .p = x});
}

static enum err read_at(void *arg, uint64_t offset, uint8_t *dst, size_t n, struct err_ctx *ec)
{
    const struct bytes *b = arg;
    if (offset > b->len || n > b->len - offset) {
        return err_set(ec, ERR_IO, "outside of what was received");
    }
    memcpy(dst, b->data + offset, n);
    return OK;
}

struct bolt_source net_bolt_source(const struct bytes *file)
{
    return (struct bolt_source){read_at, (void *)(uintptr_t)file, file->len};
}

static void damage(struct sim *s, struct transfer *x)
{
    if (rng_chance(&s->rng, 500)) {
        x->db.len = rng_below(&s->rng, x->db.len);
    } else {
        uint64_t bit = rng_below(&s->rng, 8u * x->db.len);
        x->db.data[bit / 8] ^= (uint8_t)(1u << (bit % 8));
    }
}

/* If the bbolt file was damaged, so is the stream. */
static enum err stage_pairs(struct transfer *x, bool whole, struct err_ctx *ec)
{
    struct rng rng = {hash64(x->db.data, x->db.len)};
    if (!whole && rng_chance(&rng, 500)) {
        x->pairs.len = rng_below(&rng, x->pairs.len);
    } else if (!whole) {
        x->pairs.data[rng_below(&rng, x->pairs.len)] ^= 0x10u;
    }
    enum err err = member_stage_begin(x->to->m, &x->staged, ec);
    for (size_t at = 0, n = 0; err == OK && at < x->pairs.len; at += n) {
        n = 1 + rng_below(&rng, x->pairs.len - at);
        err = staged_write(x->staged, slice_of(x->pairs.data + at, n), ec);
    }
    err = err == OK ? member_stage_end(x->to->m, x->staged, x->message, ec) : err;
    if (err == OK && !whole) {
        sim_violation(x->sim, "snapshot", "%s stages a damaged stream of pairs", x->to->name);
    }
    return err;
}

static void arrive_event(struct sim *s, struct event *e)
{
    struct transfer *x = e->p;
    if (x->over) {
        return;
    }
    x->to = sim_node_of(s, x->to_id);
    if (x->to == NULL || x->to->state != NODE_UP || wire_of(s, x->from, x->to)->cut || wire_of(s, x->from, x->to)->mtu != 0 ||
        x->to->paused_to > s->now + PAUSED_NS_MAX || !sender_lives(x)) {
        x->to = NULL;
        finish(x, false, "not delivered");
        return;
    }
    x->to_life = x->to->life;
    if (engine_member_removed(member_engine(x->to->m), x->from_id)) {
        tell(x->from, x->to_id, LINK_NEWS_REMOVED, MS);
        finish(x, false, "refused: the sender was removed");
        return;
    }
    if (rng_chance(&s->rng, s->snapshot_damage)) {
        damage(s, x);
    }
    bool whole = hash64(x->db.data, x->db.len) == x->sum;
    struct bolt_source src = net_bolt_source(&x->db);
    struct err_ctx ec = {{0}};
    enum err err = x->pairs.len > 0 ? stage_pairs(x, whole, &ec) : member_stage(x->to->m, &src, x->message, &x->staged, &ec);
    if (!whole) {
        s->stats.refused_snapshots++;
        finish(x, false, err == OK ? "altered on the way" : ec.text);
        return;
    }
    if (err != OK && err != ERR_BUSY && !x->to->doomed) {
        sim_violation(s, "snapshot", "%s refuses a whole snapshot: %s: %s", x->to->name, err_text(err), ec.text);
    }
    if (err != OK) {
        finish(x, false, ec.text);
        return;
    }
    step(x, rng_between(&s->rng, 1, 200) * MS * x->to->disk_slow, "install", install_event);
}

static void fill_message(struct transfer *x)
{
    struct raft_snapshot *sn = xcalloc(1, sizeof(*sn));
    const struct engine_conf *c = &x->info.conf;
    sn->index = x->info.index;
    sn->term = x->info.term;
    const uint64_t *from[] = {c->voters, c->learners, c->voters_outgoing, c->learners_next};
    size_t n[] = {c->n_voters, c->n_learners, c->n_voters_outgoing, c->n_learners_next};
    struct raft_ids *to[] = {&sn->conf.voters, &sn->conf.learners, &sn->conf.voters_outgoing, &sn->conf.learners_next};
    for (size_t i = 0; i < 4; i++) {
        to[i]->n = n[i];
        memcpy(to[i]->id, from[i], n[i] * sizeof(uint64_t));
    }
    sn->conf.auto_leave = c->auto_leave;
    raft_snapshot_destroy(&x->message->snapshot);
    x->message->snapshot = sn;
    /* As bytes and back: what the receiver sees came over a wire. */
    struct bytes b = {0};
    peer_message_encode(x->message, &b);
    raft_message_destroy(&x->message);
    struct err_ctx ec;
    enum err err = peer_message_decode(bytes_slice(&b), &x->message, &ec);
    ASSERT(err == OK);
    bytes_deinit(&b);
}

static void read_event(struct sim *s, struct event *e)
{
    struct transfer *x = e->p;
    if (x->over) {
        return;
    }
    struct err_ctx ec = {{0}};
    size_t n = 0;
    enum err err = OK;
    do {
        size_t room = (size_t)rng_between(&s->rng, 500, 65536);
        err = engine_snapshot_read(x->reading, bytes_reserve(&x->db, room), room, &n, &ec);
        x->db.len += err == OK ? n : 0;
    } while (err == OK && n > 0);
    engine_snapshot_close(&x->reading);
    if (err != OK || x->db.len != x->info.bytes) {
        sim_violation(s, "snapshot", "%s cannot read its snapshot: %s", x->from->name, ec.text);
        finish(x, false, ec.text);
        return;
    }
    x->sum = hash64(x->db.data, x->db.len);
    fill_message(x);
    s->stats.snapshots_sent++;
    sim_note(s, x->from, x->sum, "snapshot of %" PRIu64 " goes to m%" PRIu64 ", %zu bytes", x->info.index, x->to_id & 0xffffu, x->db.len);
    step(x, rng_between(&s->rng, 1, 300) * MS, "snapshot arrives", arrive_event);
}

/* Now and then the sender goes back, as after a broken connection. */
static void read_pairs(struct transfer *x)
{
    struct engine_snapshot *reading = NULL;
    struct snapshot_info info;
    struct err_ctx ec = {{0}};
    enum record_form form = x->sim->stats.snapshots_sent % 4 == 1 ? FORM_PLAIN : FORM_UNCHANGED;
    if (engine_snapshot_open_pairs(member_engine(x->from->m), form, &reading, &info, &ec) != OK) {
        return; /* opening the bbolt file fails too */
    }
    struct rng rng = {x->sim->seed ^ info.index};
    enum err err = OK;
    for (size_t n = 1, n_seeks = 0; err == OK && n > 0;) {
        if (rng_chance(&rng, 200) && n_seeks++ < 3) {
            x->pairs.len = engine_snapshot_seek(reading, rng_below(&rng, x->pairs.len + 1));
        }
        size_t room = (size_t)rng_between(&rng, 1, 4096);
        err = engine_snapshot_read(reading, bytes_reserve(&x->pairs, room), room, &n, &ec);
        x->pairs.len += err == OK ? n : 0;
    }
    engine_snapshot_close(&reading);
    if (err != OK) {
        sim_violation(x->sim, "snapshot", "%s cannot read its pairs: %s", x->from->name, ec.text);
    }
}

static void open_event(struct sim *s, struct event *e)
{
    struct transfer *x = e->p;
    if (x->over) {
        return;
    }
    if (!sender_lives(x)) {
        finish(x, false, "the sender is gone");
        return;
    }
    bool are_new = on_proposals(x->from, x->from_id) == PEER_PROPOSALS_RESENT && on_proposals(x->from, x->to_id) == PEER_PROPOSALS_RESENT;
    if (are_new && s->stats.snapshots_sent % 4 != 3) {
        read_pairs(x);
    }
    struct err_ctx ec = {{0}};
    enum err err = engine_snapshot_open(member_engine(x->from->m), &x->reading, &x->info, &ec);
    if (err != OK) {
        finish(x, false, ec.text);
        return;
    }
    x->history = x->from->history;
    step(x, rng_between(&s->rng, 0, 100) * MS, "snapshot is read", read_event);
}

static void on_flushed(struct member_op *op)
{
    struct transfer *x = CONTAINER_OF(op, struct transfer, op);
    if (op->err != OK) {
        finish(x, false, err_text(op->err));
        return;
    }
    step(x, rng_between(&x->sim->rng, 0, 50) * MS, "snapshot is opened", open_event);
}

static void begin_transfer(struct node *n, struct raft_message *m)
{
    struct sim *s = n->sim;
    struct transfer *x = xcalloc(1, sizeof(*x));
    *x = (struct transfer){.sim = s, .next = s->transfers, .from = n, .from_life = n->life, .from_id = n->id, .to_id = m->to, .message = m};
    s->transfers = x;
    const struct node *to = sim_node_of(s, m->to);
    x->invites = to == NULL || (n->seen_running >> to->slot & 1u) == 0;
    x->op = (struct member_op){.kind = MEMBER_FLUSH, .done = on_flushed};
    if (member_submit(n->m, &x->op) != OK) {
        finish(x, false, "not taken");
        return;
    }
    node_wake(n);
}

void net_deinit(struct sim *s)
{
    while (s->transfers != NULL) {
        struct transfer *x = s->transfers;
        s->transfers = x->next;
        raft_message_destroy(&x->message);
        bytes_deinit(&x->db);
        bytes_deinit(&x->pairs);
        free(x);
    }
}

/* --- the table ------------------------------------------------------------------------------------------------------------ */

/* An older release refuses a proposal with a term, and etcd would append a second copy. */
static void judge_proposal(struct node *n, const struct raft_message *m)
{
    enum peer_proposals support = on_proposals(n, m->to);
    if ((m->term != 0 && support == PEER_PROPOSALS_PLAIN) || (m->reject && support != PEER_PROPOSALS_RESENT)) {
        sim_violation(n->sim, "once", "%s sends m%" PRIu64 " a kind of proposal that it does not support", n->name, m->to & 0xffffu);
    }
    /* Only on_linked_proposals makes a member leave out the term for such a leader, unless it passes on a proposal that has come back. */
    if (m->term == 0 && support != PEER_PROPOSALS_PLAIN && m->from == n->id && !n->got_own_proposal) {
        sim_violation(n->sim, "removal", "%s loses a write by forwarding it to m%" PRIu64 ", which was removed", n->name, m->to & 0xffffu);
    }
}

static void on_send(void *arg, struct raft_message *const *messages, size_t count)
{
    struct node *n = arg;
    struct sim *s = n->sim;
    for (size_t i = 0; i < count; i++) {
        struct raft_message *m = messages[i];
        if (n->dying || s->violated) {
            raft_message_destroy(&m);
            continue;
        }
        judge_send(n, m);
        if (m->type == RAFT_MSG_PROP) {
            judge_proposal(n, m);
        }
        if (m->type == RAFT_MSG_SNAP) {
            begin_transfer(n, m);
            continue;
        }
        struct node *to = sim_node_of(s, m->to);
        if (to == NULL) {
            tell(n, m->to, LINK_NEWS_UNREACHABLE, 10u * MS);
        } else {
            post(n, to, m);
            if (m->type != RAFT_MSG_PROP && rng_chance(&s->rng, wire_of(s, n, to)->duplicate)) {
                post(n, to, m);
            }
        }
        raft_message_destroy(&m);
    }
}

static void on_members_changed(void *arg)
{
    struct node *n = arg;
    if (!n->dying && n->m != NULL && n->state == NODE_UP) {
        size_t count = 0;
        free(member_peers(n->m, &count));
    }
}

static uint64_t on_active_since(void *arg, uint64_t id)
{
    struct node *n = arg;
    struct sim *s = n->sim;
    const struct node *o = sim_node_of(s, id);
    if (o == NULL || !linked(s, n, o)) {
        return 0;
    }
    uint64_t since = n->up_since > o->up_since ? n->up_since : o->up_since;
    uint64_t whole[] = {wire_of(s, n, o)->whole_since, wire_of(s, o, n)->whole_since};
    since = whole[0] > since ? whole[0] : since;
    since = whole[1] > since ? whole[1] : since;
    uint64_t ms = node_local_ns(n, since) / MS;
    return ms == 0 ? 1 : ms;
}

static void versions_event(struct sim *s, struct event *e)
{
    struct node *n = e->node;
    size_t count = 0;
    struct member_info *v = member_peers(n->m, &count);
    bool all = true;
    for (size_t i = 0; i < count; i++) {
        const struct node *o = sim_node_of(s, v[i].id);
        all = all && (v[i].id == n->id || (o != NULL && linked(s, n, o)));
    }
    free(v);
    member_versions(n->m, all ? "3.7.0" : "", all);
    node_wake(n);
}

static void on_ask_versions(void *arg)
{
    struct node *n = arg;
    if (n->dying || n->state != NODE_UP) {
        return;
    }
    uint64_t at = n->sim->now + rng_between(&n->sim->rng, 1, 50) * MS;
    sim_schedule(n->sim, &(struct event){.at = at, .name = "versions", .run = versions_event, .node = n, .life = n->life});
}

/* As api/peer/check.c: a large request, and after its timeout a small one. */
static void check_event(struct sim *s, struct event *e)
{
    struct node *n = e->node;
    const struct node *o = sim_node_of(s, e->a);
    uint64_t timeout = (uint64_t)s->set.heartbeat_ms * s->set.election_ticks * MS;
    if (o == NULL || !linked(s, n, o) || o->paused_to > s->now) {
        tell(n, e->a, LINK_NEWS_CHECK_SILENT, 2 * timeout);
        return;
    }
    const struct wire *back = wire_of(s, o, n);
    if (wire_of(s, n, o)->mtu != 0 || back->mtu != 0 || rng_chance(&s->rng, back->loss)) {
        tell(n, e->a, LINK_NEWS_CHECK_NARROW, timeout);
    } else {
        tell(n, e->a, member_is_stranded(o->m) ? LINK_NEWS_CHECK_STRANDED : LINK_NEWS_CHECK_WHOLE, delay(s, back));
    }
}

static void on_check_link(void *arg, uint64_t id)
{
    struct node *n = arg;
    if (!n->dying) {
        sim_schedule(n->sim, &(struct event){.at = n->sim->now + 2 * MS, .name = "check", .run = check_event, .node = n, .life = n->life, .a = id});
    }
}

/* It rings late, so that the member finds it due on a slow clock too. */
static void on_set_alarm(void *arg, uint32_t after_ns)
{
    tell(arg, RAFT_NONE, LINK_NEWS_ALARM, after_ns + after_ns / 3);
}

struct member_transport net_transport(struct node *n)
{
    return (struct member_transport){.send = on_send, .members_changed = on_members_changed, .active_since_ms = on_active_since,
                                     .ask_versions = on_ask_versions, .proposals = on_linked_proposals, .check_link = on_check_link,
                                     .leader_changed = leases_leader_changed, .set_alarm = on_set_alarm, .arg = n};
}
