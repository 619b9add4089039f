/* test_space.c - when exactly segments begin, are prepared and go, and what that costs. */
#include "tests/wal/support.h"

#include "base/assert.h"
#include "wal/scan.h"
#include "wal/wal_internal.h"

enum {
    SEGMENT = WAL_SEGMENT_BYTES_MIN,
    ROOM = SEGMENT - WAL_SEGMENT_HEAD_BYTES,
    HEADS = WAL_BATCH_HEAD_BYTES + WAL_RECORD_HEAD_BYTES,
};

struct fixture {
    struct vfs *disk;
    struct wal_config cfg; /* its vfs counts the calls that write */
    struct wal *wal;
};

static struct fixture begin(uint64_t segment_bytes)
{
    struct fixture f = {.disk = vfs_mem_create()};
    struct vfs_fault_plan counting = {.writes_only = true};
    f.cfg = test_config(vfs_fault_create(f.disk, &counting), segment_bytes);
    f.wal = must_create(&f.cfg);
    return f;
}

static void end(struct fixture *f)
{
    wal_close(&f->wal);
    vfs_fault_destroy(&f->cfg.vfs);
    vfs_mem_destroy(&f->disk);
}

static void reopen(struct fixture *f)
{
    wal_close(&f->wal);
    f->wal = must_open(&f->cfg, NULL, 0);
}

/* Appends one entry in a batch of exactly this size. Returns the number of calls that wrote. */
static uint64_t append(struct fixture *f, size_t batch_bytes)
{
    struct made_batch m;
    uint64_t before = vfs_fault_calls(f->cfg.vfs);
    batch_make(&m, wal_last(f->wal).index + 1, 1, 1, batch_bytes - HEADS);
    assert_int_equal(wal_append(f->wal, &m.batch, NULL, NULL), OK);
    batch_deinit(&m);
    return vfs_fault_calls(f->cfg.vfs) - before;
}

/* Does all the work that is wanted. Returns the number of calls that wrote. */
static uint64_t prepare(struct fixture *f)
{
    uint64_t before = vfs_fault_calls(f->cfg.vfs);
    for (unsigned n = 0; wal_prepare_wanted(f->wal); n++) {
        assert_true(n < 100);
        assert_int_equal(wal_prepare(f->wal, NULL), OK);
    }
    return vfs_fault_calls(f->cfg.vfs) - before;
}

/* A new log of the same member has the same first head as the old one, so the batches in the old
 * first segment would continue its chain. */
static void a_new_log_does_not_revive_the_spare_of_a_deleted_one(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    append(&f, ROOM);
    append(&f, HEADS);
    assert_int_equal(wal_release(f.wal, 1, NULL), OK);
    wal_close(&f.wal);
    assert_files(f.disk, "1.spare 2.seg LOCK");
    assert_int_equal(f.disk->ops->unlink(f.disk, DIR_NAME "/0000000000000002.seg", NULL), OK);

    f.wal = must_create(&f.cfg);
    struct image crashed;
    image_take(&crashed, f.disk);
    struct wal_config after = test_config(image_disk(&crashed), SEGMENT);
    struct wal *reopened = must_open(&after, NULL, 0);
    assert_int_equal(wal_last(reopened).index, 0);
    wal_close(&reopened);
    vfs_mem_destroy(&after.vfs);
    image_deinit(&crashed);
    end(&f);
}

static void a_segment_is_used_to_its_last_byte(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    assert_int_equal(append(&f, ROOM - HEADS), 2); /* a write and a sync */
    assert_int_equal(append(&f, HEADS), 2);
    struct wal_stats stats = wal_stats(f.wal);
    assert_int_equal(stats.n_segments, 1);
    assert_int_equal(stats.synced_batches, 2);
    assert_int_equal(stats.written_bytes, ROOM);
    wal_close(&f.wal); /* the mark does not fit any more */
    assert_files(f.disk, "1.seg 2.seg LOCK");
    reopen(&f);
    assert_int_equal(wal_last(f.wal).index, 2);
    end(&f);
}

