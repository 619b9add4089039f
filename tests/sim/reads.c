/* reads.c - see reads.h. */
#include "tests/sim/reads.h"

#include "base/text.h"
#include "engine/cold.h"
#include "tests/sim/keyspace.h"
#include "tests/sim/requests.h"

static uint64_t now_ms(const struct node *n)
{
    return node_local_ns(n, n->sim->now) / MS;
}

static void close_read(struct open_read *o)
{
    engine_range_close(&o->read);
    bytes_deinit(&o->kvs);
}

/* ERR_END: the range gives less than was asked for, although more is due. */
static enum err pull(struct sim *s, struct open_read *o)
{
    enum err err = OK;
    size_t room = (size_t)rng_between(&s->rng, 1, o->info.kvs_bytes / 3 + 100);
    size_t before = o->kvs.len;
    bool is_full = false;
    if (o->fields_max > 0) {
        size_t n_fields = 0;
        err = engine_range_chunk(o->read, o->fields_max, room, &o->kvs, &n_fields);
        is_full = n_fields == o->fields_max;
    } else {
        size_t got = engine_range_pull(o->read, bytes_reserve(&o->kvs, room), room, &err);
        o->kvs.len += got;
    }
    if (err == OK && !is_full && o->kvs.len - before < room && o->kvs.len < o->info.kvs_bytes) {
        return ERR_END;
    }
    return err == ERR_BUSY ? engine_range_fill(o->read) : err;
}

/* Only a snapshot ends a read early, or a compaction after the read has been open for too long. */
static bool may_fail(const struct node *n, const struct open_read *o, enum err err)
{
    int64_t revision = o->request.revision != 0 ? o->request.revision : o->info.header_revision;
    if (n->n_restores != o->n_restores) {
        return err == ERR_LEADER_CHANGED;
    }
    return err == ERR_COMPACTED && now_ms(n) > o->opened_ms + ENGINE_PIN_MS_MAX &&
           engine_compact_revision(member_engine(n->m)) > revision;
}

static void pull_event(struct sim *s, struct event *e)
{
    struct node *n = e->node;
    struct open_read *o = e->p;
    enum err err = pull(s, o);
    if (err == OK && o->kvs.len < o->info.kvs_bytes) {
        e->at = s->now + rng_between(&s->rng, 1, o->pause_ms_max) * MS;
        sim_schedule(s, e);
        return;
    }
    if (err == OK) {
        judge_range(n, &o->request, &o->info, bytes_slice(&o->kvs), "slow read");
    } else if (!may_fail(n, o, err)) {
        sim_violation(s, "slow read", "%s ends with %s", n->name, err_text(err));
    }
    close_read(o);
}

static enum err open_range(struct engine *engine, struct open_read *o)
{
    enum err err = ERR_BUSY;
    if (SIM_TINY) {
        err = engine_range_try(engine, &o->request, o->opened_ms, &o->read, &o->info, NULL);
    }
    if (err != ERR_BUSY) {
        return err;
    }
    err = engine_range_open(engine, &o->request, o->opened_ms, &o->read, &o->info, NULL);
    if (err == OK && SIM_TINY) {
        engine_range_stop_waiting(o->read);
    }
    return err;
}

static void begin(struct node *n, struct open_read wanted)
{
    struct open_read *o = n->reads;
    while (o->read != NULL) {
        if (++o == n->reads + SIM_OPEN_READS) {
            return;
        }
    }
    *o = wanted;
    o->opened_ms = now_ms(n);
    o->n_restores = n->n_restores;
    struct engine *engine = member_engine(n->m);
    enum err err = open_range(engine, o);
    if (err != keyspace_check_revision(o->request.revision, engine_revision(engine),
                                       engine_compact_revision(engine))) {
        sim_violation(n->sim, "slow read", "%s opens a range with %s", n->name, err_text(err));
    } else if (err == OK) {
        sim_schedule(n->sim, &(struct event){.at = n->sim->now + MS,
                                             .name = "slow read",
                                             .run = pull_event,
                                             .node = n,
                                             .life = n->life,
                                             .p = o});
    }
}

void reads_begin_slow(struct node *n)
{
    struct open_read o = {.request = ETCDSERVERPB__RANGE_REQUEST__INIT, .pause_ms_max = 2000};
    o.request.key = (ProtobufCBinaryData){1, (uint8_t *)"a"};
    o.request.range_end = (ProtobufCBinaryData){1, (uint8_t *)"z"};
    begin(n, o);
}

static void read_txn(struct node *n)
{
    struct arena *arena = xarena_create(4096);
    const Etcdserverpb__TxnRequest *txn = requests_read_txn(n, arena);
    struct engine *engine = member_engine(n->m);
    const struct canon_entry *at = &node_model(n)->log[engine_applied_index(engine)];
    struct bytes got = {0};
    struct bytes expected = {0};
    int64_t revision = 0;
    enum err err = engine_txn_stream(engine, txn, now_ms(n), true, &got, NULL, &revision, NULL);
    if (err == ERR_BUSY) {
        err = engine_txn_read(engine, txn, now_ms(n), &got, &revision, NULL);
    }
    if (err != keyspace_read_txn(n->sim, node_model(n), txn, at, &expected) ||
        (err == OK && revision != at->revision) ||
        !slice_eq(bytes_slice(&got), bytes_slice(&expected))) {
        sim_violation(n->sim, "read", "%s answers a read-only txn unlike the model: %s", n->name,
                      err_text(err));
    }
    bytes_deinit(&got);
    bytes_deinit(&expected);
    arena_destroy(&arena);
}

void reads_begin_random(struct node *n)
{
    struct rng *rng = &n->sim->rng;
    if (rng_chance(rng, 200)) {
        read_txn(n);
        return;
    }
    struct open_read o = {.request = requests_range(n), .pause_ms_max = 40};
    o.fields_max = rng_chance(rng, 300) ? rng_between(rng, 1, 10) : 0;
    begin(n, o);
}

void reads_close_all(struct node *n)
{
    for (size_t i = 0; i < SIM_OPEN_READS; i++) {
        close_read(&n->reads[i]);
    }
}
