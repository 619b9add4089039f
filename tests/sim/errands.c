/* errands.c - see errands.h. */
#include "tests/sim/errands.h"

static void errand_event(struct sim *s, struct event *e)
{
    struct node *n = e->node;
    if (n->disk_hung && !n->only_syncs_hang) {
        sim_schedule(s, &(struct event){.at = s->now + 50u * MS * s->set.pace,
                                        .name = "errand",
                                        .run = errand_event,
                                        .node = n,
                                        .life = n->life,
                                        .a = e->a});
    } else if (!n->doomed) {
        member_run_errand(n->m, (enum errand)e->a);
        node_wake(n);
    }
}

/* Every other record is cold, however often it is loaded. */
static bool find_cold(struct backend_read *r, const struct slice *keys, size_t n, unsigned how,
                      struct slice *values)
{
    (void)r;
    (void)values;
    return (how & FIND_NO_WAIT) == 0 || keys[n - 1].data[7] % 2 == 0;
}

struct backend *errands_make_cold(struct node *n, struct backend *b)
{
    n->sim->cold_ops = *b->ops;
    n->sim->cold_ops.find_records = find_cold;
    b->ops = &n->sim->cold_ops;
    return b;
}

/* It draws no random number, so a seed's faults do not depend on the errands. */
void errands_start(void *arg, enum errand errand)
{
    struct node *n = arg;
    struct sim *s = n->sim;
    uint64_t us = (20u + s->now / 1000u % 500u) * n->disk_slow;
    s->stats.errands[errand]++;
    sim_schedule(s, &(struct event){.at = s->now + us * 1000u,
                                    .name = "errand",
                                    .run = errand_event,
                                    .node = n,
                                    .life = n->life,
                                    .a = errand});
}
