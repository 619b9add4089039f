/* service.c - see service.h. Both locks are on DATADIR_LOCK. They are independent, because
 * service_lock uses fcntl and service_lock_changes uses flock. */
#include "cluster/host/act/service.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <signal.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/files.h"
#include "cluster/checks/act/check_facts.h"
#include "cluster/host/act/datadir.h"

#define STORE_UNIT "pintle.service"
#define STOP_MS 120000u
#define POLL_MS 20u

const char *service_run(struct arena *a, const struct host *host, const char *const *words)
{
    return systemctl_run(a, host->task, words);
}

bool service_is_possible(const struct host *host)
{
    return str_in(host->config.data_dir, STRINGS(DATADIR_DEFAULT, DATADIR_DEFAULT "/")) &&
           systemctl_is_usable();
}

bool service_is_installed(struct arena *a, const struct host *host)
{
    return service_is_possible(host) && systemctl_knows(a, host->task, SERVICE_UNIT);
}

bool service_is_active(struct arena *a, const struct host *host)
{
    return service_run(a, host, STRINGS("systemctl", "is-active", SERVICE_UNIT)) == NULL;
}

bool service_is_enabled(struct arena *a, const struct host *host)
{
    return service_run(a, host, STRINGS("systemctl", "is-enabled", SERVICE_UNIT)) == NULL;
}

const char *service_check_store_unit(struct arena *a, const struct host *host, uint16_t port)
{
    struct machine_facts facts = {0};
    check_facts_add_port(&facts, "127.0.0.1", (struct port_facts){.port = port});
    return facts.n_taken_ports > 0 &&
                   service_run(a, host, STRINGS("systemctl", "is-active", STORE_UNIT)) == NULL
               ? str_printf(a,
                            "a server has a store of its own, and its port %u is in use. If the "
                            "unit pintle has it, run `systemctl disable --now pintle`. Or choose "
                            "another --store-port.",
                            port)
               : NULL;
}

static const char *restart(struct arena *a, const struct host *host, const char *unit)
{
    systemctl_forget_failures(a, host->task, unit);
    return service_run(a, host, STRINGS("systemctl", "restart", unit));
}

static const char *unless_ready(const char *error)
{
    return error == NULL ? NULL : "the host has not become ready; see " SERVICE_JOURNAL;
}

const char *service_start(struct arena *a, const struct host *host)
{
    return unless_ready(
        service_run(a, host, STRINGS("systemctl", "enable", "--now", SERVICE_UNIT)));
}

const char *service_restart(struct arena *a, const struct host *host)
{
    return unless_ready(restart(a, host, SERVICE_UNIT));
}

const char *service_reload_units(struct arena *a, const struct host *host)
{
    return service_run(a, host, STRINGS("systemctl", "daemon-reload"));
}

const char *service_restart_if_enabled(struct arena *a, const struct host *host, const char *unit)
{
    return service_run(a, host, STRINGS("systemctl", "is-enabled", unit)) != NULL ||
                   restart(a, host, unit) == NULL
               ? NULL
               : str_printf(a, "%s has not started again; see `journalctl -eu %s`", unit, unit);
}

const char *service_disable_unit(struct arena *a, const struct host *host, const char *unit)
{
    return service_is_possible(host) && systemctl_knows(a, host->task, unit)
               ? service_run(a, host, STRINGS("systemctl", "disable", "--now", unit))
               : NULL;
}

/* The process that holds the lock of service_lock; 0 if no other process does. Callers may open
 * `fd` just for reading, which also works on a read-only disk. */
static pid_t holder_of(int fd)
{
    struct flock lock = {.l_type = F_WRLCK};
    return fcntl(fd, F_GETLK, &lock) == 0 && lock.l_type != F_UNLCK ? lock.l_pid : 0;
}

static const char *stop_holder(struct arena *a, const struct host *host, int fd)
{
    pid_t pid = holder_of(fd);
    if (pid > 0 && kill(pid, SIGTERM) != 0 && errno != ESRCH) {
        return str_printf(a, "cannot stop `pintle-kube up` (process %d): %s", pid, strerror(errno));
    }
    uint64_t end_ms = loop_now_ms(host->loop) + STOP_MS;
    while (holder_of(fd) > 0) {
        if (task_await_for(host->task, host->stopping, POLL_MS) ||
            loop_now_ms(host->loop) > end_ms) {
            return str_printf(a, "`pintle-kube up` (process %d) has not stopped", pid);
        }
    }
    return NULL;
}

const char *service_stop(struct arena *a, const struct host *host, bool disables)
{
    const char *error =
        !service_is_installed(a, host) ? NULL
        : disables ? service_run(a, host, STRINGS("systemctl", "disable", "--now", SERVICE_UNIT))
                   : service_run(a, host, STRINGS("systemctl", "stop", SERVICE_UNIT));
    int fd = error == NULL ? open(datadir_path(a, host, DATADIR_LOCK), O_RDONLY | O_CLOEXEC) : -1;
    error = fd >= 0 ? stop_holder(a, host, fd) : error;
    file_close(fd);
    return error;
}

const char *service_lock(struct arena *a, const struct host *host, int *fd)
{
    const char *path = datadir_path(a, host, DATADIR_LOCK);
    int own = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (own < 0) {
        return file_error(a, "open", path);
    }
    if (fcntl(own, F_SETLK, &(struct flock){.l_type = F_WRLCK}) != 0) {
        pid_t pid = holder_of(own);
        file_close(own);
        return str_printf(a, "`pintle-kube up` already runs here, as process %d", pid);
    }
    const char *since = str_printf(a, "since %20" PRIu64 "\n", clock_wall_ns(clock_real()) / 1000u);
    /* A failure is ignored, because a host with a full disk has to start too. */
    (void)!pwrite(own, since, strlen(since), 0);
    *fd = own;
    return NULL;
}

bool service_is_running(struct arena *a, const struct host *host, int64_t *since_us)
{
    const char *path = datadir_path(a, host, DATADIR_LOCK);
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    bool runs = fd >= 0 && holder_of(fd) > 0;
    file_close(fd);
    const char *unread = NULL; /* after an error the time is 0, which means unknown */
    *since_us = runs ? file_number_in(file_read_text(a, path, &unread), "since") : 0;
    return runs;
}

bool service_is_stale(struct arena *a, const struct host *host)
{
    int fd = open(datadir_path(a, host, DATADIR_LOCK), O_RDONLY | O_CLOEXEC);
    pid_t pid = fd >= 0 ? holder_of(fd) : 0;
    file_close(fd);
    char program[PATH_MAX] = "";
    return pid > 0 && readlink(str_printf(a, "/proc/%d/exe", pid), program, PATH_MAX - 1) > 0 &&
           str_ends(program, " (deleted)");
}

const char *service_lock_changes(struct arena *a, const struct host *host)
{
    const char *path = datadir_path(a, host, DATADIR_LOCK);
    int fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (fd < 0) {
        return file_error(a, "open", path);
    }
    if (flock(fd, LOCK_EX | LOCK_NB) != 0) {
        file_close(fd);
        return "another `pintle-kube up` is changing this host; try again when it has ended";
    }
    return NULL;
}
