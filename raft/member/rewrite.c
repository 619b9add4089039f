/* rewrite.c - see rewrite.h. */
#include "raft/member/rewrite.h"

#include "raft/member/internal.h"

static bool is_worthwhile(const struct member *m)
{
    struct backend_stats store = engine_backend_stats(m->engine);
    int64_t gain = store.file_bytes - store.in_use_bytes;
    gain = m->rewrite.removed_bytes > gain ? m->rewrite.removed_bytes : gain;
    bool is_large = gain >= REWRITE_GAIN_BYTES_MIN && store.file_bytes >= REWRITE_GAIN_BYTES_MIN &&
                    gain >= store.file_bytes / REWRITE_GAIN_PARTS;
    bool is_alarmed = engine_alarm_active(m->engine, ETCDSERVERPB__ALARM_TYPE__NOSPACE);
    bool is_needed =
        m->cfg.quota_alarm_clears &&
        quota_wants_rewrite(store.file_bytes, gain, engine_quota_bytes(m->engine), is_alarmed);
    if (!is_large && !is_needed) {
        return false;
    }
    uint64_t room = 0;
    return m->cfg.vfs->ops->free_bytes(m->cfg.vfs, m->cfg.rewrite_dir, &room, NULL) == OK &&
           room >= (uint64_t)(store.in_use_bytes + REWRITE_SPARE_BYTES);
}

void rewrite_if_due(struct member *m)
{
    bool due = m->cfg.rewrite_dir != NULL && m->rewrite.compacted && is_worthwhile(m);
    m->rewrite.compacted = false;
    if (due) {
        member_store_serve(m, &(struct member_op){.kind = MEMBER_DEFRAG}, OK);
    }
}
