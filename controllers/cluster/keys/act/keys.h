/* keys.h - the keys that all servers share, on their way to a new server or into a backup.
 *
 * What        The files of authority/ as a map from names to base64. An encryption configuration
 *             that the operator has given goes along, and so does the installed set of shared files.
 * Callers     the routes, join.c, backup.c, restore.c; `server` for its scheduled backups.
 * Thread      the arena's owner. A MUST_CHECK function returns NULL, or the fault.
 */
#ifndef CONTROLLERS_CLUSTER_KEYS_ACT_KEYS_H
#define CONTROLLERS_CLUSTER_KEYS_ACT_KEYS_H

#include "api/kube/object/val.h"
#include "controllers/cluster/host/act/host.h"
#include "controllers/cluster/settings/fileset.h"

#define KEYS_ENCRYPTION_GIVEN "encryption-given.yaml" /* its name in authority/ of other hosts */
#define KEYS_ENCRYPTION_PATH "pki/encryption-path"    /* has its path on this host */

#define KEYS_REPLACED "authority." /* and a time: a folder of the files that others have replaced */

MUST_CHECK const char *keys_pack(struct arena *a, const struct host *host, struct val **out);
MUST_CHECK const char *keys_unpack(struct arena *a, const struct host *host,
                                   const struct val *keys);
/* One file of `keys`, by its path in the data directory. It is empty if absent. */
struct slice keys_file(struct arena *a, const struct val *keys, const char *name);
void keys_put_file(struct arena *a, struct val *keys, const char *name, struct slice content);
/* The shared set among `keys`; NULL if there is none. */
struct fileset *keys_set(struct arena *a, const struct val *keys);
void keys_put_set(struct arena *a, struct val *keys, const struct fileset *set);
/* Servers that share their settings have none of their own left. So if a backup's `keys` are from
 * before that, the result also has this host's shared settings. Otherwise it is `keys`. */
const struct val *keys_keep_settings(struct arena *a, const struct host *host,
                                     const struct val *keys);
/* The files of encryption keys in the folders KEYS_REPLACED, as a list of paths. */
struct val *keys_replaced_encryption(struct arena *a, const struct host *host);
/* `path` is the operator's encryption configuration, or NULL. It takes the place of the default key,
 * so a server that has never run refuses one that names no resource. Others only warn. */
MUST_CHECK const char *keys_check_encryption(struct arena *a, const struct host *host,
                                             const char *path);
/* Take files of authority/ out of the shared set that is among `keys`. */
void keys_drop_from_set(struct arena *a, struct val *keys, bool (*drops)(const char *name));
/* A server's token needs this beside the bootstrap token `id`, so that access to Secrets does
 * not give all keys. NULL without the CA's key. */
const char *keys_proof(struct arena *a, const struct host *host, const char *id);
/* What a backup holds beside the store: JSON with "keys", "record" and "flags", and with
 * "settings" if the flags name files of settings. */
MUST_CHECK const char *keys_attachment(struct arena *a, const struct host *host, struct bytes *out);

#endif
