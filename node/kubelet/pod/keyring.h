/* keyring.h - which credentials for registries apply to an image, and in which order.
 *
 * What        Docker's configuration files, matched as upstream's kubelet does it. A ring is a list
 *             that begins empty. All pull secrets of a pod share one, and so do all providers.
 * Callers     node/kubelet/run, provider.c.
 * Thread      the arena's owner.
 * Invariants  Credentials go only to the registry that their key names.
 */
#ifndef NODE_KUBELET_POD_KEYRING_H
#define NODE_KUBELET_POD_KEYRING_H

#include "api/kube/object/val.h"

/* Add the entries of a config.json or a .dockercfg. Returns false for a text that is no JSON object. */
bool keyring_add(struct arena *a, struct val *ring, struct slice text, const char *source);
/* The entries to try for an image, in their order. Each has "auth", CRI's AuthConfig, and "source". */
struct val *keyring_lookup(struct arena *a, const struct val *ring, const char *image);
/* Whether a key, such as "*.example.com/team", applies to the image. */
bool keyring_key_applies(struct arena *a, const char *key, const char *image);

#endif
