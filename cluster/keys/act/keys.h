/* keys.h - packs and unpacks the keys that all servers share, for a new server or a backup.
 *
 * What        The packed form is a map from the names of the files in authority/ to their content
 *             in base64. It includes an encryption configuration that the operator has given, and
 *             the installed set of shared files.
 * Callers     joins, rotations, backups and restores.
 * Thread      the arena's owner. A MUST_CHECK function returns NULL, or the error.
 *             A parameter `error` works as in base/files.h.
 */
#ifndef CLUSTER_KEYS_ACT_KEYS_H
#define CLUSTER_KEYS_ACT_KEYS_H

#include "api/kube/object/val.h"
#include "cluster/host/act/host.h"
#include "cluster/keys/rotation.h"
#include "cluster/settings/fileset.h"

/* The name that the operator's encryption configuration has in authority/ of other hosts. */
#define KEYS_ENCRYPTION_GIVEN "encryption-given.yaml"
/* This file holds the path of that configuration on this host. */
#define KEYS_ENCRYPTION_PATH "pki/encryption-path"

/* Followed by a time, it names a folder with files of authority/ that have been replaced. */
#define KEYS_REPLACED "authority."

MUST_CHECK const char *keys_pack(struct arena *a, const struct host *host, struct val **out);
MUST_CHECK const char *keys_unpack(struct arena *a, const struct host *host,
                                   const struct val *keys);
/* One file of `keys`, by its path in the data directory. It is empty if absent. */
struct slice keys_file(struct arena *a, const struct val *keys, const char *name);
void keys_put_file(struct arena *a, struct val *keys, const char *name, struct slice content);
/* The shared set among `keys`; NULL if there is none. */
struct fileset *keys_set(struct arena *a, const struct val *keys);
void keys_put_set(struct arena *a, struct val *keys, const struct fileset *set);
/* Servers that share their settings have none of their own left. So if this host shares settings,
 * and a backup's `keys` are from before that, the result is `keys` with this host's shared settings
 * added. Otherwise it is `keys` itself. */
const struct val *keys_keep_settings(struct arena *a, const struct host *host,
                                     const struct val *keys, const char **error);
/* The files of encryption keys in the folders KEYS_REPLACED, as a list of paths. */
struct val *keys_replaced_encryption(struct arena *a, const struct host *host, const char **error);
/* Check the operator's encryption configuration at `path`, which may be NULL. It replaces the
 * default key, so a misspelt resource name in it would leave that resource unencrypted. This
 * refuses such a file on a server that has never run. A server that has run accepts it, and its API
 * only logs a warning. */
MUST_CHECK const char *keys_check_encryption(struct arena *a, const struct host *host,
                                             const char *path);
/* Remove the files of authority/ for which `drops` is true from the shared set in `keys`. */
void keys_drop_from_set(struct arena *a, struct val *keys, bool (*drops)(const char *name));
/* The proof that a server's join token needs beside the bootstrap token `id`: an HMAC with the CA's
 * key. Without it, anyone who can read or create Secrets could join as a server, and get all keys.
 * NULL if the CA's key cannot be read. */
const char *keys_proof(struct arena *a, const struct host *host, const char *id);
/* What a backup holds beside the store: JSON with "keys", "record" and "flags", and with
 * "settings" if the flags name files of settings. */
MUST_CHECK const char *keys_attachment(struct arena *a, const struct host *host, struct bytes *out);

/* rotation_files.c: new keys, and which keys a restore of an earlier backup brings back. */

/* The last rotation whose files this server has. */
struct rotation rotation_installed(struct arena *a, const struct host *host, const char **error);
/* Make new keys for a rotation of these `parts`. It may suspend the task. Nothing is written. */
struct rotation_keys rotation_make_keys(struct arena *a, const struct host *host, struct task *task,
                                        const char *const *parts, const char **error);
/* The cross-signed CA certificates that the API presents after its own; may be "". */
const char *rotation_chain(struct arena *a, const struct host *host, const char **error);

/* Whether the packed keys `x` are from a later rotation than `y`. Either may be NULL. */
bool rotation_keys_are_later(struct arena *a, const struct val *x, const struct val *y);
/* `keys` are those of a backup, and `later` those of another one, or NULL. If this host or `later`
 * has rotated them since, the result has the latest CAs and token key instead, so that running
 * hosts keep working, and replaced keys stay invalid. */
const struct val *rotation_keep_later_keys(struct arena *a, const struct host *host,
                                           const struct val *keys, const struct val *later,
                                           const char **error);
/* Lines for the operator about which of a backup's `keys` stay replaced, and which come back, if
 * `kept` is restored; may be "". */
const char *rotation_describe_restore(struct arena *a, const struct host *host,
                                      const struct val *keys, const struct val *kept,
                                      const char **error);

#endif
