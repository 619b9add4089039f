/* runtime.h - the container runtime of this host: which one it is, and how to call it.
 *
 * What        A host uses either Pintle's *own* containerd, the *system's* containerd, or a runtime
 *             whose socket the node's flags name. `up` saves its choice in the data directory. See
 *             docs/reference/kubernetes/runtime.md.
 * Callers     this folder, and tools/pintle-kube.
 * Thread      a task; the functions that take one, or a host, may suspend.
 */
#ifndef CLUSTER_RUNTIME_ACT_RUNTIME_H
#define CLUSTER_RUNTIME_ACT_RUNTIME_H

#include <sys/types.h>

#include "cluster/host/act/host.h"
#include "cluster/runtime/runtime_config.h"

#define RUNTIME_UNIT "pintle-kube-runtime.service"
#define RUNTIME_ROOT "/var/lib/pintle-containerd"
#define RUNTIME_SYSTEM_UNIT "containerd.service"
#define RUNTIME_CONFIG RUNTIME_STATE "/config.toml"
#define RUNTIME_PLUGINS RUNTIME_STATE "/cni" /* links to the host's CNI plugins */
#define RUNTIME_SANDBOXES "io.containerd.grpc.v1.cri/sandboxes" /* in a containerd's root */
#define RUNTIME_PROBE "overlay-probe" /* a folder in RUNTIME_ROOT for testing overlayfs */
/* A file in RUNTIME_ROOT with the path of the data directory that owns the runtime. */
#define RUNTIME_CLAIM "pintle-data-dir"
#define RUNTIME_FILE "runtime" /* in the data directory: "own", "system" or "none" */
/* If this file exists, the host is *light*: its containers run with crun in place of runc. See
 * cluster/README.md, "Light hosts". */
#define RUNTIME_LIGHT RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/light"
/* If it exists, pods share shims whenever containerd has a tested version. */
#define RUNTIME_SHARED_SHIMS RUNTIME_ROOT "/" RUNTIME_OPT_PLUGIN "/shared-shims"
#define RUNTIME_SYSTEMD_SOCKET "/run/systemd/private"
/* Built in: see pause.h. Its command is /pause. */
#define RUNTIME_PAUSE_IMAGE "pintle.invalid/pause:1"

struct host_runtime {
    enum runtime_kind kind;
    const char *socket; /* a path */
    const char *reason; /* why it was chosen, as a clause for the operator */
    bool is_new;        /* the data directory has no choice yet */
    const char *error;  /* not NULL: the choice cannot be read, and the rest is a guess */
};

/* Returns the runtime that the node uses with host->config.node_flags, or else with the saved
 * flags. Before the first `up`, it is the one that `up` would choose. It changes nothing. */
struct host_runtime runtime_of_host(struct arena *a, const struct host *host);
/* These read and write the choice that is saved in the data directory. */
enum runtime_kind runtime_kept(struct arena *a, const struct host *host, const char **error);
MUST_CHECK const char *runtime_keep(struct arena *a, const struct host *host,
                                    enum runtime_kind kind);

/* Pintle's own containerd serves only one data directory. This records the host's as its owner, and
 * fails if another one that is still in use owns it. With `only_checks` it writes nothing. */
MUST_CHECK const char *runtime_take_over(struct arena *a, const struct host *host,
                                         bool only_checks);
bool runtime_is_claimed(struct arena *a, const struct host *host, const char **error);

/* Returns the pid of the process that listens at a Unix socket, or 0 if that is in another PID
 * namespace. If nothing listens, the result is negative, and errno says why. */
pid_t runtime_listener(const char *socket);
/* A process's command line; no words if it has ended. */
const char *const *runtime_words_of(struct arena *a, pid_t pid);
/* Whether the containerd with this root folder has any sandboxes. It looks at the files, so
 * containerd need not run. It is also true if they cannot be listed. */
bool runtime_holds_pods(struct arena *a, const char *root);
/* Returns the kubelet's folder of pods if it is not empty and the node lacks --take-over-pods.
 * Returns NULL otherwise. */
const char *runtime_pods_in_the_way(struct arena *a, const struct host *host);

/* The path in a CRI endpoint such as unix:///run/x.sock. */
const char *runtime_socket_of(const char *endpoint);

/* Run `ctr WORDS` against the containerd at `socket`, in the namespace k8s.io.
 * *output gets what it printed; `output` may be NULL. */
MUST_CHECK const char *runtime_ctr(struct arena *a, struct task *task, const char *socket,
                                   const char *const *words, struct slice input,
                                   uint64_t timeout_ms, const char **output);

/* --- runtime_system.c --- */

/* Inspects the system's containerd. If `task` is NULL, it does not run ctr to look for images. */
struct system_runtime runtime_inspect_system(struct arena *a, struct task *task);
/* Returns the parsed configuration files of the system's containerd, as a map by path. Unreadable
 * ones are left out. */
struct val *runtime_system_files(struct arena *a);
/* Returns a map from each folder of registry settings, which is the default one or one that `files`
 * name, to the list of the registries in it. */
struct val *runtime_system_registries(struct arena *a, const struct val *files);
/* The registries that have settings in such a folder, as HOST[:PORT] or "_default". May be NULL. */
const char *const *runtime_registries_in(struct arena *a, const char *folder);

/* --- runtime_light.c --- */

/* The wrapper of crun, to name in containerd's configuration; NULL unless the host is light. */
const char *runtime_crun(void);
/* Writes that wrapper, and copies the bundle's crun into containerd's folder. A container needs crun
 * until it is removed, and another installation may take the bundle's own file away. */
MUST_CHECK const char *runtime_copy_crun(struct arena *a);
bool runtime_crun_is_outdated(struct arena *a);

/* --- runtime_start.c --- */

/* Inspects the host, writes RUNTIME_CONFIG, and replaces this process by containerd. It returns
 * only after an error, or if it was told to stop. */
MUST_CHECK const char *runtime_execute(struct arena *a, const struct host *host);
/* Merge the files in RUNTIME_DROP_INS into `config`. */
MUST_CHECK const char *runtime_add_drop_ins(struct arena *a, struct val *config);
/* Whether Pintle and containerd accept the files in RUNTIME_DROP_INS. It changes nothing. */
MUST_CHECK const char *runtime_check_drop_ins(struct arena *a, const struct host *host);
/* Whether the containerd that runs has other settings or programs than a new one would get. */
bool runtime_is_outdated(struct arena *a, const struct host *host);
/* Bring RUNTIME_PLUGINS up to date. containerd 1 takes only one folder of plugins, and add-ons
 * install theirs at any time. */
MUST_CHECK const char *runtime_link_plugins(struct arena *a);

#endif
