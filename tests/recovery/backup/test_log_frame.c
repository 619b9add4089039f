/* test_log_frame.c - the frames of an archived log: their times, their damage, and what they restore. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/assert.h"
#include "recovery/backup/archive.h"
#include "recovery/backup/restorable.h"

enum kind { WITH_TIMES, ONLY_TIMES, WITHOUT_TIMES, N_KINDS }; /* the last is that of release 0.7 */

static struct time_point point_at(uint64_t i)
{
    return (struct time_point){i + 1, (int64_t)i + 2, UINT64_C(1) << 40 | i, UINT64_MAX - i};
}

/* Returns the length of the frame without its entries. */
static size_t add_frame(struct bytes *out, enum kind kind, size_t n_points)
{
    struct time_point points[LOG_FRAME_POINTS_MAX];
    for (size_t i = 0; i < n_points; i++) {
        points[i] = point_at(i);
    }
    struct bytes times = {0};
    if (kind != WITHOUT_TIMES) {
        log_frame_pack_times(points, n_points, &times);
    }
    if (kind == ONLY_TIMES) {
        bytes_add(out, times.data, times.len);
    } else {
        frame_summary_pack(&(struct frame_summary){.first = 3, .last = 7}, bytes_slice(&times),
                           slice_str("the entries"), out);
    }
    size_t head_bytes = times.len + (kind == ONLY_TIMES ? 0 : FRAME_SUMMARY_BYTES);
    bytes_deinit(&times);
    return head_bytes;
}

static void check_frame(struct log_frame frame, enum kind kind, size_t n_points)
{
    assert_int_equal(frame.has_times, kind != WITHOUT_TIMES);
    assert_int_equal(frame.summary.last, kind == ONLY_TIMES ? 0 : 7);
    struct time_point point;
    for (size_t i = 0; frame.has_times && i < n_points; i++) {
        const struct time_point expected = point_at(i);
        assert_true(log_frame_take_point(&frame.points, &point));
        assert_memory_equal(&point, &expected, sizeof(point));
    }
    assert_false(log_frame_take_point(&frame.points, &point));
}

static void the_times_keep_their_stored_form(void **state)
{
    (void)state;
    struct bytes out = {0};
    log_frame_pack_times(&(struct time_point){1, 2, 3, 4}, 1, &out);
    const uint8_t expected[] = {0x5e, 0x2a, 0x4d, 0x18, 40, [15] = 1, [23] = 2, [31] = 3, [39] = 4};
    assert_int_equal(out.len, sizeof(expected) + 8);
    assert_memory_equal(out.data, expected, sizeof(expected));
    bytes_deinit(&out);
}

static void a_flipped_or_missing_bit_of_the_head_is_noticed(void **state)
{
    (void)state;
    for (enum kind kind = 0; kind < N_KINDS; kind++) {
        struct bytes log = {0};
        struct log_frame frame;
        size_t head_bytes = add_frame(&log, kind, 3);
        assert_true(log_frame_parse(bytes_slice(&log), &frame));
        assert_int_equal(frame.bytes, log.len);
        check_frame(frame, kind, 3);
        for (size_t bit = 0; bit < 8 * head_bytes; bit++) {
            assert_false(log_frame_parse(slice_of(log.data, bit / 8), &frame));
            log.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
            assert_false(log_frame_parse(bytes_slice(&log), &frame));
            log.data[bit / 8] ^= (uint8_t)(1u << bit % 8);
        }
        bytes_deinit(&log);
    }
}

/* `log` begins with room for the label. */
static struct log_walk walk_over(struct slice log)
{
    int fd = memfd_create("log", MFD_CLOEXEC);
    assert_int_equal(write(fd, log.data, log.len), log.len);
    char path[32];
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    struct log_walk walk = log_walk_open(path);
    assert_int_equal(close(fd), 0);
    return walk;
}

static struct bytes empty_log(void)
{
    struct bytes log = {0};
    bytes_add(&log, (const uint8_t[BACKUP_LABEL_BYTES]){0}, BACKUP_LABEL_BYTES);
    return log;
}

static void a_walk_gives_frames_of_every_kind_and_size(void **state)
{
    (void)state;
    const size_t sizes[] = {0, 1, 21, 22, 24, LOG_FRAME_POINTS_MAX};
    struct bytes log = empty_log();
    for (size_t i = 0; i < N_KINDS * ARRAY_LEN(sizes); i++) {
        (void)add_frame(&log, (enum kind)(i % N_KINDS), sizes[i / N_KINDS]);
    }
    for (int verifies = 0; verifies <= 1; verifies++) {
        struct log_walk walk = walk_over(bytes_slice(&log));
        walk.verify_from = verifies ? 0 : walk.verify_from;
        struct log_frame frame;
        for (size_t i = 0; i < N_KINDS * ARRAY_LEN(sizes); i++) {
            assert_true(log_walk_next(&walk, &frame));
            check_frame(frame, (enum kind)(i % N_KINDS), sizes[i / N_KINDS]);
        }
        assert_false(log_walk_next(&walk, &frame));
        assert_int_equal(walk.at, log.len);
        log_walk_close(&walk);
    }
    bytes_deinit(&log);
}

