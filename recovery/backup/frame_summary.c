/* frame_summary.c - see frame_summary.h. */
#include "recovery/backup/frame_summary.h"

#include <assert.h>
#include <endian.h>
#include <zstd.h>

#include "base/hash.h"
#include "recovery/backup/archive.h"

#define MAGIC (ZSTD_MAGIC_SKIPPABLE_START + 0xDu)
#define FRAME_BYTES_MAX ZSTD_COMPRESSBOUND(ARCHIVE_FRAME_BYTES_MAX) /* has room for the times */
enum { HEAD, FIRST, LAST, REVISION, TIME, MARK, MARK_BEFORE, BYTES, FRAME_SUM, SUM, N_FIELDS };
static_assert(N_FIELDS * sizeof(uint64_t) == FRAME_SUMMARY_BYTES, "the fields fill the summary");

static uint64_t frame_head(void)
{
    return htole64((uint64_t)(FRAME_SUMMARY_BYTES - sizeof(uint64_t)) << 32 | MAGIC);
}

static uint64_t sum_of(const void *data, size_t n)
{
    return htobe64(crc32c(0, data, n));
}

uint64_t backup_mark(uint64_t index, uint64_t term, struct slice data)
{
    const uint64_t parts[] = {htobe64(index), htobe64(term), htobe64(hash64(data.data, data.len))};
    return hash64(parts, sizeof(parts)) | 1u;
}

void frame_summary_pack(struct frame_summary *summary, struct slice times, struct slice records,
                        struct bytes *out)
{
    size_t at = out->len;
    (void)bytes_reserve(out, FRAME_SUMMARY_BYTES);
    out->len += FRAME_SUMMARY_BYTES;
    bytes_add(out, times.data, times.len);
    archive_pack_entries(records, summary->last - summary->first + 1, out);
    summary->frame_bytes = out->len - at - FRAME_SUMMARY_BYTES;
    uint64_t fields[N_FIELDS] = {
        [HEAD] = frame_head(),
        [FIRST] = htobe64(summary->first),
        [LAST] = htobe64(summary->last),
        [REVISION] = htobe64((uint64_t)summary->revision),
        [TIME] = htobe64(summary->time_ms),
        [MARK] = htobe64(summary->mark),
        [MARK_BEFORE] = htobe64(summary->mark_before),
        [BYTES] = htobe64(summary->frame_bytes),
        [FRAME_SUM] = sum_of(out->data + at + FRAME_SUMMARY_BYTES, summary->frame_bytes),
    };
    fields[SUM] = sum_of(fields, SUM * sizeof(uint64_t));
    memcpy(out->data + at, fields, sizeof(fields));
}

bool frame_summary_decode(struct slice bytes, struct frame_summary *out)
{
    uint64_t fields[N_FIELDS];
    if (bytes.len < sizeof(fields)) {
        return false;
    }
    memcpy(fields, bytes.data, sizeof(fields));
    *out = (struct frame_summary){
        .first = be64toh(fields[FIRST]),
        .last = be64toh(fields[LAST]),
        .revision = (int64_t)be64toh(fields[REVISION]),
        .time_ms = be64toh(fields[TIME]),
        .mark = be64toh(fields[MARK]),
        .mark_before = be64toh(fields[MARK_BEFORE]),
        .frame_bytes = be64toh(fields[BYTES]),
    };
    return fields[HEAD] == frame_head() && fields[SUM] == sum_of(fields, SUM * sizeof(uint64_t)) &&
           out->first > 0 && out->first <= out->last && out->frame_bytes <= FRAME_BYTES_MAX;
}

bool frame_summary_take(struct slice *rest, struct frame_summary *summary, struct slice *frame)
{
    if (!frame_summary_decode(*rest, summary) ||
        summary->frame_bytes > rest->len - FRAME_SUMMARY_BYTES) {
        return false;
    }
    *frame = slice_of(rest->data + FRAME_SUMMARY_BYTES, summary->frame_bytes);
    uint64_t sum = sum_of(frame->data, frame->len);
    if (memcmp(&sum, rest->data + FRAME_SUM * sizeof(sum), sizeof(sum)) != 0) {
        return false;
    }
    *rest = slice_of(frame->data + frame->len, rest->len - FRAME_SUMMARY_BYTES - frame->len);
    return true;
}
