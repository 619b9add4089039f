/* registries.h - applies /etc/pintle-kube/registries.yaml, the settings for image pulls, to
 * Pintle's own containerd.
 *
 * What        Mirrors and TLS settings become a folder of hosts.toml files, which containerd reads
 *             at each pull. It reads credentials and the proxy only when it starts. While
 *             registries.yaml has an error, a copy of the last good one is used. See
 *             cluster/README.md, "Images".
 * Callers     `pintle-kube runtime`, `up`, and the node.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RUNTIME_ACT_REGISTRIES_H
#define CLUSTER_RUNTIME_ACT_REGISTRIES_H

#include "api/task/periodic.h"
#include "cluster/host/act/host.h"
#include "node/kubelet/cluster/problem.h"

#define REGISTRIES_FILE "/etc/pintle-kube/registries.yaml"
#define REGISTRIES_STATE "/run/pintle-kube/registries"
#define REGISTRIES_HOSTS REGISTRIES_STATE "/hosts" /* containerd's config_path */
#define REGISTRIES_KEPT "registries"               /* in the data directory: the last good state */

struct registries_setup {
    /* Whole TOML tables for the end of containerd's configuration, or "". They hold passwords, so
     * that file must have mode 0600. */
    const char *credentials;
    /* Entries NAME=VALUE for putenv, or NULL if no proxy is configured. An empty section `proxy`
     * yields entries that clear the variables which the unit has set. Never log them, since a
     * proxy's URL may have a password. */
    const char *const *environment;
    /* An error for the caller to log, or NULL. The runtime has to start anyway, with the last good
     * settings. */
    const char *error;
};

/* Call this before each start of containerd. It writes REGISTRIES_HOSTS. `table` is the name of the
 * table that has config_path, such as plugins."io.containerd.grpc.v1.cri".registry. */
struct registries_setup registries_prepare(struct arena *a, const char *data_dir,
                                           const char *table);
/* For `up`, before it changes anything. Returns the error in the registry or proxy settings, or
 * NULL. */
MUST_CHECK const char *registries_check(struct arena *a, const char *data_dir);
/* Whether containerd has started with other credentials or proxy variables than it would get now.
 * `up` then restarts it. */
bool registries_need_restart(struct arena *a, const char *data_dir);
/* For `up` to print: settings that the user has made, and that will have no effect. May be NULL. */
const char *const *registries_remarks(struct arena *a, const char *data_dir, bool has_own_runtime,
                                      bool by_service);

/* In the node: applies changes of mirrors and TLS settings, and reports a file that is not in
 * effect. It has to live until the pool's tasks have returned. All fields are private. */
struct registries_watch {
    const char *data_dir;
    bool has_own_runtime;
    uint64_t seen, applied; /* hashes of the settings */
    struct node_problem problem;
    struct periodic periodic;
};

void registries_watch_start(struct registries_watch *watch, struct kubelet *k,
                            const char *data_dir);
void registries_watch_deinit(struct registries_watch *watch);

#endif
