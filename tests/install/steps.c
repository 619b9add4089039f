/* steps.c - a preloaded library with which test_adopt_faults.py stops `pintle` before each change.
 *
 * It sends a line "PROGRAM CALL ARGUMENTS" to the test's socket, and waits until the test closes the
 * connection. PROGRAM is "command" or "server". If the test sends a byte, the process is killed.
 */
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#define NEXT(function) ((__typeof__(&(function)))dlsym(RTLD_NEXT, #function))

static void step(const char *call, const char *arguments)
{
    const struct sockaddr_un test = {AF_UNIX, "/usr/local/steps"};
    if (strcmp(program_invocation_short_name, "pintle") != 0) {
        return;
    }
    int fd = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (connect(fd, (const struct sockaddr *)&test, sizeof(test)) == 0) {
        /* systemd gives that variable to the processes of a unit. */
        (void)dprintf(fd, "%s %s %s\n", getenv("INVOCATION_ID") != NULL ? "server" : "command",
                      call, arguments);
        char byte = 0;
        if (TEMP_FAILURE_RETRY(read(fd, &byte, 1)) == 1) {
            (void)raise(SIGKILL);
        }
    }
    (void)close(fd);
}

static void step_on_file(const char *call, int fd)
{
    char link[32], path[4096] = "";
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    (void)!readlink(link, path, sizeof(path) - 1);
    step(call, path);
}

int rename(const char *from, const char *to)
{
    step("rename", to);
    return NEXT(rename)(from, to);
}

int unlink(const char *path)
{
    if (access(path, F_OK) == 0) {
        step("unlink", path);
    }
    return NEXT(unlink)(path);
}

int mkdir(const char *path, mode_t mode)
{
    if (access(path, F_OK) != 0) {
        step("mkdir", path);
    }
    return NEXT(mkdir)(path, mode);
}

int fsync(int fd)
{
    step_on_file("fsync", fd);
    return NEXT(fsync)(fd);
}

int syncfs(int fd)
{
    step_on_file("syncfs", fd);
    return NEXT(syncfs)(fd);
}

int posix_spawnp(pid_t *pid, const char *file, const posix_spawn_file_actions_t *actions,
                 const posix_spawnattr_t *attributes, char *const words[], char *const variables[])
{
    char line[512] = "";
    for (size_t i = 1; words[i] != NULL; i++) {
        size_t len = strlen(line);
        (void)snprintf(line + len, sizeof(line) - len, "%s ", words[i]);
    }
    step(file, line);
    return NEXT(posix_spawnp)(pid, file, actions, attributes, words, variables);
}