static uint64_t end_of_walk(struct slice log, uint64_t verify_from)
{
    struct log_walk walk = walk_over(log);
    walk.verify_from = verify_from;
    uint64_t end = walk.at;
    for (struct log_frame frame; log_walk_next(&walk, &frame); end = walk.at) {
        assert_true(walk.at > end);
    }
    log_walk_close(&walk);
    return end;
}

static void a_walk_ends_before_a_torn_frame_and_before_verified_damage(void **state)
{
    (void)state;
    struct bytes log = empty_log();
    (void)add_frame(&log, WITH_TIMES, 2);
    size_t first_end = log.len;
    (void)add_frame(&log, WITH_TIMES, 2);
    for (size_t n = 0; n < log.len; n++) {
        assert_int_equal(end_of_walk(slice_of(log.data, n), UINT64_MAX),
                         n < first_end ? BACKUP_LABEL_BYTES : first_end);
    }
    log.data[log.len - 1] ^= 1;
    assert_int_equal(end_of_walk(bytes_slice(&log), log.len), log.len);
    assert_int_equal(end_of_walk(bytes_slice(&log), log.len - 1), first_end);
    bytes_deinit(&log);
}

/* The frame has the entries from `first` to the point's. */
static bool add_entries(struct restorable *r, uint64_t first, struct time_point point)
{
    struct bytes times = {0};
    struct log_frame frame;
    log_frame_pack_times(&point, 1, &times);
    assert_true(log_frame_parse(bytes_slice(&times), &frame));
    frame.summary = (struct frame_summary){first, point.index, .revision = point.revision};
    bool is_added = restorable_add_frame(r, &frame, true);
    bytes_deinit(&times);
    return is_added;
}

static void only_what_a_snapshot_leads_to_is_restorable(void **state)
{
    (void)state;
    struct restorable r = {.proof.now_ms = 100000};
    assert_false(add_entries(&r, 1, (struct time_point){4, 4, 1000, 2000}));
    assert_true(restorable_add_snapshot(&r, 10, 10));
    assert_true(add_entries(&r, 5, (struct time_point){9, 9, 10000, 11000}));
    assert_int_equal(r.proof.n_spans, 0);
    assert_true(add_entries(&r, 10, (struct time_point){12, 12, 12000, 13000}));
    assert_false(restorable_add_snapshot(&r, 12, 12));
    assert_false(add_entries(&r, 14, (struct time_point){15, 15, 14000, 15000}));
    assert_true(restorable_add_snapshot(&r, 20, 20));
    assert_true(add_entries(&r, 18, (struct time_point){19, 19, 30000, 31000}));
    assert_true(add_entries(&r, 20, (struct time_point){20, 20, 32000, 33000}));
    const struct time_span spans[] = {{12000, 13000, 12, 12}, {32000, 33000, 20, 20}};
    assert_int_equal(r.proof.n_spans, ARRAY_LEN(spans));
    assert_memory_equal(r.proof.spans, spans, sizeof(spans));
    time_proof_deinit(&r.proof);
}

static void frames_without_times_prove_a_time_only_in_an_unbroken_log(void **state)
{
    (void)state;
    for (int is_unbroken = 0; is_unbroken <= 1; is_unbroken++) {
        struct restorable r = {.proof = {.now_ms = 100000, .wanted_ms = 49999}};
        struct log_frame frame = {.summary = {11, 12, 12, .time_ms = 10000}};
        assert_true(restorable_add_snapshot(&r, 10, 10));
        assert_true(restorable_add_frame(&r, &frame, false));
        frame.summary = (struct frame_summary){13, 14, 14, .time_ms = 50000};
        assert_true(restorable_add_frame(&r, &frame, is_unbroken));
        assert_int_equal(r.proof.answer.index, is_unbroken ? 12 : 0);
        assert_int_equal(r.proof.is_answer_inferred, is_unbroken);
        time_proof_deinit(&r.proof);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_times_keep_their_stored_form),
        cmocka_unit_test(a_flipped_or_missing_bit_of_the_head_is_noticed),
        cmocka_unit_test(a_walk_gives_frames_of_every_kind_and_size),
        cmocka_unit_test(a_walk_ends_before_a_torn_frame_and_before_verified_damage),
        cmocka_unit_test(only_what_a_snapshot_leads_to_is_restorable),
        cmocka_unit_test(frames_without_times_prove_a_time_only_in_an_unbroken_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
