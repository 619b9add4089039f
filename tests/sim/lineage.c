/* lineage.c - see lineage.h. */
#include "tests/sim/lineage.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/mem.h"
#include "raft/member/internal.h"
#include "tests/sim/branches.h"
#include "tests/sim/directory.h"

static bool has_mistakes(const struct sim *s)
{
    return s->set.mistake_every != 0;
}

static uint64_t first_elected(const struct sim *s)
{
    return s->set.n_founders + UINT64_C(1);
}

/* --- the books --- */

/* Build the model of `h` up to entry `index` again. */
static void replay(struct sim *s, const struct sim_history *h, uint64_t index, struct model *into)
{
    if (h->start->source != NULL) {
        replay(s, h->start->source, h->start->source_index, into);
        model_refound(s, into);
    }
    while (into->n < index) {
        const struct canon_entry *e = &h->model.log[into->n + 1];
        model_commit(s, into, e->term, e->type, e->data);
    }
}

static struct sim_history *add(struct sim *s)
{
    struct sim_history *h = xcalloc(1, sizeof(*h));
    h->number = s->histories == NULL ? 0 : s->histories->number + 1;
    h->next = s->histories;
    h->start = h;
    model_init(&h->model);
    s->histories = h;
    return h;
}

void lineage_init(struct sim *s)
{
    s->empty = add(s);
    s->wanted = s->empty;
}

void lineage_deinit(struct sim *s)
{
    while (s->histories != NULL) {
        struct sim_history *h = s->histories;
        s->histories = h->next;
        model_deinit(&h->model);
        bytes_deinit(&h->backup);
        free(h);
    }
}

struct sim_history *lineage_add_restored(struct sim *s, struct sim_history *source, uint64_t index)
{
    struct sim_history *h = add(s);
    h->source = source;
    h->source_index = index;
    replay(s, h, 0, &h->model);
    return h;
}

struct sim_history *lineage_add_branch(struct sim *s, const struct sim_history *from,
                                       uint64_t index)
{
    struct sim_history *h = add(s);
    replay(s, from, index, &h->model);
    memcpy(h->model.leader_of_term, from->model.leader_of_term, sizeof(h->model.leader_of_term));
    for (uint64_t i = 1; i <= index; i++) {
        h->model.log[i].seen_at = from->model.log[i].seen_at;
    }
    return h;
}

static struct sim_history *begin_history(struct node *n)
{
    struct sim *s = n->sim;
    struct sim_history *h = add(s);
    h->start = n->history;
    replay(s, h->start, s->set.n_founders, &h->model);
    if (s->wanted == s->empty) {
        s->wanted = h;
    } else if (h->start == s->empty) {
        s->stats.refoundings++;
    } else {
        s->stats.restored_histories++;
    }
    sim_note(s, n, h->number, "begins history %u from start %u", h->number, h->start->number);
    return h;
}

bool lineage_is_start(const struct sim_history *h)
{
    return h->start == h;
}

bool lineage_is_bound(const struct node *n)
{
    return !has_mistakes(n->sim) || !lineage_is_start(n->history);
}

struct sim_history *lineage_resolve(const struct sim *s, struct sim_history *h,
                                    const struct shadow *log)
{
    uint64_t first = first_elected(s);
    for (struct sim_history *o = s->histories; o != NULL && lineage_is_start(h); o = o->next) {
        if (o != h && o->start == h && shadow_holds(log, first, o->model.log[first].hash)) {
            return o;
        }
    }
    return h;
}

struct sim_history *lineage_of(const struct node *n)
{
    return lineage_resolve(n->sim, n->history, &n->shadow);
}

/* --- a directory enters a history --- */

void lineage_bind(struct node *n, struct sim_history *h)
{
    struct wound *w = &n->wound;
    if (n->history->source != NULL && !n->invited && w->history == NULL &&
        h->model.n >= first_elected(n->sim)) {
        sim_violation(n->sim, "history", "%s was restored, and returns to history %u", n->name,
                      h->number);
    }
    if (w->history != NULL && w->history != h) {
        /* What damage took from it, its votes included, was of another history. */
        w->history = h;
        w->index = 0;
        n->vote_term = 0;
    }
    if (w->copy_history != h) {
        backend_mem_disk_destroy(&w->store_copy);
        vfs_mem_destroy(&w->disk_copy);
    }
    if (n->sim->set.losses) {
        client_forget_seen(n);
        watch_node_gone(n);
    }
    n->history = h;
    sim_note(n->sim, n, h->number, "is of history %u", h->number);
}

