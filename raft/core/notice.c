/* notice.c - how a leader tells its followers of a new commit index; see defer.h. */
#include "raft/core/defer.h"

#include "base/rare.h"
#include "raft/core/internal.h"

static bool lacks_commit(const struct raft *r, const struct raft_progress *p)
{
    return p->id != r->id && p->state == RAFT_REPLICATE && !raft_progress_paused(p) &&
           raft_progress_can_bump_commit(p, r->log.committed);
}

/* A member acts on a change of membership only when it knows of the commit, so that never waits. */
static bool may_wait(const struct raft *r, const struct raft_progress *p)
{
    return p->is_idle && p->sent_commit >= r->pending_conf_index;
}

void raft_announce_commit(struct raft *r, struct raft_progress *p)
{
    if (!r->config.saves_messages || p->state != RAFT_REPLICATE) {
        (void)raft_maybe_send_append(r, p, true);
    } else if (!raft_maybe_send_append(r, p, false) && lacks_commit(r, p) && !may_wait(r, p)) {
        raft_send_notice(r, p);
    }
}

void raft_expect_commits(struct raft *r, uint64_t id, bool needs_present_one)
{
    struct raft_progress *p = raft_tracker_find(&r->tracker, id);
    if (p == NULL || !p->is_idle) {
        return;
    }
    p->is_idle = false;
    if (needs_present_one && lacks_commit(r, p)) {
        RARE("a read needs a commit notice that was held back");
        raft_send_notice(r, p);
    }
}

bool raft_defers_notices(const struct raft *r)
{
    for (size_t i = 0; r->role == RAFT_LEADER && i < r->tracker.n; i++) {
        if (lacks_commit(r, &r->tracker.p[i])) {
            return true;
        }
    }
    return false;
}

void raft_send_notices(struct raft *r)
{
    for (size_t i = 0; r->role == RAFT_LEADER && i < r->tracker.n; i++) {
        if (lacks_commit(r, &r->tracker.p[i])) {
            raft_send_notice(r, &r->tracker.p[i]);
        }
    }
}