static void an_empty_segment_takes_a_batch_of_any_size(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    assert_int_equal(append(&f, 2u << 20), 2);
    (void)append(&f, HEADS);
    reopen(&f);
    assert_int_equal(wal_release(f.wal, 1, NULL), OK);
    assert_files(f.disk, "2.seg LOCK"); /* a file that has grown is no spare */
    end(&f);
}

static void the_next_segment_is_made_once_half_is_used(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    (void)append(&f, ROOM - SEGMENT / 2);
    assert_int_equal(prepare(&f), 2);
    assert_files(f.disk, "1.seg LOCK");
    (void)append(&f, HEADS);
    assert_int_equal(prepare(&f), 3); /* it is allocated, filled and synced */
    assert_files(f.disk, "1.seg LOCK next.tmp");
    (void)append(&f, SEGMENT / 4);
    assert_int_equal(append(&f, SEGMENT / 4), 6); /* its head and its name are synced too */
    assert_int_equal(prepare(&f), 0);
    assert_int_equal(wal_release(f.wal, 3, NULL), OK);
    (void)append(&f, SEGMENT / 4);
    assert_int_equal(prepare(&f), 0); /* a spare needs no zeroes */
    assert_files(f.disk, "1.spare 2.seg LOCK");
    end(&f);
}

/* The writes of one step, and its sync. */
#define STEP_CALLS (WAL_FILL_STEP_BYTES / WAL_PAGE_BYTES / WAL_FILL_WRITE_PAGES + 1)

static void zeroes_are_written_ahead_in_whole_steps(void **state)
{
    (void)state;
    struct fixture f = begin(UINT64_C(2) * WAL_FILL_AHEAD_BYTES);
    assert_int_equal(prepare(&f), STEP_CALLS * WAL_FILL_AHEAD_BYTES / WAL_FILL_STEP_BYTES);
    for (unsigned i = 0; i < WAL_FILL_STEP_BYTES / WAL_PAGE_BYTES; i++) {
        assert_int_equal(prepare(&f), 0);
        (void)append(&f, WAL_PAGE_BYTES);
    }
    assert_int_equal(prepare(&f), STEP_CALLS);
    end(&f);
}

static void no_zeroes_are_written_while_batches_are_large(void **state)
{
    (void)state;
    struct fixture f = begin(UINT64_C(4) * WAL_FILL_AHEAD_BYTES);
    (void)prepare(&f);
    for (unsigned i = 0; i < 64; i++) {
        (void)append(&f, 2 * WAL_FILL_BATCH_BYTES_MAX);
        assert_true(i < WAL_RECENT_BATCHES || prepare(&f) == 0);
    }
    (void)append(&f, HEADS); /* one small batch among large ones changes nothing */
    assert_int_equal(prepare(&f), 0);
    for (unsigned i = 0; i < WAL_RECENT_BATCHES; i++) {
        (void)append(&f, HEADS);
    }
    assert_int_equal(prepare(&f),
                     STEP_CALLS * 64 * 2 * WAL_FILL_BATCH_BYTES_MAX / WAL_FILL_STEP_BYTES);
    end(&f);
}

static void a_full_disk_only_delays_the_next_segment(void **state)
{
    (void)state;
    for (uint64_t call = 1; call <= 2; call++) { /* its allocation, and its zeroes */
        struct fixture f = begin(SEGMENT);
        (void)append(&f, ROOM - HEADS);
        struct vfs_fault_plan plan = {.fail_at = call, .writes_only = true, .with = ERR_NO_DISK};
        vfs_fault_arm(f.cfg.vfs, &plan);
        assert_true(call == 1 || wal_prepare(f.wal, NULL) == OK);
        assert_int_equal(wal_prepare(f.wal, NULL), ERR_NO_DISK);
        assert_false(wal_prepare_wanted(f.wal));
        (void)append(&f, HEADS);
        assert_int_equal(prepare(&f), 4 - call);
        end(&f);
    }
}