bool lineage_applies(struct node *n, uint64_t index, uint64_t hash)
{
    struct sim *s = n->sim;
    uint64_t first = first_elected(s);
    if (index < first) {
        return n->history->start == s->empty; /* a restore writes no founding entries */
    }
    if (lineage_is_bound(n) || index > first) {
        return true;
    }
    struct sim_history *h = s->histories;
    while (h != NULL && (lineage_is_start(h) || h->model.log[first].hash != hash)) {
        h = h->next;
    }
    if (h != NULL && h->start != n->history) {
        sim_violation(s, "history", "%s applies history %u, which began from start %u, to start %u",
                      n->name, h->number, h->start->number, n->history->number);
        return false;
    }
    lineage_bind(n, h != NULL ? h : begin_history(n));
    return true;
}

/* Whether the member was founded empty, and its only committed entry is the one with its history's
 * name, which it does not know to be committed. It has no write to lose, and counts as empty (stamp_is_blank). */
static bool holds_only_a_name(struct node *n)
{
    uint64_t first = first_elected(n->sim);
    bool has_no_write = n->shadow.base + n->shadow.n <= first || n->history->model.n <= first;
    return n->history->start == n->sim->empty && has_no_write &&
           engine_applied_index(member_engine(n->m)) < first;
}

void lineage_installed(struct node *n, struct sim_history *h)
{
    struct sim *s = n->sim;
    if (s->set.losses) {
        branches_installed(n, h);
    } else if (h != n->history && h->start != n->history && n->history != s->empty &&
               !holds_only_a_name(n)) {
        sim_violation(s, "history", "%s is of history %u, and a snapshot of %u replaces its store",
                      n->name, n->history->number, h->number);
    }
    s->stats.adoptions += n->history == s->empty && h->start != s->empty ? 1u : 0u;
    n->arriving = h;
}

void lineage_arrived(struct node *n)
{
    if (n->arriving != NULL && n->arriving != n->history) {
        lineage_bind(n, n->arriving);
    }
    n->arriving = NULL;
}

void lineage_opened(struct node *n)
{
    struct sim *s = n->sim;
    uint64_t applied = engine_applied_index(member_engine(n->m));
    /* An entry may be applied before it is durable here, and so be gone after a crash. */
    uint64_t first = first_elected(s);
    bool logged = lineage_resolve(s, n->history->start, &n->shadow) == n->history;
    if (has_mistakes(s) && applied < first && (n->wound.open || !logged)) {
        n->history = applied == 0 ? s->empty : n->history->start;
    }
    n->reported = false;
    n->seen_running = 0;
    memset(n->heard, 0, sizeof(n->heard));
}

/* --- what members say and do --- */

static void note_running(struct node *n)
{
    for (unsigned i = 0; i < n->sim->set.n_founders; i++) {
        if ((n->seen_running >> i & 1u) == 0 && node_lists_as_run(n, n->sim->nodes[i].id)) {
            n->seen_running |= 1u << i;
        }
    }
}

void lineage_observe(struct node *n)
{
    struct sim *s = n->sim;
    if (has_mistakes(s) && engine_applied_index(member_engine(n->m)) != n->checked_applied) {
        note_running(n);
    }
    char text[REPAIR_TEXT_BYTES];
    if (n->reported || !repair_status(n->repairs, REPAIR_HISTORY, text)) {
        return;
    }
    n->reported = true;
    s->stats.meetings++;
    sim_note(s, n, 0x3ee7, "reports: %s", text);
    if (s->shelf == NULL && !n->loss.is_forced) {
        sim_violation(s, "history", "%s reports another history, and there is none: %s", n->name,
                      text);
    }
}

/* Whether `n` was restored again from the start of the candidate's history, after it had helped to
 * commit an entry that the candidate lacks. If the candidate never saw it run, that is an older
 * image of its directory, which the mode --losses judges by whether a holder was reachable. */
