/* holders.c - see holders.h. */
#include "tests/sim/holders.h"

#include <inttypes.h>

#include "raft/member/internal.h"
#include "tests/sim/branches.h"
#include "tests/sim/directory.h"

/* An image from before the holder was added has no link to it. */
static bool lists_as_voter(const struct node *n, uint64_t id)
{
    return raft_ids_has(&raft_conf(n->m->raft)->voters, id);
}

static bool has_reached(const struct node *holder, const struct node *n)
{
    const struct wire *out = &n->sim->wires[holder->slot][n->slot];
    const struct wire *back = &n->sim->wires[n->slot][holder->slot];
    uint64_t since = n->loss.started_at;
    return holder->up_since <= since && !out->cut && !back->cut && out->whole_since <= since &&
           back->whole_since <= since && (n->state != NODE_UP || lists_as_voter(n, holder->id));
}

const struct node *holders_reachable(struct sim *s, uint64_t index)
{
    for (const struct node *holder = s->nodes; holder < s->nodes + SIM_SLOTS; holder++) {
        bool is_reachable = holder->state == NODE_UP &&
                            !model_is_gone(&s->wanted->model, holder->id) &&
                            raft_doubt(holder->m->raft) < RAFT_DOUBT_LOST &&
                            branches_held(holder, s->wanted) >= index;
        for (const struct node *n = s->nodes; is_reachable && n < s->nodes + SIM_SLOTS; n++) {
            is_reachable = n == holder || !n->loss.is_rolled_back || n->loss.started_at == 0 ||
                           has_reached(holder, n);
        }
        if (is_reachable) {
            return holder;
        }
    }
    return NULL;
}

/* An emptied member knows of its loss, so it never counts. */
static bool majority_lacks(const struct node *leader, uint64_t index)
{
    struct sim *s = leader->sim;
    const struct raft_ids *voters = &raft_conf(leader->m->raft)->voters;
    size_t n_lacking = 0;
    for (size_t i = 0; i < voters->n; i++) {
        const struct node *n = sim_node_of(s, voters->id[i]);
        n_lacking += n != NULL && !n->loss.is_emptied && branches_held(n, s->wanted) < index;
    }
    return 2 * n_lacking > voters->n;
}

/* This finds no fault by itself: a leader of a term that is over may lack entries, and does no harm.
 * The fault shows when another entry is applied (branches.h). */
void holders_elected(struct node *leader)
{
    struct sim *s = leader->sim;
    leader->loss.has_led = true;
    uint64_t lacking = branches_held(leader, s->wanted) + 1;
    if (s->may_branch || lacking > s->wanted->model.n || !majority_lacks(leader, lacking)) {
        return;
    }
    s->outvoted = holders_reachable(s, lacking);
    s->may_branch = s->outvoted == NULL;
    sim_note(s, leader, lacking, "leads without entry %" PRIu64 "; reachable holder: %s", lacking,
             s->may_branch ? "none" : s->outvoted->name);
    if (s->may_branch) {
        /* If this leader's first entry equals the lost one, it serves before a branch begins. */
        s->wanted->seen_revision = 0;
        s->wanted->acked_index = 0;
        for (struct node *n = s->nodes; n < s->nodes + SIM_SLOTS; n++) {
            client_forget_seen(n);
        }
    }
}

bool holders_forks(struct node *n)
{
    struct sim *s = n->sim;
    if (n->forked || raft_doubt(n->m->raft) != RAFT_DOUBT_FORKED) {
        return n->forked;
    }
    uint64_t committed = member_status(n->m).committed_index;
    bool is_contradicted = false;
    for (const struct node *o = s->nodes; o < s->nodes + SIM_SLOTS; o++) {
        is_contradicted = is_contradicted ||
                          (o != n && o->loss.has_led && branches_held(o, n->history) < committed);
    }
    if (!s->may_branch && s->outvoted != NULL) {
        sim_violation(s, "loss", "%s stops as forked, although the holder %s was reachable",
                      n->name, s->outvoted->name);
    } else if (!s->may_branch || !is_contradicted) {
        sim_violation(s, "loss", "%s stops as forked, although nothing may have been lost",
                      n->name);
    }
    s->stats.forks_by_snapshots += n->loss.has_snapshot;
    n->forked = true;
    return true;
}

void holders_judge_copy(struct node *n)
{
    struct engine *engine = directory_open_store(n->store);
    uint64_t index = engine_applied_index(engine);
    judge_stored(n, engine);
    engine_close(&engine);
    struct shadow log = {0};
    struct wal_hard_state hard_state;
    if (shadow_read(n->disk, &log, &hard_state, NULL) != OK) {
        sim_violation(n->sim, "copy", "%s has forked, and its log cannot be read", n->name);
    }
    while (++index <= n->checked_applied) {
        if (!shadow_holds(&log, index, node_model(n)->log[index].hash)) {
            sim_violation(n->sim, "copy", "%s has forked, and its disk lacks entry %" PRIu64,
                          n->name, index);
        }
    }
    shadow_deinit(&log);
}