static void segments_go_with_their_last_entry_and_a_few_at_a_time(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    for (unsigned i = 0; i < 8; i++) {
        (void)append(&f, ROOM);
    }
    (void)append(&f, HEADS);
    assert_int_equal(wal_release(f.wal, 0, NULL), OK);
    assert_true(wal_reaches_first_entry(f.disk, DIR_NAME));
    assert_int_equal(wal_release(f.wal, 1, NULL), OK);
    assert_int_equal(wal_stats(f.wal).first_index, 2);
    assert_false(wal_reaches_first_entry(f.disk, DIR_NAME));
    assert_int_equal(wal_verify(f.disk, DIR_NAME, NULL, NULL), OK);
    assert_int_equal(wal_release(f.wal, 7, NULL), OK);
    assert_int_equal(wal_stats(f.wal).first_index, 2 + WAL_RELEASES_PER_CALL);
    (void)prepare(&f);
    reopen(&f);
    assert_files(f.disk, "1.spare 2.spare 8.seg 9.seg LOCK");
    (void)append(&f, ROOM);
    assert_files(f.disk, "1.spare 8.seg 9.seg a.seg LOCK");
    end(&f);
}

static void a_start_without_writes_adds_one_short_mark(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    (void)append(&f, HEADS);
    reopen(&f);
    assert_int_equal(wal_stats(f.wal).written_bytes, WAL_BATCH_HEAD_BYTES);
    uint64_t before = vfs_fault_calls(f.cfg.vfs);
    assert_int_equal(wal_append(f.wal, &(struct wal_batch){0}, NULL, NULL), OK);
    wal_close(&f.wal);
    assert_int_equal(vfs_fault_calls(f.cfg.vfs), before);
    end(&f);
}

static void sizes_and_types_at_their_limits_are_read_back(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    struct history h = {0};
    for (size_t i = 0; i < 3; i++) { /* a payload of more than 2,048 bytes is not copied */
        must_append(f.wal, &h, 1 + 8 * i, 8, 1, 2047 + i);
    }
    struct wal_entry entry = {.index = 25, .term = 1, .type = UINT16_MAX + 1};
    struct wal_batch batch = {.entries = &entry, .n_entries = 1};
    assert_int_equal(wal_append(f.wal, &batch, NULL, NULL), ERR_LIMIT);
    entry.type--;
    assert_int_equal(wal_append(f.wal, &batch, NULL, NULL), OK);
    history_apply(&h, &batch);
    wal_close(&f.wal);
    f.wal = must_open(&f.cfg, &h, 1);
    history_deinit(&h);
    end(&f);
}

static void a_scan_ends_at_its_limit_and_goes_on_from_its_cursor(void **state)
{
    (void)state;
    struct fixture f = begin(SEGMENT);
    for (unsigned i = 0; i < 3; i++) {
        (void)append(&f, HEADS);
    }
    struct wal_scan first = {.last = 3, .bytes_max = UINT64_C(2) * WAL_RECORD_HEAD_BYTES};
    assert_int_equal(wal_scan(f.disk, DIR_NAME, &first, NULL), OK);
    assert_int_equal(first.n, 2);
    /* A scan that began again would meet this damage. */
    uint64_t bit = UINT64_C(8) * WAL_SEGMENT_HEAD_BYTES;
    assert_int_equal(vfs_mem_flip(f.disk, DIR_NAME "/0000000000000001.seg", bit), OK);
    struct wal_scan rest = {.after = 2, .last = 3, .bytes_max = 1, .cursor = first.cursor};
    assert_int_equal(wal_scan(f.disk, DIR_NAME, &rest, NULL), OK);
    assert_true(rest.n == 1 && rest.entries[0].index == 3 && rest.after_term == 1);
    wal_scan_reset(&first);
    wal_scan_reset(&rest);
    end(&f);
}

