/* runtime_config.h - chooses which containerd a host uses, and builds and reads containerd
 * configurations.
 *
 * What        The configuration of Pintle's own containerd is in version 2 of the format, which
 *             containerd 1.6 to 2.x all read. Drop-ins are merged here and not by containerd,
 *             because before 2.1 an imported file replaces the whole table of a plugin.
 *             Configurations are trees as in toml.h.
 * Callers     cluster/runtime/act and cluster/checks.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_RUNTIME_RUNTIME_CONFIG_H
#define CLUSTER_RUNTIME_RUNTIME_CONFIG_H

#include "api/kube/object/val.h"

#define RUNTIME_STATE "/run/pintle-kube/containerd"
#define RUNTIME_SOCKET RUNTIME_STATE "/containerd.sock"
#define RUNTIME_NRI_SOCKET RUNTIME_STATE "/nri/nri.sock"
#define RUNTIME_SYSTEM_SOCKET "/run/containerd/containerd.sock"
#define RUNTIME_DROP_INS "/etc/pintle-kube/containerd.d"
#define RUNTIME_CRI_PLUGIN "io.containerd.grpc.v1.cri"
#define RUNTIME_CRI_TABLE "plugins.\"" RUNTIME_CRI_PLUGIN "\""
#define RUNTIME_OPT_PLUGIN "io.containerd.internal.v1.opt"
#define RUNTIME_SYSTEM_ROOT "/var/lib/containerd"
/* The shims' sockets, within the state folder, if pods share shims. */
#define RUNTIME_SHIM_SOCKETS "s"
#define RUNTIME_LAYER_COMMAND "unpack-layer"

/* The input for Pintle's configuration. The strings are inserted without escaping, so none may have
 * a quote or a backslash. */
struct runtime_settings {
    const char *root, *state, *socket, *plugins, *registries;
    const char *snapshotter, *sandbox_image;
    bool systemd_cgroups;
    bool keeps_oom_score; /* the host forbids lowering a process's OOM score */
    const char *crun;     /* the path of crun on a host that uses it in place of runc; else NULL */
    bool shares_shims;    /* pods share shims; with crun they do so in any case */
    bool takes_bin_dirs;
    /* The path of pintle-kube, which then unpacks and syncs image layers. It is NULL if this
     * containerd can sync them itself. */
    const char *layer_program;
};

struct val *runtime_config_make(struct arena *a, const struct runtime_settings *settings);
/* Merge an operator's drop-in into `config`. Returns NULL, or why it is refused. */
MUST_CHECK const char *runtime_config_add(struct arena *a, struct val *config, struct slice text);

/* Whether a file of this name in RUNTIME_DROP_INS is read. */
bool runtime_is_drop_in(const char *name);
/* Whether this key of the table `plugins` configures CRI, in any version of the format. */
bool runtime_is_cri_plugin(const char *key);

/* What a containerd configuration in any version of the format says. */
struct runtime_reading {
    const char *root;
    bool has_cri;
    const char *const *registries; /* folders of hosts.toml files; may be NULL */
    const char *settings;          /* as in struct system_runtime */
};
struct runtime_reading runtime_config_read(struct arena *a, const struct val *config);

/* What a configuration of any version adds to containerd's defaults for pods. The settings of the
 * daemon as a whole, which may be Docker's, are left out. The lists may be NULL. */
struct runtime_extras {
    const char *const *settings;   /* descriptions, which are equal if the settings are */
    const char *const *registries; /* named as their folders of hosts.toml would be */
};
struct runtime_extras runtime_config_extras(struct arena *a, const struct val *config);

/* The time without progress after which an image pull is ended; 0: never. `config` may be NULL. */
uint64_t runtime_config_stall_ms(struct arena *a, const struct val *config);

/* If an error of RunPodSandbox names one of containerd's default sandbox images, that image's name.
 * Otherwise NULL. */
const char *runtime_missing_pause(struct arena *a, const char *error);

/* Which container runtime a host uses. A new host gets Pintle's own containerd. One whose
 * containerd is in use for Kubernetes keeps that. The choice is made once. See
 * cluster/README.md, "The container runtime". */

enum runtime_kind {
    RUNTIME_NONE,   /* not chosen; the host runs no pods */
    RUNTIME_OWN,    /* `pintle-kube runtime` */
    RUNTIME_SYSTEM, /* the containerd at the usual socket */
    RUNTIME_NAMED,  /* by a flag or a configuration file of the node */
};

/* The facts about the system's containerd, whether or not it is running. */
struct system_runtime {
    bool is_installed, answers;
    bool has_cri;    /* its configuration does not disable CRI */
    bool holds_pods; /* it has pods now, even if it is stopped */
    bool has_served; /* it has had pods, or has images for Kubernetes */
    /* Something that an operator has configured, such as "mirrors"; or NULL. */
    const char *settings;
};

struct runtime_facts {
    bool names_socket;           /* the node's flags or configuration name a socket */
    enum runtime_kind requested; /* by --runtime */
    enum runtime_kind kept;      /* the earlier choice, from the data directory */
    bool is_noted;               /* it has the file for that choice, which may say "none" */
    bool has_joined, has_store;
    struct system_runtime system; /* needed only if runtime_settled gives RUNTIME_NONE */
};

struct runtime_choice {
    enum runtime_kind kind;
    const char *reason; /* a clause for people */
};

/* The choice, if it can be made without looking at the system's containerd. Otherwise its kind is
 * RUNTIME_NONE. */
struct runtime_choice runtime_settled(const struct runtime_facts *facts);
/* The final choice, which is never RUNTIME_NONE. */
struct runtime_choice runtime_choose(struct arena *a, const struct runtime_facts *facts);

/* Convert from and to the words "own" and "system". Any other word gives RUNTIME_NONE, and any
 * other kind gives "none". */
enum runtime_kind runtime_kind_of(const char *word);
const char *runtime_kind_name(enum runtime_kind kind);

#endif
