/* shortcuts.c - see shortcuts.h. */
#include "tests/sim/shortcuts.h"

#include <inttypes.h>
#include <stdio.h>

#include "base/assert.h"
#include "raft/member/internal.h"
#include "tests/sim/access.h"

#define COVERING_WORLDS 20u /* so many worlds of sim-tiny have to use every shortcut */

void shortcuts_make_world(struct sim *s)
{
    struct settings *set = &s->set;
    set->n_founders = rng_chance(&s->rng, 700) ? 1 : 2;
    set->stays_small = true;
    set->authenticates = rng_chance(&s->rng, 500);
    set->strict_reconfig = false; /* it refuses changes until a link has been up for 5 s */
    set->admin_every = rng_between(&s->rng, 50, 300) * MS;
    set->fault_every *= 3U;
    set->fault_long /= 4U;
    set->value_max = 200;
    set->step_ns_max = rng_between(&s->rng, 1, set->heartbeat_ms / 2) * MS;
}

static size_t count_voters(const struct model *m)
{
    size_t n = 0;
    for (size_t i = 0; i < m->n_members; i++) {
        n += m->members[i].voter && !m->members[i].gone;
    }
    return n;
}

/* Counts the times at which the log has committed a change from or to one voter, and a member is
 * still within an entry before it. */
static void count_pending_change(struct node *n)
{
    size_t n_applied = raft_conf(n->m->raft)->voters.n;
    size_t n_committed = count_voters(node_model(n));
    n->sim->stats.paused_growths += n_applied == 1 && n_committed == 2;
    n->sim->stats.paused_shrinkings += n_applied == 2 && n_committed == 1;
}

void shortcuts_observe(struct node *n)
{
    struct sim *s = n->sim;
    if (!s->set.stays_small || !n->m->work.job.is_paused) {
        return;
    }
    count_pending_change(n);
    /* Every third member is fast, so that a peer overtakes the one that is within an entry. */
    if (!s->calm && n->id % 3 != 0) {
        n->busy_to = s->now + rng_below(&s->rng, s->set.step_ns_max);
    }
}

void shortcuts_judge_send(struct node *n, const struct raft_message *message)
{
    bool tells_commit = message->type == RAFT_MSG_APP || message->type == RAFT_MSG_HEARTBEAT;
    if (tells_commit && member_read_is_current(n->m) &&
        message->commit > engine_applied_index(member_engine(n->m))) {
        sim_violation(n->sim, "shortcut",
                      "%s reads without a round, and tells of the commit of entry %" PRIu64
                      " before it has applied it",
                      n->name, message->commit);
    }
}

void shortcuts_judge_read(struct node *n, uint64_t acked_index, const char *call)
{
    struct sim *s = n->sim;
    uint64_t applied = engine_applied_index(member_engine(n->m));
    if (applied < acked_index) {
        sim_violation(s, call,
                      "%s answers at entry %" PRIu64 ", and entry %" PRIu64
                      " had been acknowledged before the call began",
                      n->name, applied, acked_index);
    }
    access_judge(n);
}

bool shortcuts_report(const struct stats *stats, uint64_t n_worlds)
{
    const struct {
        const char *name;
        uint64_t n;
    } uses[] = {
        {"reads without a round", stats->paused_reads},
        {"health checks without a round", stats->paused_probes},
        {"renewals", stats->paused_renewals},
        {"permission checks", stats->paused_checks},
        {"steps before a committed change to two voters", stats->paused_growths},
        {"steps before a committed change to one voter", stats->paused_shrinkings},
    };
    bool are_all_used = true;
    for (size_t i = 0; i < ARRAY_LEN(uses); i++) {
        printf("%s%" PRIu64 " %s", i == 0 ? "within entries: " : ", ", uses[i].n, uses[i].name);
        are_all_used = are_all_used && uses[i].n > 0;
    }
    printf("\n");
    if (SIM_TINY && n_worlds >= COVERING_WORLDS && !are_all_used) {
        (void)fprintf(stderr, "VIOLATION these worlds have left out one of the above\n");
        return false;
    }
    return true;
}
