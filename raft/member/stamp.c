/* stamp.c - see stamp.h. */
#include "raft/member/stamp.h"

#include <inttypes.h>
#include <stdio.h>

#include "engine/history_name.h"

bool stamp_is_blank(const struct raft_stamp *s)
{
    return stamp_has(s, STAMP_UNCOMMITTED) && s->origin == HISTORY_ORIGIN_EMPTY;
}

/* Whether a restored member, whose first entry is not committed yet, refuses `other`. */
static bool restored_refuses(const struct raft_stamp *restored, const struct raft_stamp *other)
{
    if (stamp_is_blank(other)) {
        return false;
    }
    if (other->origin != HISTORY_ORIGIN_UNKNOWN && other->origin != restored->origin) {
        return true;
    }
    /* Both began with the same data, or the other's origin is unknown. But if the restored member
     * has already run in the other's lineage, it was restored in order to leave that lineage. */
    return stamp_has(other, STAMP_RAN) && (restored->name == 0 || restored->name != other->name);
}

static bool refuses(const struct raft_stamp *a, const struct raft_stamp *b)
{
    if (stamp_has(a, STAMP_UNCOMMITTED)) {
        return !stamp_is_blank(a) && restored_refuses(a, b);
    }
    if (a->name == 0 || stamp_has(b, STAMP_UNCOMMITTED)) {
        return false;
    }
    /* If `b` has data but no name, it can belong to `a`'s lineage only if etcd has taken part,
     * or the data is from before format 3. That is what STAMP_MIXED records. */
    return b->name != 0 ? a->name != b->name
                        : !stamp_has(a, STAMP_MIXED) && !stamp_has(b, STAMP_MIXED);
}

bool stamp_is_foreign(const struct raft_stamp *a, const struct raft_stamp *b)
{
    return stamp_has(a, STAMP_PRESENT) && stamp_has(b, STAMP_PRESENT) &&
           (refuses(a, b) || refuses(b, a));
}

bool stamp_outranks(const struct raft_stamp *own, const struct raft_stamp *peer)
{
    if (!stamp_has(peer, STAMP_UNCOMMITTED)) {
        return false;
    }
    return stamp_has(own, STAMP_UNCOMMITTED) ? stamp_is_blank(peer) && !stamp_is_blank(own)
                                             : peer->name != own->name;
}

void stamp_describe(const struct raft_stamp *s, char out[STAMP_TEXT_BYTES])
{
    const char *beginning = s->origin == HISTORY_ORIGIN_UNKNOWN ? ""
                            : history_is_forced(s->name)        ? " (forced)"
                            : s->origin == HISTORY_ORIGIN_EMPTY ? " (founded empty)"
                                                                : " (restored)";
    if (s->name != 0) {
        (void)snprintf(out, STAMP_TEXT_BYTES, "history %016" PRIx64 "%s", s->name, beginning);
    } else if (stamp_has(s, STAMP_UNCOMMITTED) && !stamp_is_blank(s)) {
        (void)snprintf(out, STAMP_TEXT_BYTES, "a new restore of state %016" PRIx64, s->origin);
    } else {
        (void)snprintf(out, STAMP_TEXT_BYTES, "a history without a name");
    }
}
