/* test_spool.c - the frames that the spool offers, and the files that it lets go. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "recovery/backup/archive.h"
#include "recovery/backup/label.h"
#include "recovery/backup/spool.h"

#define TERM 2u
#define FRAME_ENTRIES 10u

struct fixture {
    char dir[sizeof("/tmp/pintle-spool-XXXXXX")];
    struct spool *spool;
};

static int set_up(void **state)
{
    struct fixture *f = *state = malloc(sizeof(*f));
    *f = (struct fixture){"/tmp/pintle-spool-XXXXXX", spool_create()};
    return mkdtemp(f->dir) == NULL;
}

static int tear_down(void **state)
{
    struct fixture *f = *state;
    spool_destroy(&f->spool);
    files_remove(f->dir);
    free(f);
    return 0;
}

/* Write a log of `n_frames` from entry `first` on, and load it at time 0. Returns its size. */
static off_t add_log(struct fixture *f, const char *name, uint64_t first, size_t n_frames)
{
    struct file_path path = files_join(f->dir, name);
    struct bytes packed = {0};
    for (size_t i = 0; i < n_frames; i++, first += FRAME_ENTRIES) {
        struct bytes records = {0};
        struct frame_summary summary = {first, first + FRAME_ENTRIES - 1, .revision = 1};
        for (uint64_t index = first; index <= summary.last; index++) {
            archive_add_entry(&records, &(struct wal_entry){.index = index, .term = TERM});
        }
        summary.mark = backup_mark(summary.last, TERM, slice_str(""));
        frame_summary_pack(&summary, (struct slice){0}, bytes_slice(&records), &packed);
        bytes_deinit(&records);
    }
    FILE *file = fopen(path.text, "we");
    assert_true(backup_label_write(file, &(struct backup_label){.series = 1}));
    assert_int_equal(fwrite(packed.data, packed.len, 1, file), 1);
    off_t size = ftello(file);
    assert_int_equal(fclose(file), 0);
    bytes_deinit(&packed);
    spool_load(f->spool, path.text, UINT64_MAX, (struct packed_pace){0}, 0);
    return size;
}

static uint64_t first_after(struct fixture *f, uint64_t index)
{
    struct frame_summary summary;
    uint64_t added_ms = 0;
    return spool_next(f->spool, index, &summary, &added_ms) ? summary.first : 0;
}

static size_t count_descriptors(void)
{
    struct file_names list;
    assert_int_equal(files_list("/proc/self/fd", &list, NULL), OK);
    size_t n = list.n;
    files_names_deinit(&list);
    return n;
}

static void overlapping_logs_give_each_entry_and_its_mark(void **state)
{
    struct fixture *f = *state;
    add_log(f, "a", 1, 100);
    add_log(f, "b", 976, 5);
    assert_int_equal(first_after(f, 994), 991);
    assert_int_equal(first_after(f, 1000), 996);
    assert_int_equal(first_after(f, 1025), 0);
    for (uint64_t index = 1; index <= 1025; index += 8) {
        assert_int_equal(spool_mark(f->spool, index), backup_mark(index, TERM, slice_str("")));
    }
    assert_int_equal(spool_mark(f->spool, 1026), 0);
}

static void no_frame_with_an_entry_beyond_the_store_is_loaded(void **state)
{
    struct fixture *f = *state;
    add_log(f, "a", 1, 3);
    spool_destroy(&f->spool);
    f->spool = spool_create();
    spool_load(f->spool, files_join(f->dir, "a").text, 20, (struct packed_pace){0}, 0);
    assert_int_equal(first_after(f, 19), 11);
    assert_int_equal(first_after(f, 20), 0);
}

static void a_damaged_frame_is_not_offered(void **state)
{
    struct fixture *f = *state;
    off_t size = add_log(f, "a", 1, 2);
    add_log(f, "b", 21, 1);
    assert_int_equal(truncate(files_join(f->dir, "a").text, size - 1), 0);
    struct frame_summary summary;
    struct bytes out = {0};
    assert_int_equal(spool_read(f->spool, 10, &summary, &out, NULL), ERR_CORRUPT);
    assert_int_equal(out.len, 0);
    assert_int_equal(first_after(f, 10), 21);
    bytes_deinit(&out);
}

static void a_removed_log_is_readable_and_then_frees_its_space(void **state)
{
    struct fixture *f = *state;
    size_t n_before = count_descriptors();
    add_log(f, "a", 1, 1);
    add_log(f, "b", 11, 1);
    add_log(f, "c", 21, 1);
    files_remove(files_join(f->dir, "b").text);
    spool_sweep(f->spool, SPOOL_REMOVED_MS - 1);
    assert_int_not_equal(spool_mark(f->spool, 15), 0);
    spool_sweep(f->spool, SPOOL_REMOVED_MS);
    assert_int_equal(first_after(f, 0), 21);
    assert_int_equal(count_descriptors(), n_before + 1);
}

static void only_sent_frames_are_forgotten_within_the_bounds(void **state)
{
    struct fixture *f = *state;
    size_t n_before = count_descriptors();
    for (unsigned i = 0; i <= SPOOL_FILES_MAX; i++) {
        add_log(f, (char[]){(char)('0' + i), 'x', '\0'}, 1 + i * FRAME_ENTRIES, 1);
    }
    assert_int_equal(count_descriptors(), n_before + SPOOL_FILES_MAX);
    spool_sweep(f->spool, SPOOL_SENT_MS);
    assert_int_equal(first_after(f, 0), 11);
    spool_sent(f->spool, 100);
    spool_sweep(f->spool, SPOOL_SENT_MS);
    assert_int_equal(first_after(f, 0), 91);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
    const struct CMUnitTest tests[] = {
        TEST(overlapping_logs_give_each_entry_and_its_mark),
        TEST(no_frame_with_an_entry_beyond_the_store_is_loaded),
        TEST(a_damaged_frame_is_not_offered),
        TEST(a_removed_log_is_readable_and_then_frees_its_space),
        TEST(only_sent_frames_are_forgotten_within_the_bounds),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
