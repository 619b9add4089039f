/* plugins.h - the plugins that have registered with this kubelet.
 *
 * What        A plugin registers by a socket in ROOT/plugins_registry, and leaves by removing it.
 *             Plugins are greeted side by side, and each kind acts on changes in its own periodic task.
 * Callers     kubelet.c; CSI, device plugins and dynamic resources.
 * Thread      the loop's.
 */
#ifndef NODE_KUBELET_HOST_PLUGINS_H
#define NODE_KUBELET_HOST_PLUGINS_H

#include "node/kubelet/kubelet.h"

/* The plugin behind one socket. */
struct plugin {
    const char *socket, *name, *endpoint;
    int64_t made_us;                /* the timestamp of the socket file */
    const struct plugin_kind *kind; /* NULL: the plugin was refused */
    size_t version;                 /* an index of kind->versions */
    const struct val *details;      /* from kind->greet; may be NULL */
};

struct plugin_kind {
    const char *type;
    /* Prefixes of the supported API versions, with the preferred one first. The list ends with
     * NULL. */
    const char *const *versions;
    /* Accept a plugin, or return an error and be asked again later. May be NULL. */
    const char *(*greet)(struct kubelet *k, struct task *task, struct arena *a,
                         struct plugin *plugin);
    /* Called after each scan of the registry's sockets. Returns the milliseconds within which it
     * wants to be called again. */
    uint64_t (*settle)(struct kubelet *k, struct task *task, struct arena *a, bool changed);
};

struct plugin_list {
    struct plugin *items; /* oldest first */
    size_t n;
};

/* `kinds` ends with NULL, and is borrowed until plugins_destroy. */
void plugins_start(struct kubelet *k, struct arena *a, const struct plugin_kind *const *kinds);
/* Fail the running calls and all later ones. */
void plugins_stop(struct kubelet *k);
void plugins_destroy(struct kubelet *k);
/* Look at the sockets soon. */
void plugins_wake(struct kubelet *k);

/* Whether the sockets that were there at the start have answered, or have had 10 seconds for it.
 * Until then a missing plugin may only be slow. */
bool plugins_are_known(const struct kubelet *k);
/* Whether a plugin of this kind and name is in the middle of its registration, and so is not yet
 * among those of plugins_of. */
bool plugin_is_being_greeted(const struct kubelet *k, const struct plugin_kind *kind,
                             const char *name);
/* Copies of the plugins of one kind. */
struct plugin_list plugins_of(const struct kubelet *k, struct arena *a,
                              const struct plugin_kind *kind);
/* Find a plugin by its name, or return NULL. During an upgrade two sockets may have one name, and
 * then the newer one counts. */
const struct plugin *plugin_named(struct plugin_list plugins, const char *name);
/* One call on a connection of its own. */
struct rpc_result plugin_call(struct kubelet *k, struct task *task, struct arena *a,
                              const char *socket, const struct rpc_method *method,
                              const struct val *request, struct rpc_options options);

#endif
