/* manifest_folder.h - the manifests in an admission plugin's staticManifestsDir, as texts.
 *
 * What        The files directly in the folder that end with .yaml, .yml or .json, in any case.
 *             Links are followed, so the folder may be the volume of a ConfigMap.
 * Callers     admission, and cluster/system, which carries such a folder to the other servers.
 * Thread      the arena's owner.
 */
#ifndef API_KUBE_OBJECT_MANIFEST_FOLDER_H
#define API_KUBE_OBJECT_MANIFEST_FOLDER_H

#include "api/kube/object/val.h"

/* The limit for the total size of the files, because they are all checked in one iteration of an
 * event loop. A larger folder fails with ERR_LIMIT. */
#define MANIFEST_FOLDER_BYTES_MAX ((size_t)1 << 20)

bool manifest_has_extension(struct arena *a, const char *name);
/* *out maps the names of the files that are not empty to their contents, in the order of names. */
MUST_CHECK enum err manifest_folder_read(struct arena *a, const char *folder, struct val **out,
                                         struct err_ctx *ec);

#endif
