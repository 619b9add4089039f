/* judge.c - what has to hold, whatever the operators type. It believes no host's own account.
 *
 * An acknowledged write has to stay on some host's disk, unless:
 *   - an accident has destroyed its last copy
 *   - an operator's command has taken that copy: a restore, a join or `reset --force` on its host
 *   - another history was restored with --force, or with that copy's host in --gone
 *   - the operator has chosen the other side of a split
 *
 * At the end it has to be served, unless its host is still off, or an accident or one of these commands
 * has cost its store the majority for good.
 * While the operator follows `status`, no other command counts as a wish to lose a write.
 */
#include <inttypes.h>
#include <stdio.h>

#include "tests/controllers/hosts/sim/sim.h"

#define TWIN_MS 30000u /* for a copy with its original's machine id to be found */
#define HEARD_MS 6000u

#define EACH_LOG(one, s) for (struct log *one = (s)->logs; (one) < (s)->logs + (s)->n_logs; (one)++)

void sim_require(struct sim *s, bool holds, const struct sim_host *h, const char *claim)
{
    if (!holds && !s->failed) {
        printf("seed %" PRIu64 " at %" PRIu64 " s, host %s, violated: %s\n", s->seed,
               s->now_ms / 1000, h != NULL ? h->label : "-", claim);
        s->failed = true;
    }
}

/* --- histories --- */

static bool is_same_history(const struct cluster_record *x, const struct cluster_record *y)
{
    return str_eq(x->id, y->id) && x->epoch == y->epoch && str_eq(x->history.id, y->history.id);
}

void judge_record_change(struct sim *s, const struct sim_host *h, const struct cluster_record *next)
{
    const struct cluster_record *now = h->disk.record;
    sim_require(s, now == NULL || h->disk.task != TASK_NONE || next->epoch >= now->epoch, h,
                "no host goes back to an earlier history");
}

void judge_server_opens(struct sim *s, struct sim_host *h, const struct cluster_record *record)
{
    struct log *own = h->disk.store.log;
    own->record = own->record != NULL ? own->record : record;
    sim_require(s, is_same_history(own->record, record), h, "a store has one history");
    sim_require(s, h->disk.record == NULL || is_same_history(h->disk.record, record), h,
                "a server serves only its host's history");
    EACH_LOG (log, s) {
        sim_require(s, log == own || log->record == NULL || !is_same_history(log->record, record),
                    h, "a history has one store");
    }
}

void judge_node_acts(struct sim *s, struct sim_host *h, const struct log *log)
{
    sim_require(s, is_same_history(log->record, h->disk.record), h,
                "no host acts in two histories");
    h->acts_since_ms = h->acts_in == log ? h->acts_since_ms : s->now_ms;
    h->acts_in = log;
    EACH_HOST (other, s) {
        if (other != h && other->acts_in == log && other->acts_since_ms <= h->acts_since_ms &&
            str_eq(other->disk.certified, h->disk.certified)) {
            uint64_t limit_ms = other->disk.key == h->disk.key ? TWIN_MS : HEARD_MS;
            sim_require(s, s->now_ms < h->acts_since_ms + limit_ms, h, "no name has two holders");
        }
    }
}

/* --- members --- */

void judge_members(struct sim *s, struct log *log, const struct data *before)
{
    const struct data *data = log->head;
    const struct cluster_record *record = data->record;
    size_t voters = 0;
    for (size_t i = 0; i < data->n_members; i++) {
        voters += !data->members[i].learner;
    }
    sim_require(s, voters > 0, NULL, "the last voter stays");
    for (size_t i = 0; record != NULL && i < record->n_servers; i++) {
        const struct server_entry *entry = &record->servers[i];
        bool has_gone =
            store_member_find(before->members, before->n_members, entry->member) != NULL &&
            store_member_find(data->members, data->n_members, entry->member) == NULL;
        sim_require(s, record_server(record, entry->name) == entry, NULL,
                    "no name has two servers");
        sim_require(s, !has_gone || log->may_remove[name_index(entry->name)], NULL,
                    "no member is removed unless someone has asked");
        log->may_remove[name_index(entry->name)] &= !has_gone; /* a wish counts for one member */
    }
}

/* --- writes --- */

static void add_writes(struct writes *to, const struct writes *more)
{
    for (size_t i = 0; i < WRITE_WORDS; i++) {
        to->bits[i] |= more->bits[i];
    }
}

/* The first of `wanted` that is neither held nor forgiven, or 0. */
static unsigned first_lost(const struct sim *s, const struct writes *wanted,
                           const struct writes *held)
{
    for (unsigned i = 0; i < WRITE_WORDS; i++) {
        uint64_t lost = wanted->bits[i] & ~held->bits[i] & ~s->forgiven.bits[i];
        if (lost != 0) {
            return i * 64 + (unsigned)__builtin_ctzll(lost);
        }
    }
    return 0;
}

