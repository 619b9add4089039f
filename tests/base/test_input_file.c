/* Pipes and descriptors in the place of files. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/input_file.h"
#include "base/vfs.h"

#define PATH_BYTES 32u

static int pipe_with(const char *content, char path[PATH_BYTES])
{
    int ends[2];
    assert_int_equal(pipe2(ends, O_CLOEXEC), 0);
    assert_int_equal(write(ends[1], content, strlen(content)), strlen(content));
    assert_int_equal(close(ends[1]), 0);
    (void)snprintf(path, PATH_BYTES, "/dev/fd/%d", ends[0]);
    return ends[0];
}

static void expect_content(const char *path, const char *content)
{
    struct bytes read = {0};
    assert_int_equal(vfs_read_file(vfs_real(), path, 100, &read, NULL), OK);
    assert_true(slice_eq(bytes_slice(&read), slice_str(content)));
    bytes_deinit(&read);
}

static void a_pipe_can_be_read_again(void **state)
{
    (void)state;
    char first[PATH_BYTES];
    char second[PATH_BYTES];
    int fd = pipe_with("one", first);
    (void)pipe_with("two", second);
    for (int i = 0; i < 3; i++) {
        expect_content(first, "one");
        expect_content(second, "two");
    }
    assert_int_equal(close(fd), 0);
    assert_int_equal(pipe_with("another at the same path", first), fd);
    expect_content(first, "another at the same path");
}

static void a_file_behind_a_descriptor_is_read_anew_and_kept_for_exec(void **state)
{
    (void)state;
    char path[PATH_BYTES];
    int fd = memfd_create("file", MFD_CLOEXEC);
    int other = memfd_create("other", MFD_CLOEXEC);
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    assert_int_equal(write(fd, "a", 1), 1);
    expect_content(path, "a");
    assert_int_equal(write(fd, "b", 1), 1);
    expect_content(path, "ab");
    input_file_keep_for_exec();
    assert_int_equal(fcntl(fd, F_GETFD), 0);
    assert_int_equal(fcntl(other, F_GETFD), FD_CLOEXEC);
}

static void failures_name_their_cause(void **state)
{
    (void)state;
    static const char *const rows[][2] = {
        {"/dev/null/x", "open /dev/null/x: not a directory"},
        {"/dev/fd/999", "open /dev/fd/999: no such file or directory"},
        {"/", "read /: is a directory"},
        {"/dev/zero", "read /dev/zero: more than 100 bytes"},
    };
    for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
        struct bytes read = {0};
        struct err_ctx ec = {{0}};
        assert_int_not_equal(input_file_read(rows[i][0], 100, &read, &ec), OK);
        assert_string_equal(ec.text, rows[i][1]);
        bytes_deinit(&read);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_pipe_can_be_read_again),
        cmocka_unit_test(a_file_behind_a_descriptor_is_read_anew_and_kept_for_exec),
        cmocka_unit_test(failures_name_their_cause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
