/* defer.c - see defer.h. */
#include "raft/member/defer.h"

#include "raft/core/defer.h"
#include "raft/member/internal.h"

void defer_turn(struct member *m)
{
    struct deferral *d = &m->deferral;
    const struct member_transport *t = m->cfg.transport;
    bool is_due =
        t == NULL || t->set_alarm == NULL || (d->due_ns != 0 && m->recent_ns >= d->due_ns);
    /* After a quiet spell, another append is unlikely to follow soon, and waiting for it would only
     * add a wake-up. */
    bool is_quiet = d->due_ns == 0 && m->recent_ns >= d->sent_ns + DEFER_NS;
    if (is_due) {
        raft_send_heartbeats(m->raft);
        d->due_ns = 0;
    }
    if (is_due || (is_quiet && raft_defers_notices(m->raft))) {
        raft_send_notices(m->raft);
        d->sent_ns = m->recent_ns;
        act(m);
    }
    bool defers = raft_defers_notices(m->raft) || raft_defers_heartbeats(m->raft);
    if (defers && d->due_ns == 0 && t != NULL && t->set_alarm != NULL) {
        d->due_ns = m->recent_ns + DEFER_NS;
        t->set_alarm(t->arg, DEFER_NS);
    }
}

static bool waits_for_commits(const struct member *m)
{
    bool waits = m->n_waiters > 0 || m->reads.first != NULL || m->reads_indexed.first != NULL;
    for (struct member_port *const *p = m->cfg.ports; *p != NULL && !waits; p++) {
        waits = atomic_load_explicit(&(*p)->has_watchers, memory_order_relaxed);
    }
    return waits;
}

void defer_mark_idle(const struct member *m, struct raft_message *message)
{
    if (message->type == RAFT_MSG_APP_RESP && !message->reject && !waits_for_commits(m)) {
        message->reject_hint = RAFT_HINT_IDLE;
    }
}
