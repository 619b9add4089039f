/* fuzz_archive.c - an archived log. The bytes are read as a file, and as the content of a sound
 * frame with zeros behind it. Its entries must encode to the bytes that they came from. They are also
 * read as time points in sound frames, whose spans must have exactly the times with an answer. */
#include <stdlib.h>
#include <sys/param.h>

#include "base/assert.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/restorable.h"

#define NOW_MS (UINT64_C(1) << 41)
#define POINTS_PER_FRAME 3u

static enum err encode_again(void *records, const struct wal_entry *entry, uint64_t chain)
{
    (void)chain;
    archive_add_entry(records, entry);
    return OK;
}

static void prove(struct slice log, uint64_t wanted_ms)
{
    struct restorable r = {.proof = {.now_ms = NOW_MS, .wanted_ms = wanted_ms}};
    ASSERT(restorable_add_snapshot(&r, 2, 2));
    for (struct log_frame frame; log_frame_parse(log, &frame) && frame.bytes <= log.len;) {
        ASSERT(frame.bytes > 0);
        if (!restorable_add_frame(&r, &frame, frame.summary.mark_before != 0)) {
            (void)restorable_add_snapshot(&r, frame.summary.last, frame.summary.revision);
        }
        log = slice_of(log.data + frame.bytes, log.len - frame.bytes);
    }
    const struct time_proof *p = &r.proof;
    bool is_offered = false;
    for (size_t i = 0; i < p->n_spans; i++) {
        const struct time_span *span = &p->spans[i];
        ASSERT(span->from_ms <= span->to_ms);
        ASSERT(i == 0 || span[-1].to_ms < span->from_ms);
        is_offered = is_offered || (span->from_ms <= wanted_ms && wanted_ms <= span->to_ms);
    }
    ASSERT(is_offered == (time_proof_conclude(p, "it", &(struct err_ctx){{0}}) == OK));
    ASSERT(p->answer.applied_ms <= wanted_ms);
    ASSERT(p->answer.index <= r.last_index);
    time_proof_deinit(&r.proof);
}

/* A fuzzer cannot guess checksums. So the input is cut into points, and the low bits of each frame's
 * first revision choose its kind, whether a gap precedes it, and whether its log is unbroken. */
static void prove_in_sound_frames(struct slice input)
{
    struct bytes log = {0};
    struct time_point points[POINTS_PER_FRAME] = {0};
    uint64_t last = 2, wanted_ms = 0;
    for (size_t at = 0; at + sizeof(points) <= input.len; at += sizeof(points)) {
        memcpy(points, input.data + at, sizeof(points));
        const struct time_point *end = &points[POINTS_PER_FRAME - 1];
        uint64_t choices = (uint64_t)points[0].revision;
        wanted_ms = at == 0 ? end->applied_ms : wanted_ms;
        struct frame_summary summary = {last + 1 + (choices >> 2 & 1), end->index, end->revision,
                                        end->applied_ms, .mark_before = choices & 8};
        struct bytes times = {0};
        if (choices & 1) {
            log_frame_pack_times(points, POINTS_PER_FRAME, &times);
        }
        if (choices & 2) {
            frame_summary_pack(&summary, bytes_slice(&times), slice_str(""), &log);
            last = MAX(last, end->index);
        } else {
            bytes_add(&log, times.data, times.len);
        }
        bytes_deinit(&times);
    }
    prove(bytes_slice(&log), wanted_ms);
    bytes_deinit(&log);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    prove(slice_of(data, size), 20000);
    prove_in_sound_frames(slice_of(data, size));

    struct err_ctx ec = {{0}};
    struct bytes records = {0};
    const struct wal_visitor visit = {.entry = encode_again, .arg = &records};
    size_t torn_bytes = 0;
    enum err e = archive_decode(slice_of(data, size), &visit, &torn_bytes, &ec);
    ASSERT(torn_bytes <= size);
    ASSERT(e == OK || e == ERR_CORRUPT);

    char *frame = NULL;
    size_t frame_bytes = 0;
    FILE *file = open_memstream(&frame, &frame_bytes);
    ASSERT(archive_write_frame(file, slice_of(data, size)));
    size_t n_zeros = size % 64;
    for (size_t i = 0; i < n_zeros; i++) {
        ASSERT(fputc(0, file) == 0);
    }
    ASSERT(fclose(file) == 0);
    bytes_reset(&records);
    e = archive_decode(slice_of(frame, frame_bytes), &visit, &torn_bytes, &ec);
    ASSERT(e != OK || torn_bytes == n_zeros);
    ASSERT(slice_eq(bytes_slice(&records), slice_of(data, e == OK ? size : records.len)));
    bytes_deinit(&records);
    free(frame);
    return 0;
}
