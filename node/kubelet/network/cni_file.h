/* cni_file.h - the files that tell the runtime how to connect a pod.
 *
 * What        A runtime uses the first file of its CNI folder. Pintle's has the plugin ptp, and
 *             others may chain plugins behind that. See node/README.md, "The CNI file".
 * Callers     the pod network, run/runtime_care.c and the host checks.
 * Thread      the arena's owner.
 */
#ifndef NODE_KUBELET_NETWORK_CNI_FILE_H
#define NODE_KUBELET_NETWORK_CNI_FILE_H

#include "api/kube/object/val.h"

#define CNI_FOLDER "/etc/cni/net.d"
#define CNI_PLUGIN_FOLDERS "/usr/lib/cni", "/usr/libexec/cni", "/opt/cni/bin"
#define CNI_OWN_FILE "10-pintle.conflist"
#define CNI_MARK_FILE "manages-pod-network" /* in --root-dir; see cni_is_managed */
#define CNI_FILE_BYTES_MAX (1u << 20)       /* a larger file counts as malformed */
#define CNI_PLUGINS_MAX 32u                 /* further plugins in one file are ignored */

/* --- the content; these are pure, and take NULL for a file that is absent or malformed --- */

/* NULL when the text is no JSON object. */
struct val *cni_parse(struct arena *a, struct slice text);
/* Build the content of Pintle's CNI file for the Node's pod `ranges`. It starts from `present`, the
 * file as it is, and sets only Pintle's own fields, so that chained plugins stay. */
struct val *cni_merge(struct arena *a, const struct val *present, const struct val *ranges,
                      int mtu);
/* The names of the plugin programs that a CNI configuration needs, each once. NULL if it needs
 * none. */
const char *const *cni_plugins(struct arena *a, const struct val *network);
/* Whether one of its plugins takes the pods' bandwidth annotations. */
bool cni_limits_bandwidth(const struct val *network);
/* Where containerd looks for plugins, by the table `cni` of its configuration; NULL: unknown. */
const char *const *cni_plugin_folders(struct arena *a, const struct val *table);

struct cni_lack {
    const char *file;
    const char *const *missing;   /* the names of the plugins that the runtime cannot find */
    const char *const *folders;   /* where the runtime looks; NULL: CNI_PLUGIN_FOLDERS */
    const char *const *elsewhere; /* the paths of missing plugins that exist in other folders */
};

/* Returns an error message that names the missing plugins, and says how to provide them. */
const char *cni_lack_text(struct arena *a, const struct cni_lack *lack);

/* --- the folder --- */

/* Read and parse a CNI file. Returns NULL when it is absent or malformed. */
struct val *cni_read(struct arena *a, const char *path);
/* The name of the first file other than Pintle's; NULL when there is none. */
const char *cni_foreign_file(struct arena *a, const char *folder);
/* The name of the file that the runtime uses; NULL when there is none. */
const char *cni_active_file(struct arena *a, const char *folder);
/* The path of a foreign file that the runtime prefers to Pintle's; NULL when there is none. */
const char *cni_earlier_file(struct arena *a, const char *folder);
/* Whether an add-on has renamed Pintle's file to make room for its own, as Cilium does. */
bool cni_is_set_aside(struct arena *a, const char *folder);
/* Whether CNI_MARK_FILE exists. It shows that the pod network has been on under a release that
 * removes the network when it is switched off. Without the mark, an older release may have left
 * Pintle's CNI file behind, and the host's pods may still rely on it. */
bool cni_is_managed(struct arena *a, const char *root_dir);

#endif
