/* test_sandbox.c - what the filter denies, and what the supervisor does for its server. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sched.h>
#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/files.h"
#include "cluster/host/act/datadir.h"
#include "cluster/system/broker.h"
#include "cluster/system/sandbox.h"

#define HANG_S 30

static int error_of(long result)
{
    return result < 0 ? errno : 0;
}

static void *do_nothing(void *arg)
{
    return arg;
}

/* Returns the number of the first wrong result, or 0. Without the filter, each denied call would
 * succeed or fail otherwise. A container's own filter may deny every unshare, with `unshare_error`.
 */
static int try_calls(int unshare_error)
{
    pthread_t thread;
    int fd = open("file", O_CREAT | O_WRONLY | O_CLOEXEC, 0600);
    const int rows[][2] = {
        {error_of(fd), 0},
        {error_of(fchmod(fd, 0644)), 0},
        {error_of(socket(AF_INET, SOCK_DGRAM, 0)), 0},
        {error_of(unshare(CLONE_FS)), unshare_error},
        {pthread_create(&thread, NULL, do_nothing, NULL), 0},
        {error_of(symlink("file", "link")), EPERM},
        {error_of(symlinkat("file", AT_FDCWD, "link")), EPERM},
        {error_of(mkfifo("pipe", 0600)), EPERM},
        {error_of(fchmod(fd, 04755)), EPERM},
        {error_of(chmod("file", 02755)), EPERM},
        {error_of(open("other", O_CREAT | O_WRONLY | O_CLOEXEC, 04755)), EPERM},
        {error_of(open(".", O_TMPFILE | O_WRONLY | O_CLOEXEC, 04755)), EPERM},
        {error_of(syscall(SYS_openat, AT_FDCWD, ".", O_RDONLY | O_DIRECTORY, 04755)), 0},
        {error_of(unshare(CLONE_NEWUSER)), EPERM},
        {error_of(socket(AF_MAX, SOCK_DGRAM, 0)), EPERM},
        {error_of(socket(AF_UNSPEC, SOCK_DGRAM, 0)), EPERM},
        {error_of(socketpair(AF_INET, SOCK_DGRAM, 0, (int[2]){0})), EPERM},
        {error_of(syscall(SYS_ioctl, fd, (1UL << 32) | TIOCSTI, "x")), EPERM},
        {error_of(ioctl(fd, TIOCSTI, "x")), EPERM},
        {error_of(syscall(SYS_keyctl, -1)), EPERM},
        {error_of(syscall(SYSCALL_OPENAT2, -1, NULL, NULL, 0)), ENOSYS},
        {error_of(syscall(SYSCALL_IO_URING_SETUP, 0, NULL)), ENOSYS},
        {error_of(syscall(SYSCALL_CLONE3, NULL, 0)), ENOSYS},
        {error_of(syscall(SYSCALL_FCHMODAT2, -1, "", 04755, 0)), EPERM},
        {error_of(syscall(SYSCALL_FCHMODAT2 + 2, NULL, 0, 0, 0)), ENOSYS}, /* futex_wake */
    };
    for (int i = 0; i < (int)ARRAY_LEN(rows); i++) {
        if (rows[i][0] != rows[i][1]) {
            return i + 1;
        }
    }
    return pthread_join(thread, NULL);
}

static void the_filter_denies_links_setuid_files_and_namespaces(void **state)
{
    const struct host *host = *state;
    if (prctl(PR_GET_SECCOMP) < 0) {
        skip(); /* qemu-user has no seccomp */
    }
    pid_t pid = fork();
    if (pid == 0) {
        int unshare_error = error_of(unshare(CLONE_FS));
        bool is_ready = chdir(host->config.data_dir) == 0 &&
                        prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0 && syscall_filter_install();
        _exit(is_ready ? try_calls(unshare_error) : 100);
    }
    int status = -1;
    assert_int_equal(waitpid(pid, &status, 0), pid);
    assert_true(WIFEXITED(status));
    assert_int_equal(WEXITSTATUS(status), 0);
}

/* This takes the place of glibc's: the caller dies, and its child waits for SIGCONT. */
int clone(int (*function)(void *), void *stack, int flags, void *arg, ...)
{
    (void)stack;
    (void)flags;
    if (fork() != 0) {
        _exit(0);
    }
    (void)raise(SIGSTOP);
    (void)alarm(HANG_S);
    _exit(function(arg));
}

