/* format.c - see format.h. */
#include "engine/format.h"

#include <sys/param.h>

#include "engine/engine_internal.h"

#define NUMBER_BYTES sizeof(uint64_t)
/* A store that is made plain must leave a tenth of the quota and of the free disk space unused, so
 * that writes can go on. */
#define SPARE_PARTS 10

static enum err put(struct backend *b, const char *row, struct slice value, struct err_ctx *ec)
{
    return b->ops->put(b, BUCKET_PINTLE, slice_str(row), value, (struct slice){0}, false, ec);
}

enum err format_write(struct backend *b, struct savings savings, struct err_ctx *ec)
{
    bool is_compressed = savings.length_bytes != 0;
    uint8_t value[2 * NUMBER_BYTES];
    be64_put(value, is_compressed ? FORMAT_COMPRESSED : FORMAT_PLAIN);
    enum err e = put(b, ROW_FORMAT, slice_of(value, NUMBER_BYTES), ec);
    if (e != OK) {
        return e;
    }
    if (!is_compressed) {
        return b->ops->del(b, BUCKET_PINTLE, slice_str(ROW_SAVINGS), ec);
    }
    be64_put(value, (uint64_t)savings.length_bytes);
    be64_put(value + NUMBER_BYTES, (uint64_t)savings.space_bytes);
    return put(b, ROW_SAVINGS, slice_of(value, sizeof(value)), ec);
}

struct savings format_decode_savings(struct slice row)
{
    if (row.len != 2 * NUMBER_BYTES) {
        return (struct savings){0};
    }
    /* Mask the numbers, so that a damaged row cannot overflow the sums that they go into. No real
     * store comes near 2^60 bytes. */
    const uint64_t mask = (UINT64_C(1) << 60) - 1;
    return (struct savings){(int64_t)(be64_get(row.data) & mask),
                            (int64_t)(be64_get(row.data + NUMBER_BYTES) & mask)};
}

static int64_t usable_part(int64_t bytes)
{
    return MAX(bytes - bytes / SPARE_PARTS, 1);
}

static int64_t usable_quota(const struct format_facts *facts)
{
    return usable_part(MIN(facts->quota_bytes, (int64_t)BACKEND_MAP_BYTES_DEFAULT));
}

enum format_choice format_choose(const struct format_facts *facts)
{
    if (facts->wants_compression) {
        return CHOICE_COMPRESSED;
    }
    if (!facts->is_compressed) {
        return CHOICE_PLAIN;
    }
    if (facts->plain_bytes >= usable_quota(facts)) {
        return CHOICE_KEPT_FOR_QUOTA;
    }
    return facts->plain_bytes >= usable_part(facts->disk_bytes) ? CHOICE_KEPT_FOR_DISK
                                                                : CHOICE_PLAIN;
}

struct format_limit format_plain_limit(const struct format_facts *facts)
{
    int64_t quota_bytes = usable_quota(facts), disk_bytes = usable_part(facts->disk_bytes);
    return quota_bytes <= disk_bytes ? (struct format_limit){quota_bytes, CHOICE_KEPT_FOR_QUOTA}
                                     : (struct format_limit){disk_bytes, CHOICE_KEPT_FOR_DISK};
}

const char *format_obstacle_text(enum format_choice obstacle)
{
    return obstacle == CHOICE_KEPT_FOR_QUOTA
               ? "the plain store would exceed the quota; compact, or raise --quota-backend-bytes"
               : "the plain store would not fit the disk; compact, or make room on the disk";
}