/* A folder with `n` segments, and with names that nearly belong to a log. */
struct listing {
    struct vfs vfs;
    uint64_t n;
};

static enum err list(struct vfs *v, const char *path, void (*each)(void *, const char *), void *arg,
                     struct err_ctx *ec)
{
    (void)path;
    (void)ec;
    const char *const others[] = {"000000000000000g.seg", "000000000000000A.seg",
                                  "000000000000001.seg", "0000000000000001",
                                  "0000000000000001-000000000000000x.wal"};
    for (size_t i = 0; i < ARRAY_LEN(others); i++) {
        each(arg, others[i]);
    }
    for (uint64_t i = 0; i < CONTAINER_OF(v, struct listing, vfs)->n; i++) {
        char name[WAL_NAME_BYTES];
        wal_segment_name(i, name);
        each(arg, name);
    }
    return OK;
}

static void the_number_of_segments_is_bounded(void **state)
{
    (void)state;
    const struct vfs_ops ops = {.list = list};
    struct listing folder = {{&ops}, WAL_SEGMENTS_MAX};
    struct wal_names names;
    assert_int_equal(wal_names_read(&folder.vfs, DIR_NAME, &names, NULL), OK);
    assert_int_equal(names.n_segments, WAL_SEGMENTS_MAX);
    assert_false(names.has_etcd);
    for (size_t i = 0; i < names.n_segments; i++) {
        assert_int_equal(names.segments[i], i);
    }
    wal_names_deinit(&names);
    assert_null(names.segments);
    folder.n++;
    assert_int_equal(wal_names_read(&folder.vfs, DIR_NAME, &names, NULL), ERR_LIMIT);
}

static enum err four_segments_are_free(struct vfs *v, const char *path, uint64_t *out,
                                       struct err_ctx *ec)
{
    (void)v;
    (void)path;
    (void)ec;
    *out = 4 * SEGMENT;
    return OK;
}

static void a_segment_starts_small_unless_two_fit_on_the_disk(void **state)
{
    (void)state;
    for (uint64_t extra = 0; extra <= WAL_PAGE_BYTES; extra += WAL_PAGE_BYTES) {
        struct fixture f = begin(2 * SEGMENT + extra);
        const struct vfs_ops *plain = f.disk->ops;
        struct vfs_ops ops = *plain;
        ops.free_bytes = four_segments_are_free;
        f.disk->ops = &ops;
        (void)append(&f, 2 * ROOM);
        assert_int_equal(wal_prepare(f.wal, NULL), OK); /* fills the rest of the first segment */
        assert_true(f.wal->next != NULL || wal_prepare(f.wal, NULL) == OK);
        f.disk->ops = plain;
        struct vfs_stat next;
        assert_int_equal(f.disk->ops->stat(f.disk, f.wal->next_path, &next, NULL), OK);
        assert_int_equal(next.size, extra == 0 ? 2 * SEGMENT : SEGMENT);
        end(&f);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_segment_is_used_to_its_last_byte),
        cmocka_unit_test(a_new_log_does_not_revive_the_spare_of_a_deleted_one),
        cmocka_unit_test(an_empty_segment_takes_a_batch_of_any_size),
        cmocka_unit_test(the_next_segment_is_made_once_half_is_used),
        cmocka_unit_test(zeroes_are_written_ahead_in_whole_steps),
        cmocka_unit_test(no_zeroes_are_written_while_batches_are_large),
        cmocka_unit_test(a_full_disk_only_delays_the_next_segment),
        cmocka_unit_test(segments_go_with_their_last_entry_and_a_few_at_a_time),
        cmocka_unit_test(a_start_without_writes_adds_one_short_mark),
        cmocka_unit_test(sizes_and_types_at_their_limits_are_read_back),
        cmocka_unit_test(a_scan_ends_at_its_limit_and_goes_on_from_its_cursor),
        cmocka_unit_test(the_number_of_segments_is_bounded),
        cmocka_unit_test(a_segment_starts_small_unless_two_fit_on_the_disk),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
