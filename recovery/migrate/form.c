/* form.c - see form.h. */
#include "recovery/migrate/form.h"

#include "base/size.h"
#include "raft/member/compression.h"

bool form_compresses(const struct form_request *request, struct store_sizes present)
{
    return request->form == FORM_UNCHANGED ? present.is_compressed
                                           : request->form == FORM_COMPRESSED;
}

struct form_limit form_limit_of(const struct form_request *request, struct store_sizes present,
                                const char *dir)
{
    if (!present.is_compressed || form_compresses(request, present)) {
        return (struct form_limit){0};
    }
    const struct format_facts facts = {.quota_bytes = request->quota_bytes,
                                       .disk_bytes = compression_room_bytes(vfs_real(), dir)};
    const struct format_limit limit = format_plain_limit(&facts);
    log_info(request->log, "decompressing the store's values", F_SIZE("size-limit", limit.bytes));
    return (struct form_limit){limit, request->may_stay_compressed ? request->log : NULL};
}

const char *form_obstacle(struct form_limit limit, enum err e)
{
    if (limit.plain.bytes == 0 || (e != ERR_NO_SPACE && e != ERR_NO_DISK)) {
        return NULL;
    }
    return format_obstacle_text(e == ERR_NO_DISK ? CHOICE_KEPT_FOR_DISK : limit.plain.obstacle);
}
