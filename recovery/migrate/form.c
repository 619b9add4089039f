/* form.c - see form.h. */
#include "recovery/migrate/form.h"

#include <sys/param.h>

#include "base/size.h"
#include "engine/format.h"
#include "raft/member/quota_size.h"
#include "raft/member/space.h"

/* A disk without a figure does not stand in the way. The copy finds out if it is too small. */
static int64_t room_on_disk(const char *dir)
{
    uint64_t free_bytes = 0;
    if (vfs_real()->ops->free_bytes(vfs_real(), dir, &free_bytes, NULL) != OK) {
        return INT64_MAX;
    }
    return MAX((int64_t)MIN(free_bytes, INT64_MAX) - SPACE_LOW_BYTES, 0);
}

enum record_form form_choose(const struct form_request *request, struct store_sizes present,
                             const char *dir)
{
    if (request->form == FORM_UNCHANGED) {
        return FORM_UNCHANGED;
    }
    const struct format_facts facts = {.wants_compression = request->form == FORM_COMPRESSED,
                                       .is_compressed = present.is_compressed,
                                       .plain_bytes = present.plain_bytes,
                                       .quota_bytes = request->quota_bytes,
                                       .disk_bytes = room_on_disk(dir)};
    switch (format_choose(&facts)) {
    case CHOICE_COMPRESSED:
        return FORM_COMPRESSED;
    case CHOICE_PLAIN:
        if (present.is_compressed) {
            log_info(request->log, "decompressing the store's values",
                     F_SIZE("plain-size", facts.plain_bytes));
        }
        return FORM_PLAIN;
    case CHOICE_KEPT_FOR_QUOTA:
        log_warn(request->log,
                 "the store stays compressed, because the plain one would exceed the quota",
                 F_SIZE("plain-size", facts.plain_bytes), F_SIZE("quota-size", facts.quota_bytes),
                 F_INT("needed-quota-bytes", quota_needed_bytes(facts.plain_bytes)),
                 F_STR("next-step", "compact or raise --quota-backend-bytes, and then defragment"));
        break;
    case CHOICE_KEPT_FOR_DISK:
        log_warn(request->log,
                 "the store stays compressed, because the plain one would not fit the disk",
                 F_SIZE("plain-size", facts.plain_bytes), F_SIZE("free", facts.disk_bytes),
                 F_STR("next-step", "compact or make room on the disk, and then defragment"));
        break;
    }
    return FORM_UNCHANGED;
}

bool form_compresses(const struct form_request *request, struct store_sizes present,
                     const char *dir)
{
    enum record_form form = form_choose(request, present, dir);
    return form == FORM_UNCHANGED ? present.is_compressed : form == FORM_COMPRESSED;
}