static void the_helper_ends_if_its_parent_died_first(void **state)
{
    const struct host *host = *state;
    const struct sandbox box = {.readable = host->config.data_dir};
    assert_int_equal(prctl(PR_SET_CHILD_SUBREAPER, 1), 0);
    int status = -1;
    pid_t caller = fork();
    if (caller == 0) {
        /* In a session of its own, the stopped child gets no SIGHUP when the caller dies. */
        _exit(setsid() < 0 || sandbox_enter(host->arena, &box) != NULL);
    }
    assert_int_equal(waitpid(caller, NULL, 0), caller);
    pid_t helper = waitpid(-1, &status, WUNTRACED);
    assert_true(helper > 0 && WIFSTOPPED(status));
    assert_int_equal(kill(helper, SIGCONT), 0);
    assert_int_equal(waitpid(helper, &status, 0), helper);
    assert_true(WIFEXITED(status));
}

static int ask(struct host *host, struct broker_request request)
{
    return server_broker_answer(host, &(struct broker_call){request, .arena = host->arena});
}

static int ask_write(struct host *host, const char *name, const char *text)
{
    const char *path = datadir_path(host->arena, host, name);
    return ask(host, (struct broker_request){BROKER_WRITE, path, slice_str(text), -1});
}

static const char *content(struct host *host, const char *name)
{
    const char *error = NULL;
    const char *text = (const char *)datadir_read(host->arena, host, name, &error).data;
    assert_null(error);
    return text;
}

static void the_supervisor_writes_nothing_that_root_would_obey(void **state)
{
    struct host *host = *state;
    assert_int_equal(ask_write(host, "cluster.json", "x"), 0);
    assert_string_equal(content(host, "cluster.json"), "x");
    STRINGS_EACH (name, STRINGS("served", "host.json", "pki/../up.pending", "images/a.tar")) {
        assert_int_equal(ask_write(host, *name, "x"), EPERM);
    }

    assert_null(datadir_write(host->arena, host, DATADIR_FLAGS,
                              slice_str("anonymous-auth: false\nnode: false\n")));
    assert_int_equal(ask_write(host, DATADIR_FLAGS, "server-as-root: true\n"), 0);
    assert_string_equal(content(host, DATADIR_FLAGS), "node: false\n");

    assert_int_equal(ask_write(host, "admin.kubeconfig",
                               "clusters: [{name: c, cluster: {server: 'https://a'}}]\n"
                               "users: [{name: u, user: {client-key-data: a2V5, tokenFile: /t,\n"
                               "                         exec: {command: sh}}}]\n"),
                     0);
    const char *text = content(host, "admin.kubeconfig");
    assert_non_null(strstr(text, "https://a"));
    assert_non_null(strstr(text, "a2V5"));
    assert_null(strstr(text, "exec"));
    assert_null(strstr(text, "tokenFile"));
}

static void the_supervisor_refuses_other_ports_and_malformed_requests(void **state)
{
    struct host *host = *state;
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(1), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    struct broker_request request = {BROKER_BIND, "", slice_of(&address, sizeof(address)), fd};
    assert_int_equal(broker_port_of(&request), 1);
    assert_int_equal(ask(host, request), EACCES);
    request.socket = -1;
    assert_int_equal(broker_port_of(&request), 0);
    assert_int_equal(ask(host, (struct broker_request){BROKER_BIND, "", slice_str("x"), fd}),
                     EACCES);
    assert_int_equal(ask(host, (struct broker_request){BROKER_TRY, "", slice_str("{}"), -1}),
                     EPERM);
    file_close(fd);
}

static int create_host(void **state)
{
    struct arena *a = xarena_create(0);
    struct host *host = xarena_alloc(a, sizeof(*host));
    const char *made = mkdtemp(str_copy(a, "/tmp/pintle-sandbox-XXXXXX"));
    *host = (struct host){.arena = a, .config.data_dir = made};
    *state = host;
    return made == NULL;
}

static int destroy_host(void **state)
{
    const struct host *host = *state;
    struct arena *a = host->arena;
    files_remove(host->config.data_dir);
    arena_destroy(&a);
    return 0;
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_filter_denies_links_setuid_files_and_namespaces),
        cmocka_unit_test(the_helper_ends_if_its_parent_died_first),
        cmocka_unit_test(the_supervisor_writes_nothing_that_root_would_obey),
        cmocka_unit_test(the_supervisor_refuses_other_ports_and_malformed_requests),
    };
    return cmocka_run_group_tests(tests, create_host, destroy_host);
}
