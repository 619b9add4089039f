/* test_files.c - snapshots, sub-paths, trees and logs on a real disk. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/resource.h>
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

static int64_t count_files(struct arena *a, const char *path)
{
    struct host_usage usage;
    assert_null(host_tree_usage(a, path, &usage));
    return usage.inodes;
}

static void a_walk_follows_no_link(void **state)
{
    struct arena *a = *state;
    put_file(a, "other/file", "kept");
    put_file(a, "tree/file", "");
    assert_false(symlink("../other", "tree/folder") || symlink("../other/file", "tree/link"));
    assert_int_equal(count_files(a, "tree"), 4);
    assert_null(host_share_tree(a, "tree", getgid(), false, &(bool){false}));
    assert_null(host_remove_tree(a, "tree"));
    assert_string_equal(listing(a), "[\"other\"]");
    struct stat other;
    assert_int_equal(stat("other/file", &other), 0);
    assert_int_equal(other.st_mode, S_IFREG | 0644);
}

/* Each level has the next one, "d", between two other directories. Returns the deepest. */
static int make_deep_tree(int n_levels)
{
    assert_int_equal(mkdir("tree", 0700), 0);
    int fd = open("tree", O_RDONLY | O_CLOEXEC);
    for (int i = 0; i < n_levels; i++) {
        assert_false(mkdirat(fd, "a", 0700) || mkdirat(fd, "d", 0700) || mkdirat(fd, "z", 0700));
        int below = openat(fd, "d", O_RDONLY | O_CLOEXEC);
        file_close(fd);
        fd = below;
    }
    return fd;
}

/* Returns the former limit. */
static rlim_t limit_descriptors(rlim_t n)
{
    struct rlimit limit;
    assert_int_equal(getrlimit(RLIMIT_NOFILE, &limit), 0);
    assert_int_equal(setrlimit(RLIMIT_NOFILE, &(struct rlimit){n, limit.rlim_max}), 0);
    return limit.rlim_cur;
}

static void a_walk_reaches_any_depth_with_few_descriptors(void **state)
{
    const int n_levels = PATH_MAX / 2; /* so no path can name the deepest */
    struct arena *a = *state;
    int deepest = make_deep_tree(n_levels);
    rlim_t former = limit_descriptors(100);
    assert_int_equal(count_files(a, "tree"), 1 + 3 * n_levels);
    assert_null(host_share_tree(a, "tree", getgid(), false, &(bool){false}));
    struct stat status;
    assert_int_equal(fstat(deepest, &status), 0);
    assert_int_equal(status.st_mode & S_IRWXG, S_IRWXG);
    file_close(deepest);
    assert_null(host_remove_tree(a, "tree"));
    limit_descriptors(former);
    assert_string_equal(listing(a), "[]");
}

static void a_walk_that_is_cut_short_fails_for_each_caller(void **state)
{
    struct arena *a = *state;
    struct host_usage usage;
    file_close(make_deep_tree(40));
    rlim_t former = limit_descriptors(30);
    const char *const faults[] = {host_tree_usage(a, "tree", &usage), host_check_removal(a, "tree"),
                                  host_share_tree(a, "tree", getgid(), false, &(bool){false}),
                                  host_remove_tree(a, "tree")};
    limit_descriptors(former);
    for (size_t i = 0; i < ARRAY_LEN(faults); i++) {
        assert_non_null(strstr(str_or(faults[i], ""), "many open files"));
    }
    assert_in_range(usage.inodes, 1, 3 * 40);
}

static void the_top_has_the_setgid_bit_only_after_a_whole_walk(void **state)
{
    struct arena *a = *state;
    bool may_retry = false;
    struct stat top;
    file_close(make_deep_tree(40));
    assert_int_equal(chmod("tree", S_ISGID | 0700), 0); /* as after another group */
    rlim_t former = limit_descriptors(30);
    const char *fault = host_share_tree(a, "tree", getgid(), false, &may_retry);
    limit_descriptors(former);
    assert_non_null(fault);
    assert_true(may_retry);
    assert_int_equal(stat("tree", &top), 0);
    assert_int_equal(top.st_mode & ALLPERMS, 0770);

    assert_null(host_share_tree(a, "tree", getgid(), false, &may_retry));
    assert_false(may_retry);
    assert_int_equal(stat("tree", &top), 0);
    assert_int_equal(top.st_mode & ALLPERMS, S_ISGID | 0770);
}

/* A walk that enters this directory in one place may find it in the other when it leaves. */
static void *move_to_and_fro(void *arg)
{
    const char *deep = arg;
    while (files_exist("go") && rename(deep, "tree/moved") == 0 &&
           rename("tree/moved", deep) == 0) {
    }
    return NULL;
}

static void a_walk_notices_that_a_deep_directory_has_moved(void **state)
{
    struct arena *a = *state;
    char *deep = str_copy(a, "tree");
    for (int i = 0; i < 100; i++) {
        deep = str_copy(a, path_join(a, deep, "d"));
    }
    file_close(make_deep_tree(120));
    put_file(a, "go", "");
    pthread_t mover;
    assert_int_equal(pthread_create(&mover, NULL, move_to_and_fro, deep), 0);
    const char *error = NULL;
    for (int i = 0; i < 2000 && error == NULL; i++) {
        error = host_tree_usage(a, "tree", &(struct host_usage){0});
    }
    assert_false(unlink("go") || pthread_join(mover, NULL));
    assert_non_null(strstr(str_or(error, ""), "tale file handle"));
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
        cmocka_unit_test_setup_teardown(a_walk_follows_no_link, scratch_open, scratch_close),
        cmocka_unit_test_setup_teardown(a_walk_reaches_any_depth_with_few_descriptors, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_walk_that_is_cut_short_fails_for_each_caller,
                                        scratch_open, scratch_close),
        cmocka_unit_test_setup_teardown(the_top_has_the_setgid_bit_only_after_a_whole_walk,
                                        scratch_open, scratch_close),
        cmocka_unit_test_setup_teardown(a_walk_notices_that_a_deep_directory_has_moved,
                                        scratch_open, scratch_close),
        cmocka_unit_test_setup_teardown(a_log_gives_back_what_was_written, scratch_open,
                                        scratch_close),
        cmocka_unit_test_setup_teardown(a_log_of_docker_reads_the_same, scratch_open,
                                        scratch_close),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
