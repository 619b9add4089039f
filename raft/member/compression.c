/* compression.c - see compression.h. */
#include "raft/member/compression.h"

#include <sys/param.h>

#include "base/size.h"
#include "raft/member/internal.h"
#include "raft/member/quota_size.h"

int64_t compression_room_bytes(struct vfs *vfs, const char *dir)
{
    uint64_t free_bytes = 0;
    if (dir == NULL || vfs->ops->free_bytes(vfs, dir, &free_bytes, NULL) != OK) {
        return INT64_MAX;
    }
    return MAX((int64_t)MIN(free_bytes, INT64_MAX) - SPACE_LOW_BYTES, 0);
}

struct format_facts compression_facts(struct member *m)
{
    struct backend_stats store = engine_backend_stats(m->engine);
    int64_t former_bytes = atomic_load(&m->former_plain_bytes);
    return (struct format_facts){
        .wants_compression = member_wants_compression(m),
        .is_compressed = store.saved_bytes > 0 || former_bytes > 0,
        .plain_bytes = MAX(backend_plain_bytes(store), former_bytes),
        .quota_bytes = engine_quota_bytes(m->engine),
        .disk_bytes = compression_room_bytes(m->cfg.vfs, m->cfg.store_dir),
    };
}

void compression_keep(struct member *m, enum format_choice obstacle)
{
    const struct format_facts facts = compression_facts(m);
    if (obstacle == CHOICE_KEPT_FOR_QUOTA) {
        /* A copy that was given up may have shown that the estimate is too low. */
        int64_t plain_bytes = MAX(facts.plain_bytes, format_plain_limit(&facts).bytes);
        log_warn(m->cfg.log,
                 "the store stays compressed, because the plain one would exceed the quota",
                 F_SIZE("plain-size", plain_bytes), F_SIZE("quota-size", facts.quota_bytes),
                 F_INT("needed-quota-bytes", quota_needed_bytes(plain_bytes)),
                 F_STR("next-step", "compact or raise --quota-backend-bytes, and then run "
                                    "pintlectl defrag"));
    } else {
        log_warn(m->cfg.log,
                 "the store stays compressed, because the plain one would not fit the disk",
                 F_SIZE("plain-size", facts.plain_bytes), F_SIZE("free", facts.disk_bytes),
                 F_STR("next-step", "compact or make room on the disk, and then run "
                                    "pintlectl defrag"));
    }
    engine_set_compression(m->engine, true);
}

bool member_review_compression(struct member *m)
{
    const struct format_facts facts = compression_facts(m);
    enum format_choice choice = format_choose(&facts);
    if (choice == CHOICE_KEPT_FOR_QUOTA || choice == CHOICE_KEPT_FOR_DISK) {
        compression_keep(m, choice);
        return true;
    }
    if (choice == CHOICE_PLAIN && facts.is_compressed) {
        log_info(m->cfg.log, "the store has compressed values until a defragmentation is asked for",
                 F_INT("plain-size-bytes", facts.plain_bytes));
    }
    bool compresses = choice == CHOICE_COMPRESSED || atomic_load(&m->former_plain_bytes) > 0;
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
