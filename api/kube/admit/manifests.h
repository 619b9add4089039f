/* manifests.h - the webhooks or policies that a plugin has from its staticManifestsDir.
 *
 * What        Reloads the folder when its files change. A change takes effect as a whole, or not at
 *             all.
 * Callers     webhook_set.c, policy_set.c.
 * Thread      The primary loop opens, reloads and closes. Any loop may call the other functions.
 */
#ifndef API_KUBE_ADMIT_MANIFESTS_H
#define API_KUBE_ADMIT_MANIFESTS_H

#include "api/kube/admit/manifest_parse.h"
#include "api/kube/request/server.h"

struct manifests;

/* `settings` are the plugin's, and borrowed until close. *out stays NULL unless they name a folder.
 * Errors name the file and the error in it. */
MUST_CHECK enum err manifests_open(struct kube_server *server, const char *plugin,
                                   struct manifest_kinds kinds, const struct val *settings,
                                   struct manifests **out, struct err_ctx *ec);
void manifests_close(struct manifests **manifests);

/* The next two accept a NULL `manifests`, which has no objects and the generation 0. */

/* Returns a counter that rises each time a change of the folder takes effect. */
uint64_t manifests_generation(const struct manifests *manifests);
/* Returns a copy of the folder's objects, in the form that manifest_parse gives, or NULL. The copy
 * is at least as new as the generation that the caller has last read. */
struct val *manifests_copy(struct manifests *manifests, struct arena *a);

#endif
