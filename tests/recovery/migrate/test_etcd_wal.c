/* test_etcd_wal.c - what etcd's log means after overwrites, snapshots, torn writes and damage. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/assert.h"
#include "recovery/migrate/etcd_wal.h"

#define FILE_NAME "0000000000000000-0000000000000000.wal"
#define ENTRY_BYTES 1000u
#define ALLOCATED_BYTES 65536
#define IN_THIRD_ENTRY 2560 /* the start of a sector */

enum damage { NONE, CUT, ZEROED_END, CHANGED_BYTE, CUT_AND_LATER_FILE };

/* A script has words of three characters: e (entry), s (snapshot) or c (commit), index, term. */
static const struct row {
    const char *claim, *script;
    enum damage damage;
    enum err result;
    uint64_t snapshot, last, n_entries;
} rows[] = {
    {"a later entry replaces a suffix", "e11 e21 e31 e22 ", NONE, OK, 0, 2, 2},
    {"a local snapshot keeps the log", "e11 e21 e31 c21 s21 ", NONE, OK, 2, 3, 3},
    {"a snapshot without its commit does not count", "e11 c11 s52 ", NONE, OK, 0, 1, 1},
    {"a leader's snapshot voids a short log", "e11 s52 c52 ", NONE, OK, 5, 5, 0},
    {"a leader's snapshot voids a conflicting log", "e11 e21 e31 s22 c22 ", NONE, OK, 2, 2, 0},
    {"entries behind a leader's snapshot stay", "e11 s52 e62 c52 ", NONE, OK, 5, 6, 1},
    {"they stay over a conflicting log", "e11 e21 e31 s22 e32 c22 ", NONE, OK, 2, 3, 1},
    {"a lost snapshot does not void the old log", "e11 e21 s22 e31 ", NONE, OK, 0, 3, 3},
    {"a late local snapshot does not hide the leader's", "e11 c11 s52 s11 c52 ", NONE, OK, 5, 5, 0},
    {"a file may end within its last record", "e11 e21 e31 ", CUT, OK, 0, 2, 2},
    {"unwritten sectors end the log", "e11 e21 e31 ", ZEROED_END, OK, 0, 2, 2},
    {"a changed byte is damage", "e11 e21 e31 ", CHANGED_BYTE, ERR_CORRUPT, 0, 2, 2},
    {"only the last file may be torn", "e11 e21 e31 ", CUT_AND_LATER_FILE, ERR_CORRUPT, 0, 2, 2},
};

static void write_script(const char *dir, const char *script)
{
    struct etcd_wal_writer writer;
    struct buf *data = buf_create(ENTRY_BYTES);
    memset(data->data, 'x', ENTRY_BYTES);
    assert_int_equal(etcd_wal_create(dir, (struct wal_identity){1, 2}, &writer, NULL), OK);
    for (const char *word = script; *word != '\0'; word += strlen("e11 ")) {
        uint64_t index = (uint64_t)(word[1] - '0');
        uint64_t term = (uint64_t)(word[2] - '0');
        if (word[0] == 'e') {
            etcd_wal_add_entry(&writer, &(struct wal_entry){index, term, 0, data});
        } else if (word[0] == 's') {
            etcd_wal_add_snapshot(&writer, (struct etcd_wal_snapshot){index, term}, slice_str(""));
        } else {
            etcd_wal_add_state(&writer, &(struct wal_hard_state){term, 0, index});
        }
    }
    assert_int_equal(file_sink_close(&writer.sink, OK, NULL), OK);
    buf_unref(&data);
}

static void do_damage(const char *dir, enum damage damage)
{
    struct file_path path = files_join(dir, FILE_NAME);
    int fd = open(path.text, O_WRONLY | O_CLOEXEC);
    if (damage == CHANGED_BYTE) {
        assert_int_equal(pwrite(fd, "y", 1, IN_THIRD_ENTRY), 1);
    } else if (damage != NONE) {
        assert_int_equal(ftruncate(fd, IN_THIRD_ENTRY), 0);
    }
    if (damage == CUT_AND_LATER_FILE) {
        struct file_path later = files_join(dir, "0000000000000001-0000000000000004.wal");
        assert_int_equal(link(path.text, later.text), 0);
    } else if (damage != CUT) {
        assert_int_equal(ftruncate(fd, ALLOCATED_BYTES), 0);
    }
    assert_int_equal(close(fd), 0);
}

static void check_row(void **state)
{
    const struct row *row = *state;
    char dir[] = "/tmp/pintle-etcd-wal-XXXXXX";
    assert_non_null(mkdtemp(dir));
    write_script(dir, row->script);
    do_damage(dir, row->damage);
    struct etcd_wal log;
    enum err e = etcd_wal_read(vfs_real(), dir, 0, &log, NULL);
    files_remove(dir);
    assert_int_equal(e, row->result);
    assert_int_equal(log.torn, e == OK && row->damage != NONE);
    assert_int_equal(log.snapshot.index, row->snapshot);
    assert_int_equal(etcd_wal_last(&log), row->last);
    assert_int_equal(log.n_entries, row->n_entries);
    etcd_wal_close(&log);
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_LEN(rows)];
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        tests[i] = (struct CMUnitTest){.name = rows[i].claim,
                                       .test_func = check_row,
                                       .initial_state = (void *)(uintptr_t)&rows[i]};
    }
    return cmocka_run_group_tests(tests, NULL, NULL);
}
