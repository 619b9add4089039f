/* test_scan.c - a scan gives the entries that were written, or an error. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>

#include <cmocka.h>

#include "wal/dir.h"
#include "wal/scan.h"

#define N_ENTRIES 300u
#define BATCH 3u

struct log {
    struct vfs *vfs;
    struct wal *wal;
};

static uint64_t term_of(uint64_t index)
{
    return 2 + index / 50;
}

static struct buf *data_of(uint64_t index)
{
    struct buf *b = buf_create(1 + index * 37 % 2000);
    memset(b->data, (int)(index & 0xff), b->len);
    return b;
}

static void append(struct log *l, uint64_t first, uint64_t restart_at)
{
    struct wal_entry entries[BATCH];
    for (uint64_t i = 0; i < BATCH; i++) {
        entries[i] = (struct wal_entry){first + i, term_of(first + i), 0, data_of(first + i)};
    }
    struct wal_batch batch = {.restart_at = restart_at, .entries = entries, .n_entries = BATCH};
    assert_int_equal(wal_append(l->wal, &batch, NULL, NULL), OK);
    for (size_t i = 0; i < BATCH; i++) {
        buf_unref(&entries[i].data);
    }
}

static struct log log_open(void)
{
    struct log l = {.vfs = vfs_mem_create()};
    struct wal_config cfg = {.vfs = l.vfs, .dir = "wal", .segment_bytes = WAL_SEGMENT_BYTES_MIN};
    assert_int_equal(wal_create(&cfg, (struct wal_identity){1, 2}, 1, &l.wal, NULL), OK);
    for (uint64_t i = 1; i <= N_ENTRIES; i += BATCH) {
        append(&l, i, 0);
    }
    assert_true(wal_stats(l.wal).n_segments > 4);
    return l;
}

static void log_close(struct log *l)
{
    wal_close(&l->wal);
    vfs_mem_destroy(&l->vfs);
}

/* Reads in steps until an error, and checks every entry. */
static enum err scan_all(const struct log *l, uint64_t after, uint64_t last, uint64_t bytes_max)
{
    struct wal_cursor cursor = {0};
    enum err e = OK;
    while (e == OK && after < last) {
        struct wal_scan s = {.after = after, .last = last, .bytes_max = bytes_max};
        s.cursor = cursor;
        e = wal_scan(l->vfs, "wal", &s, NULL);
        assert_true(e != OK || s.after_term == (after == 0 ? 0 : term_of(after)));
        assert_true(s.bytes < bytes_max + BATCH * 2100);
        for (size_t i = 0; e == OK && i < s.n; i++) {
            struct buf *data = data_of(++after);
            assert_int_equal(s.entries[i].index, after);
            assert_int_equal(s.entries[i].term, term_of(after));
            assert_true(slice_eq(buf_slice(s.entries[i].data), buf_slice(data)));
            buf_unref(&data);
        }
        cursor = s.cursor;
        wal_scan_reset(&s);
    }
    assert_true(after <= last);
    return e;
}

static void every_run_is_found(void **state)
{
    (void)state;
    struct log l = log_open();
    for (uint64_t after = 0; after < N_ENTRIES; after++) {
        uint64_t last = after + 1 + after * 13 % (N_ENTRIES - after);
        assert_int_equal(scan_all(&l, after, last, after % 4 == 0 ? 1 : after * 500), OK);
    }
    assert_int_equal(scan_all(&l, N_ENTRIES - 5, N_ENTRIES + 1, 1), ERR_CORRUPT);
    log_close(&l);
}

static void released_and_void_segments_are_not_read(void **state)
{
    (void)state;
    struct log l = log_open();
    assert_int_equal(wal_release(l.wal, 150, NULL), OK);
    assert_int_equal(scan_all(&l, 10, 200, 5000), ERR_NOT_FOUND);
    assert_int_equal(scan_all(&l, 150, N_ENTRIES, 5000), OK);
    append(&l, 400, 400);
    assert_int_equal(scan_all(&l, 290, 295, 5000), ERR_NOT_FOUND);
    assert_int_equal(scan_all(&l, 400, 402, 5000), OK);
    log_close(&l);
}

static void an_entry_that_comes_twice_is_an_error(void **state)
{
    (void)state;
    struct log l = log_open();
    append(&l, N_ENTRIES, 0);
    assert_int_equal(scan_all(&l, N_ENTRIES - 5, N_ENTRIES + 2, 1u << 20), ERR_CORRUPT);
    log_close(&l);
}

static void damage_never_gives_a_wrong_entry(void **state)
{
    (void)state;
    struct log l = log_open();
    char name[WAL_NAME_BYTES];
    wal_segment_name(2, name);
    char *path = wal_path("wal", name);
    struct vfs_file *f = NULL;
    assert_int_equal(l.vfs->ops->open(l.vfs, path, 0, &f, NULL), OK);
    for (uint64_t at = 0; at < 50000; at += at < 4096 ? 4096 : 97) {
        uint8_t byte = 0;
        size_t n = 0;
        const struct iovec iov = {&byte, 1};
        assert_int_equal(f->ops->pread(f, &byte, 1, at, &n, NULL), OK);
        byte ^= 4;
        assert_int_equal(f->ops->pwritev(f, &iov, 1, at, NULL), OK);
        assert_int_equal(scan_all(&l, 5, N_ENTRIES, 30000), ERR_CORRUPT);
        byte ^= 4;
        assert_int_equal(f->ops->pwritev(f, &iov, 1, at, NULL), OK);
    }
    assert_int_equal(f->ops->truncate(f, 20000, NULL), OK);
    assert_int_equal(scan_all(&l, 5, N_ENTRIES, 30000), ERR_CORRUPT);
    f->ops->close(f);
    assert_int_equal(l.vfs->ops->unlink(l.vfs, path, NULL), OK);
    assert_int_not_equal(scan_all(&l, 5, N_ENTRIES, 30000), OK);
    free(path);
    log_close(&l);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_run_is_found),
        cmocka_unit_test(released_and_void_segments_are_not_read),
        cmocka_unit_test(an_entry_that_comes_twice_is_an_error),
        cmocka_unit_test(damage_never_gives_a_wrong_entry),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