static void require_writes(struct sim *s, const struct sim_host *h, const struct writes *wanted,
                           const struct writes *held)
{
    unsigned lost = first_lost(s, wanted, held);
    if (lost != 0) {
        sim_require(s, false, h,
                    str_printf(s->arena, "no write is dropped unasked, as %u is", lost));
    }
}

/* Whether the disks that are left could give it a majority again. */
static bool can_serve(struct sim *s, const struct log *log)
{
    size_t voters = 0;
    size_t kept = 0;
    for (const struct store_member *m = log->head->members;
         m < log->head->members + log->head->n_members; m++) {
        bool is_kept = false;
        EACH_HOST (h, s) {
            /* A host without its volume may have become another member. */
            bool is_on_volume = h->unmounted.log == log && str_eq(h->unmounted.member, m->id);
            const struct store *store = is_on_volume ? &h->unmounted : &h->disk.store;
            is_kept = is_kept || (store->log == log && str_eq(store->member, m->id) &&
                                  h->disk.task == TASK_NONE && h->disk.has_keys &&
                                  (h->disk.record == NULL || log->record == NULL ||
                                   is_same_history(h->disk.record, log->record)) &&
                                  !host_state_of(s->arena, h).is_clone);
        }
        voters += !m->learner;
        kept += !m->learner && is_kept;
    }
    return kept > voters / 2;
}

static struct writes writes_on_disks(struct sim *s)
{
    struct writes held = {{0}};
    EACH_HOST (h, s) {
        const struct data *const both[] = {h->disk.store.data, h->unmounted.data};
        for (size_t i = 0; i < ARRAY_LEN(both); i++) {
            add_writes(&held, both[i] != NULL ? &both[i]->writes : &held);
        }
    }
    return held;
}

void judge_store_gone(struct sim *s, const struct sim_host *h, const struct store *gone,
                      bool is_asked)
{
    if (gone->data == NULL) {
        return;
    }
    const struct writes held = writes_on_disks(s);
    struct writes last = gone->data->writes;
    for (size_t i = 0; i < WRITE_WORDS; i++) {
        last.bits[i] &= ~held.bits[i] & gone->log->acknowledged.bits[i];
    }
    const char *name = h->disk.identity.name;
    is_asked |= name[0] != '\0' && gone->log->is_named[name_index(name)];
    if (!is_asked && !gone->log->is_overruled) {
        require_writes(s, h, &last, &held);
    }
    add_writes(&s->forgiven,
               is_asked && !can_serve(s, gone->log) ? &gone->log->acknowledged : &last);
}

/* Advice has to be right about a majority that is only out of sight. */
void judge_restore(struct sim *s, const struct sim_host *h, const struct cluster_record *record,
                   bool is_forced, const char *const *gone)
{
    EACH_LOG (log, s) {
        if (log->record == NULL || !str_eq(log->record->id, record->id)) {
            continue;
        }
        log->is_overruled |= is_forced && !s->follows_advice;
        if (s->follows_advice && log->leader == NULL && can_serve(s, log) && !log->is_overruled) {
            sim_require(s, h->disk.task != TASK_NONE || h->disk.store.log != log, h,
                        "no restore is advised while a majority can come back");
        }
        STRINGS_EACH (name, gone) {
            log->is_named[name_index(*name)] = true;
        }
    }
}

void judge_calm(struct sim *s)
{
    EACH_LOG (log, s) {
        if (!can_serve(s, log)) {
            add_writes(&s->forgiven, &log->acknowledged);
        }
    }
}

/* A host that is still off, or that belongs to no cluster, was not needed. */
void judge_end(struct sim *s)
{
    struct writes held = {{0}};
    EACH_HOST (h, s) {
        const struct data *data = h->disk.store.data;
        const struct data *hidden = h->unmounted.data;
        add_writes(&held,
                   data != NULL && (!h->is_on || h->settings != NULL) ? &data->writes : &held);
        add_writes(&held, hidden != NULL && !h->is_on ? &hidden->writes : &held);
    }
    EACH_LOG (log, s) {
        if (!log->is_overruled) {
            require_writes(s, NULL, &log->acknowledged, &held);
        }
    }
    EACH_HOST (h, s) {
        const struct host_state state = host_state_of(s->arena, h);
        if (!h->is_on || !host_has_joined(&state)) {
            continue;
        }
        sim_require(s, !state.runs_node || h->acts_in != NULL, h,
                    "without a fault, each node works");
        if (!host_is_server(&state)) {
            continue;
        }
        sim_require(s, h->settings != NULL && store_has_leader(h), h,
                    "without a fault, each server serves");
        const struct data *data = s->failed ? NULL : h->disk.store.data;
        size_t serving = 0;
        EACH_HOST (other, s) {
            serving += other->settings != NULL && other->disk.store.data == data;
        }
        sim_require(s, data == NULL || serving == data->n_members, h,
                    "without a fault, each member runs");
    }
}
