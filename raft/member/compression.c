/* compression.c - see compression.h. */
#include "raft/member/compression.h"

#include <sys/param.h>

#include "engine/format.h"
#include "raft/member/internal.h"

/* A disk without a figure does not stand in the way. The copy finds out if it is too small. */
static int64_t room_on_disk(const struct member *m)
{
    struct vfs *vfs = m->cfg.vfs;
    uint64_t free_bytes = 0;
    if (m->cfg.store_dir == NULL ||
        vfs->ops->free_bytes(vfs, m->cfg.store_dir, &free_bytes, NULL) != OK) {
        return INT64_MAX;
    }
    return (int64_t)MIN(free_bytes, INT64_MAX) - SPACE_LOW_BYTES;
}

static void warn_kept(const struct member *m, const struct format_facts *facts, bool for_quota)
{
    log_warn(m->cfg.log,
             for_quota ? "the store stays compressed, because the plain one would exceed the quota"
                       : "the store stays compressed, because the plain one would not fit the disk",
             F_INT("plain-size-bytes", facts->plain_bytes),
             F_INT(for_quota ? "quota-size-bytes" : "free-bytes",
                   for_quota ? facts->quota_bytes : facts->disk_bytes),
             F_STR("next-step", for_quota
                                    ? "it needs a tenth of the quota to spare: compact or raise "
                                      "--quota-backend-bytes, and then defragment"
                                    : "compact or make room on the disk, and then defragment"));
}

bool member_review_compression(struct member *m)
{
    struct backend_stats store = engine_backend_stats(m->engine);
    int64_t former_bytes = atomic_load(&m->former_plain_bytes);
    const struct format_facts facts = {
        .wants_compression = member_wants_compression(m),
        .is_compressed = store.saved_bytes > 0 || former_bytes > 0,
        .plain_bytes = MAX(backend_plain_bytes(store), former_bytes),
        .quota_bytes = engine_quota_bytes(m->engine),
        .disk_bytes = room_on_disk(m),
    };
    enum format_choice choice = format_choose(&facts);
    if (choice == CHOICE_KEPT_FOR_QUOTA || choice == CHOICE_KEPT_FOR_DISK) {
        warn_kept(m, &facts, choice == CHOICE_KEPT_FOR_QUOTA);
    } else if (choice == CHOICE_PLAIN && facts.is_compressed) {
        log_info(m->cfg.log, "the store has compressed values until a defragmentation is asked for",
                 F_INT("plain-size-bytes", facts.plain_bytes));
    }
    bool compresses = choice != CHOICE_PLAIN || former_bytes > 0;
    engine_set_compression(m->engine, compresses);
    return compresses;
}

void member_want_compression(struct member *m, bool wants)
{
    atomic_store(&m->wants_compression, wants);
    (void)member_review_compression(m);
}

bool member_wants_compression(const struct member *m)
{
    return atomic_load(&m->wants_compression);
}
