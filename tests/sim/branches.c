/* branches.c - see branches.h. */
#include "tests/sim/branches.h"

#include <inttypes.h>

#include "tests/sim/lineage.h"

static bool has_entry(const struct sim_history *h, uint64_t index, uint64_t hash)
{
    return index <= h->model.n && h->model.log[index].hash == hash;
}

uint64_t branches_shared(const struct sim_history *a, const struct sim_history *b)
{
    uint64_t index = a == b ? a->model.n : 0;
    while (index < a->model.n && has_entry(b, index + 1, a->model.log[index + 1].hash)) {
        index++;
    }
    return index;
}

uint64_t branches_held(const struct node *n, const struct sim_history *h)
{
    uint64_t index = branches_shared(n->history, h);
    if (index < n->checked_applied) {
        return index;
    }
    index = n->checked_applied;
    while (index < h->model.n &&
           shadow_holds(&n->shadow, index + 1, h->model.log[index + 1].hash)) {
        index++;
    }
    return index;
}

static struct sim_history *begin_branch(struct node *n, uint64_t index)
{
    struct sim *s = n->sim;
    if (!s->may_branch) {
        sim_violation(s, "loss",
                      "%s applies another entry than the committed entry %" PRIu64 "; %s", n->name,
                      index,
                      s->outvoted != NULL ? "a member that holds it was reachable"
                                          : "no majority was rolled back or lagged behind it");
    }
    sim_note(s, n, index, "begins a branch of history %u at entry %" PRIu64, n->history->number,
             index);
    return lineage_add_branch(s, n->history, index - 1);
}

void branches_applies(struct node *n, const struct wal_entry *entry)
{
    struct sim *s = n->sim;
    uint64_t hash = model_entry_hash(entry->term, entry->type, entry->data);
    if (has_entry(n->history, entry->index, hash)) {
        return;
    }
    if (entry->index <= n->checked_applied) {
        sim_violation(s, "copy", "%s overwrites entry %" PRIu64 ", which it has applied", n->name,
                      entry->index);
        return;
    }
    /* Two leaders of one term may both make an empty entry, but only one can make a request's. */
    bool is_unique = buf_slice(entry->data).len > 0;
    const struct sim_history *origin = NULL;
    for (struct sim_history *h = s->histories; h != NULL; h = h->next) {
        if (!has_entry(h, entry->index, hash)) {
            continue;
        }
        if (branches_shared(h, n->history) + 1 >= entry->index) {
            lineage_bind(n, h);
            return;
        }
        origin = h;
    }
    if (origin != NULL && is_unique) {
        sim_violation(s, "splice",
                      "%s applies entry %" PRIu64 " of history %u to history %u, and they share "
                      "only %" PRIu64 " entries",
                      n->name, entry->index, origin->number, n->history->number,
                      branches_shared(origin, n->history));
    } else if (entry->index <= node_model(n)->n) {
        lineage_bind(n, begin_branch(n, entry->index));
    }
}

void branches_installed(struct node *n, const struct sim_history *h)
{
    n->loss.has_snapshot = false;
    uint64_t shared = branches_shared(n->history, h);
    if (shared < n->checked_applied) {
        sim_violation(n->sim, "copy",
                      "%s has applied entry %" PRIu64 ", and installs a snapshot of a history that "
                      "shares only %" PRIu64 " entries with its own",
                      n->name, n->checked_applied, shared);
    }
}