static bool is_unseen_roll_back(const struct node *n, const struct node *candidate)
{
    const struct sim_history *h = lineage_of(candidate);
    if (n->history->source == NULL || h == n->history || h->start != n->history || !n->invited) {
        return false;
    }
    for (uint64_t i = candidate->shadow.base + 1; i <= h->model.n; i++) {
        uint64_t hash = h->model.log[i].hash;
        if (!shadow_holds(&candidate->shadow, i, hash) &&
            directory_shelf_holds(n->sim, n->id, i, hash)) {
            return true;
        }
    }
    return false;
}

void lineage_votes(struct node *n, uint64_t to)
{
    const struct node *candidate = sim_node_of(n->sim, to);
    if (!has_mistakes(n->sim) || candidate == NULL) {
        return;
    }
    if (!n->sim->violated && is_unseen_roll_back(n, candidate)) {
        n->sim->stats.unseen_roll_backs++;
        n->sim->is_beyond_promises = true;
        n->sim->violated = true;
    }
    const struct sim_history *h = n->heard[candidate->slot];
    /* The votes that damage took were given in another history, or in a founding that is over. */
    if (n->wound.open && (h != n->wound.vote_history || lineage_is_start(h))) {
        n->vote_term = 0;
    }
    n->wound.vote_history = h;
}

void lineage_promised(struct node *n, uint64_t to)
{
    const struct node *peer = sim_node_of(n->sim, to);
    const struct sim_history *h = peer == NULL ? NULL : n->heard[peer->slot];
    if (h != NULL) {
        directory_outdate(n, h);
    }
}

bool lineage_removed_anywhere(const struct node *n)
{
    const struct sim_history *h = n->sim->histories;
    while (h != NULL && !model_is_gone(&h->model, n->id)) {
        h = h->next;
    }
    return h != NULL;
}

bool lineage_forks(struct node *n)
{
    struct engine_conf conf;
    engine_conf(member_engine(n->m), &conf);
    bool met = false;
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        met = met || (n->heard[i] != NULL && n->heard[i] != n->history);
    }
    bool alone = conf.n_voters == 1 && n->history->start == n->sim->empty;
    if (!n->forked && met && alone && raft_doubt(n->m->raft) == RAFT_DOUBT_FORKED) {
        n->forked = true;
        n->sim->stats.forks++;
    }
    return n->forked;
}

/* --- nothing that was acknowledged is lost --- */

/* Its store is a state of `h`, and its log continues that to the last acknowledged entry. */
static bool keeps(struct sim *s, const struct directory *d, struct sim_history *h)
{
    struct shadow log = {0};
    struct wal_hard_state hard_state;
    if (shadow_read(d->disk, &log, &hard_state, NULL) != OK) {
        log = (struct shadow){0};
    }
    struct engine *engine = directory_open_store(d->store);
    uint64_t at = engine_applied_index(engine);
    bool whole = lineage_resolve(s, d->history, &log) == h && (at > 0 || h->start == s->empty);
    if (whole) {
        struct node *reader = xcalloc(1, sizeof(*reader));
        *reader = (struct node){.sim = s, .history = h, .name = "a kept directory"};
        judge_stored(reader, engine);
        free(reader);
    }
    while (whole && ++at <= h->acked_index) {
        whole = shadow_holds(&log, at, h->model.log[at].hash);
    }
    engine_close(&engine);
    shadow_deinit(&log);
    return whole;
}

void lineage_judge_kept(struct sim *s)
{
    if (!has_mistakes(s) || s->violated) {
        return;
    }
    for (size_t i = 0; i < SIM_SLOTS; i++) {
        if (s->nodes[i].state != NODE_FREE) {
            directory_empty(&s->nodes[i], false);
        }
    }
    for (struct sim_history *h = s->histories; h != NULL; h = h->next) {
        const struct directory *d = s->shelf;
        while (h->acked_index > 0 && d != NULL && !keeps(s, d, h)) {
            d = d->next;
        }
        if (d == NULL) {
            sim_violation(s, "history", "no directory holds history %u up to entry %" PRIu64,
                          h->number, h->acked_index);
        }
        s->stats.kept_histories += h->acked_index > 0 && h != s->wanted ? 1u : 0u;
    }
}
