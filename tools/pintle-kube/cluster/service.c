/* service.c - systemd's unit, and the lock that names the running `up`. */
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <unistd.h>

#include "api/task/child.h"
#include "base/files.h"
#include "tools/cli/flags.h"
#include "tools/pintle-kube/cluster/commands.h"

#define UNIT "pintle-kube-host.service"
#define STORE_UNIT "pintle.service"
#define LOCK_FILE "up.lock"
#define SYSTEMCTL_MS 180000u
#define STOP_MS 120000u
#define LOOK_MS 20u

static const char *systemctl(struct program *p, const char *const *words)
{
    struct err_ctx ec = {{0}};
    enum err e = task_run_program(p->task, words, slice_str(""), SYSTEMCTL_MS, &ec);
    return e == OK ? NULL : str_copy(p->arena, ec.text);
}

bool service_is_installed(struct program *p)
{
    return str_in(flag_text(p->flags, "data-dir"), STRINGS(DATADIR_DEFAULT, DATADIR_DEFAULT "/")) &&
           access("/run/systemd/system", F_OK) == 0 &&
           systemctl(p, STRINGS("systemctl", "cat", UNIT)) == NULL;
}

static bool is_taken(uint16_t port)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    bool taken = fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int)) == 0 &&
                 bind(fd, (const struct sockaddr *)&address, sizeof(address)) != 0 &&
                 errno == EADDRINUSE;
    file_close(fd);
    return taken;
}

void service_check_store_unit(struct program *p)
{
    uint16_t port = (uint16_t)option_number(p->flags, "store-port", 1, UINT16_MAX - 1);
    if (is_taken(port) && systemctl(p, STRINGS("systemctl", "is-active", STORE_UNIT)) == NULL) {
        options_fail("a server has a store of its own, and its port %u is in use. If the unit "
                     "pintle has it, run `systemctl disable --now pintle`. Or choose another "
                     "--store-port.",
                     port);
    }
}

const char *service_start(struct program *p)
{
    return systemctl(p, STRINGS("systemctl", "enable", "--now", UNIT)) == NULL
               ? NULL
               : "the host has not become ready; see `journalctl -eu " UNIT "`";
}

/* 0 when no other process has the lock. */
static pid_t holder_of(int fd)
{
    struct flock lock = {.l_type = F_WRLCK};
    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : 0;
}

void service_stop(struct program *p, bool disables)
{
    if (service_is_installed(p)) {
        options_check(systemctl(p, disables ? STRINGS("systemctl", "disable", "--now", UNIT)
                                            : STRINGS("systemctl", "stop", UNIT)));
    }
    int fd = open(datadir_path(p->arena, &p->host, LOCK_FILE), O_RDWR | O_CLOEXEC);
    if (fd < 0) {
        return;
    }
    pid_t pid = holder_of(fd);
    if (pid > 0 && kill(pid, SIGTERM) != 0 && errno != ESRCH) {
        options_fail("cannot stop `pintle-kube up` (process %d): %s", pid, strerror(errno));
    }
    uint64_t end_ms = loop_now_ms(p->loop) + STOP_MS;
    while (holder_of(fd) > 0) {
        if (task_await_for(p->task, &p->stopping, LOOK_MS) || loop_now_ms(p->loop) > end_ms) {
            options_fail("`pintle-kube up` (process %d) has not stopped", pid);
        }
    }
    (void)close(fd); /* nothing was written */
}

int service_lock(struct program *p)
{
    const char *path = datadir_path(p->arena, &p->host, LOCK_FILE);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        options_fail("open %s: %s", path, strerror(errno));
    }
    if (fcntl(fd, F_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0) {
        options_fail("`pintle-kube up` already runs here, as process %d", holder_of(fd));
    }
    return fd;
}
