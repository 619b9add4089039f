/* test_files.c - snapshots, sub-paths, trees and logs on a real disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>

#include "node/kubelet/serve/log_reader.h"
#include "node/kubelet/volume/snapshot.h"
#include "node/kubelet/volume/sub_path.h"
#include "tests/node/kubelet/host/scratch.h"

static const char *snapshot(struct arena *a, const char *content)
{
    struct snapshot_file *files = NULL;
    struct snapshot_file **tail = &files;
    VAL_EACH (entry, yaml(a, content)) {
        LINKED_APPEND(file, a, tail);
        *file = (struct snapshot_file){NULL, entry->key, val_slice(entry, ""), 0666, -1};
    }
    return volume_snapshot_write(a, ".", files, -1, 0);
}

static const char *listing(struct arena *a)
{
    return kube_json_text(a, host_list(a, "."));
}

static void a_snapshot_changes_wholly_or_not_at_all(void **state)
{
    struct arena *a = *state;
    assert_null(snapshot(a, "{a: one, ./d//b: old, d/b: two}"));
    const char *before = listing(a);
    assert_null(snapshot(a, "{a: one, d/b: two}"));
    for (const char *const *bad =
             STRINGS("../a: x", "/a: x", "d/../a: x", "./..data: x", ".: x", "{a: x, a/b: x}");
         *bad != NULL; bad++) {
        assert_non_null(snapshot(a, *bad));
    }
    assert_string_equal(listing(a), before);
    assert_string_equal(file_read_kernel(a, "d/b"), "two");

    put_file(a, "..left_by_a_crash/a", "");
    put_file(a, "mount-point", "");
    assert_null(snapshot(a, "a: one"));
    assert_true(str_ends(listing(a), "\",\"..data\",\"a\",\"mount-point\"]"));
    assert_int_equal(host_list(a, ".")->len, 4);
}

static void a_path_is_below_another_by_whole_names(void **state)
{
    static const char *const rows[][3] = {
        {"/etc/app/", "/etc//app/./tls/", "tls"}, {"/", "/a/b", "a/b"}, {"/a", "/b/../a/c", "c"},
        {"/etc/app", "/etc/apple", "-"},          {"/a", "/a/", "-"},   {"/a", "/a/../../b", "-"}};
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        const char *below = path_relative(*state, rows[i][0], rows[i][1]);
        assert_string_equal(below != NULL ? below : "-", rows[i][2]);
    }
}

static void the_innermost_mount_decides_on_labels(void **state)
{
    const char *mounts = "1 0 8:1 / / rw - ext4 /dev/a rw,seclabel\n"
                         "2 1 0:2 / /nfs rw shared:2 - nfs host:/ rw,vers=4\n"
                         "3 2 8:2 / /nfs/a\\040b rw - xfs /dev/b rw,seclabel,noquota\n";
    assert_true(host_mount_has_option(*state, mounts, "/nfs2", "seclabel"));
    assert_false(host_mount_has_option(*state, mounts, "/nfs/a", "seclabel"));
    assert_true(host_mount_has_option(*state, mounts, "/nfs/a b", "seclabel"));
}

static void a_sub_path_stays_in_its_volume(void **state)
{
    static const struct {
        const char *path;
        int error;
    } rows[] = {
        {"file", 0},
        {".", 0},
        {"new/./deep//er/", 0},
        {"inside/more", 0},
        {"up", EXDEV},
        {"up/made", EXDEV},
        {"absolute/made", EXDEV},
        {"new/../file", EXDEV},
        {"dangling", ENOTDIR},
        {"file/below", ENOTDIR},
        {"loop", ELOOP},
    };
    struct arena *a = *state;
    char here[PATH_MAX];
    put_file(a, "v/file", "");
    assert_non_null(getcwd(here, sizeof(here)));
    assert_false(chmod("v", 0777) || symlink("new", "v/inside") || symlink("..", "v/up") ||
                 symlink(here, "v/absolute") || symlink("none", "v/dangling") ||
                 symlink("loop", "v/loop"));
    for (size_t i = 0; i < ARRAY_LEN(rows); i++) {
        int fd = sub_path_open(a, "v", rows[i].path);
        assert_int_equal(fd < 0 ? errno : 0, rows[i].error);
        file_close(fd);
    }
    struct stat made;
    assert_int_equal(stat("v/new/more", &made), 0);
    assert_int_equal(made.st_mode, S_IFDIR | 0777);
    assert_string_equal(listing(a), "[\"v\"]");
}

static void a_walk_follows_no_link_and_removes_any_depth(void **state)
{
    struct arena *a = *state;
    put_file(a, "other/file", "kept");
    put_file(a, "tree/file", "");
    assert_false(symlink("../other", "tree/folder") || symlink("../other/file", "tree/link"));
    assert_int_equal(host_tree_usage("tree").inodes, 4);
    assert_null(host_share_tree(a, "tree", getgid(), false));
    const char *deep = "tree";
    for (int i = 0; i < 600; i++) {
        deep = path_join(a, deep, "d");
    }
    put_file(a, deep, "");
    assert_null(host_remove_tree(a, "tree"));
    assert_string_equal(listing(a), "[\"other\"]");
    struct stat other;
    assert_int_equal(stat("other/file", &other), 0);
    assert_int_equal(other.st_mode, S_IFREG | 0644);
}

static void a_log_gives_back_what_was_written(void **state)
{
    static const char log[] = "2026-01-01T00:00:00Z stdout F early\n"
                              "2026-01-01T02:00:01.5+02:00 stdout P one \n"
                              "no line of a log\n"
                              "2026-01-01T00:00:02Z stdout F line\n"
                              "2026-01-01T00:00:03Z stderr F \n";
    struct arena *a = *state;
    struct log_reader reader = {.timestamps = true, .since_us = INT64_C(1767225601000000)};
    struct bytes out = {0};
    log_reader_feed(&reader, slice_str(log), &out);
    assert_string_equal(str_take_bytes(a, &out), "2026-01-01T02:00:01.500000000+02:00 one line\n"
                                                 "2026-01-01T00:00:03.000000000Z \n");
    put_file(a, "0.log", log);
    assert_string_equal(container_log_tail(a, "0.log", 0, 99), "");
    assert_string_equal(container_log_tail(a, "0.log", 2, 99), "line\n\n");
    assert_string_equal(container_log_tail(a, "0.log", 80, 12), "y\none line\n\n");

    put_file(a, "1.log.20260101-000004", log);
    put_file(a, "1.log.20270101-000000.gz", "");
    assert_string_equal(container_log_tail(a, "./1.log", 2, 99), "line\n\n");
    put_file(a, "1.log", "2026-01-01T00:00:05Z stdout F new\n");
    assert_string_equal(container_log_tail(a, "./1.log", 0, 99), "");
    assert_string_equal(container_log_tail(a, "./1.log", 1, 99), "new\n");
    assert_string_equal(container_log_tail(a, "./1.log", 3, 99), "line\n\nnew\n");
}

#define DOCKER(text, stream, time)                                                                 \
    "{\"log\":\"" text "\",\"stream\":\"" stream "\",\"time\":\"2026-01-01T00:00:" time "Z\"}\n"

static void a_log_of_docker_reads_the_same(void **state)
{
    static const char log[] = DOCKER("early\\n", "stdout", "00")
        DOCKER("\\u003cone\\u003e \\u0000", "stdout", "01.5") "{\"log\":\"cut short\n" DOCKER(
            "no stream\\n", "", "02") DOCKER("no time\\n", "stdout", "x")
            DOCKER("\\\"line\\\"\\r\\n", "stdout", "02") DOCKER("\\n", "stderr", "03.123456789");
    static const char wanted[] = "2026-01-01T00:00:01.500000000Z <one> \0\"line\"\r\n"
                                 "2026-01-01T00:00:03.123456789Z \n";
    struct arena *a = *state;
    struct log_reader reader = {.timestamps = true, .since_us = INT64_C(1767225601000000)};
    struct bytes out = {0};
    log_reader_feed(&reader, slice_of(log, sizeof(log) - 2), &out);
    assert_int_equal(out.data[out.len - 2], '\r'); /* a line that is being written waits */
    log_reader_feed(&reader, slice_str("\n"), &out);
    assert_true(slice_eq(bytes_slice(&out), slice_of(wanted, sizeof(wanted) - 1)));

    bytes_reset(&out);
    reader.timestamps = false;
    const int lengths[] = {6 * 16384, LOG_JSON_BYTES_MAX, 1};
    for (size_t i = 0; i < ARRAY_LEN(lengths); i++) {
        const char *line = str_printf(a, DOCKER("%*s", "stdout", "04"), lengths[i], "");
        log_reader_feed(&reader, slice_str(line), &out);
    }
    assert_int_equal(out.len, lengths[0] + lengths[2]);
    bytes_deinit(&out);
    log_reader_deinit(&reader);
    put_file(a, "0.log", log);
    assert_string_equal(container_log_tail(a, "0.log", 2, 99), "\"line\"\r\n\n");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_snapshot_changes_wholly_or_not_at_all, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_path_is_below_another_by_whole_names, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(the_innermost_mount_decides_on_labels, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_sub_path_stays_in_its_volume, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_walk_follows_no_link_and_removes_any_depth, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_log_gives_back_what_was_written, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_log_of_docker_reads_the_same, scratch_open,
                                        scratch_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
