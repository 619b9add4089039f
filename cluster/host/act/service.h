/* service.h - controls the systemd unit that runs `up`, and finds a running `up`.
 *
 * What        It calls systemctl. A running `up` also holds a lock on DATADIR_LOCK, by which other
 *             commands find it even if it runs without systemd.
 * Callers     this folder, and the commands.
 * Thread      the main task; calls of systemctl suspend.
 */
#ifndef CLUSTER_HOST_ACT_SERVICE_H
#define CLUSTER_HOST_ACT_SERVICE_H

#include "api/task/systemctl.h"
#include "cluster/host/act/host.h"

#define SERVICE_UNIT "pintle-kube-host.service"
#define SERVICE_JOURNAL "`journalctl -eu " SERVICE_UNIT "`"
#define SERVICE_WAIT_MS SYSTEMCTL_WAIT_MS

/* Whether this host has systemd, and the data directory is the one that the unit uses. */
bool service_is_possible(const struct host *host);
/* Whether systemd knows the unit that runs `up` for this data directory. */
bool service_is_installed(struct arena *a, const struct host *host);
/* These two mean something only if the unit is installed. A unit that is still starting is not
 * active. */
bool service_is_active(struct arena *a, const struct host *host);
bool service_is_enabled(struct arena *a, const struct host *host);
/* Returns an error if the store's port is taken while the unit `pintle`, a standalone store, is
 * active. */
MUST_CHECK const char *service_check_store_unit(struct arena *a, const struct host *host,
                                                uint16_t port);

/* Run a command of systemctl, and wait at most SERVICE_WAIT_MS. */
MUST_CHECK const char *service_run(struct arena *a, const struct host *host,
                                   const char *const *words);
/* Enable and start the unit, and wait until it is ready. */
MUST_CHECK const char *service_start(struct arena *a, const struct host *host);
/* Restart the unit, and wait until it is ready. systemd completes the restart even if the caller is
 * killed. */
MUST_CHECK const char *service_restart(struct arena *a, const struct host *host);
/* Have systemd read the files of its units again. */
MUST_CHECK const char *service_reload_units(struct arena *a, const struct host *host);
/* Restart another unit if it is enabled, even if it has hit systemd's start rate limit. */
MUST_CHECK const char *service_restart_if_enabled(struct arena *a, const struct host *host,
                                                  const char *unit);
/* Stop and disable another unit of this data directory, if systemd knows it. */
MUST_CHECK const char *service_disable_unit(struct arena *a, const struct host *host,
                                            const char *unit);
/* Stop a running `up`, whether or not systemd runs it. With `disables`, the unit is disabled
 * too. */
MUST_CHECK const char *service_stop(struct arena *a, const struct host *host, bool disables);

/* Take the lock that makes this process the only `up` of the data directory, until *fd is closed.
 * It is a POSIX record lock, which ends when the process closes any descriptor of the file. So the
 * holder must not call the other functions that open DATADIR_LOCK: service_stop,
 * service_is_running, service_is_stale and service_lock_changes. */
MUST_CHECK const char *service_lock(struct arena *a, const struct host *host, int *fd);
/* Whether another process holds the lock of service_lock. *since_us is the time at which it took
 * the lock, or 0 if that is unknown. */
bool service_is_running(struct arena *a, const struct host *host, int64_t *since_us);
/* Whether the executable of the running `up` has been replaced since it started. */
bool service_is_stale(struct arena *a, const struct host *host);
/* Take the lock that lets only one command at a time change the service. It is held until the
 * process ends. */
MUST_CHECK const char *service_lock_changes(struct arena *a, const struct host *host);

#endif
