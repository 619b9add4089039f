/* runtime_config.h - containerd's configuration: Pintle's own, and what the system's tells.
 *
 * What        Pintle's is in version 2 of the format, which containerd 1.6 to 2.x all read. Before
 *             2.1, an imported file replaces the whole table of a plugin, so drop-ins are merged
 *             here. Trees are those of toml.h.
 * Callers     tools/lib/host.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_RUNTIME_RUNTIME_CONFIG_H
#define CONTROLLERS_CLUSTER_RUNTIME_RUNTIME_CONFIG_H

#include "api/kube/object/val.h"

#define RUNTIME_CRI_PLUGIN "io.containerd.grpc.v1.cri"
#define RUNTIME_CRI_TABLE "plugins.\"" RUNTIME_CRI_PLUGIN "\""
#define RUNTIME_SYSTEM_ROOT "/var/lib/containerd"

/* No string has a quote or a backslash. */
struct runtime_settings {
    const char *root, *state, *socket, *plugins, *registries;
    const char *snapshotter, *sandbox_image;
    bool systemd_cgroups;
    bool keeps_oom_score; /* the host forbids lowering it */
};

struct val *runtime_config_make(struct arena *a, const struct runtime_settings *settings);
/* Merge an operator's file into `config`. Returns NULL, or why it is refused. */
MUST_CHECK const char *runtime_config_add(struct arena *a, struct val *config, struct slice text);

/* What a configuration of any version says. */
struct runtime_reading {
    const char *root;
    bool has_cri;
    const char *const *registries; /* folders of hosts.toml files; may be NULL */
    const char *settings;          /* as in struct system_runtime */
};
struct runtime_reading runtime_config_read(struct arena *a, const struct val *config);

/* The usual sandbox image that an error of RunPodSandbox says is missing; else NULL. */
const char *runtime_missing_pause(struct arena *a, const char *error);

#endif
