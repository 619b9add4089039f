/* datadir.h - the files of a host's data directory.
 *
 * What        Each is private, and is replaced atomically. A worker lacks the first four.
 *             `reset` removes the names in datadir_own_files (execute.h), so add a new one there.
 *
 *               authority/      the keys that all servers share
 *               pki/            this server's certificates
 *               store/          its member's files; staged/ has a backup's until it takes their place
 *               backups/
 *               cluster-files/  on a server, the settings that all servers share (shared.h)
 *               admin.kubeconfig  on a server
 *               node/           this host's key, its two certificates, and the CA's
 *                               It also names the users of server and DNS server (server_user.h).
 *               logs/           for an audit log, while a server without root runs
 *               images/         the administrator's archives to import; `reset` keeps them
 *               set-aside/      the administrator's certificates (set_aside.h); `reset` keeps them
 *               s3-credentials, s3-ca.crt  the administrator's, for the bucket (bucket_target.h)
 *               registries/     the last good registries.yaml (registries.h)
 *               runtime         which container runtime this host has chosen (runtime.h)
 *               cluster.json    this host's copy of the cluster record
 *               flags.yaml      the flags that `up` was given
 *               host.json       name and role. It is written last: without it, the host has not joined.
 *               up.lock         locked by the running `up`, and has the time of its start
 *               up.pending      the earlier flags.yaml, until the host has started with the new one
 *               errors/         up, server, node: the error that ended it; empty after a good start
 *                               It also has the exit records (exits_file.h) and crash reports.
 *               served          what the supervisor remembers of its server (struct service_note)
 *               restoring       names the restore or reset that has begun and not finished
 *               unpacked/       a backup's keys, while a restore tries them
 *               authority.TIME/ keys that were replaced (keys.h)
 *               download/ and backup-keys.sum are described in bucket.h.
 * Callers     this folder, and tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_ACT_DATADIR_H
#define CLUSTER_HOST_ACT_DATADIR_H

#include "cluster/host/act/host.h"
#include "cluster/record/record.h"

#define DATADIR_DEFAULT "/var/lib/pintle-kube"
#define DATADIR_RECORD "cluster.json"
#define DATADIR_HOST "host.json"
#define DATADIR_FLAGS "flags.yaml"
#define DATADIR_SANDBOX_FLAGS "sandbox.yaml" /* replaces flags.yaml in a sandbox; not backed up */
#define DATADIR_RESTORING "restoring"        /* exists while a restore or reset is unfinished */
#define DATADIR_SERVED "served"
#define DATADIR_UNPACKED "unpacked"
#define DATADIR_LOCK "up.lock"
#define DATADIR_PENDING "up.pending"
#define DATADIR_ERRORS "errors"
#define DATADIR_SHARED "cluster-files"
#define DATADIR_BACKUPS "backups"
#define DATADIR_KEY "node/host" /* with .key, the host key; with .crt, its client certificate */
#define DATADIR_SERVING "node/serving.crt"
#define DATADIR_CA "node/ca.crt"
/* The machine on which the host key was last accepted. */
#define DATADIR_IDENTITY "node/identity.json"
/* Where the node keeps its pods; a cleanup removes it. */
#define DATADIR_NODE_TRACE "node/has-run"
#define DATADIR_ADDRESSES "node/issued-for"
#define DATADIR_KEPT_IPV4 "node/ipv4" /* the host's address; see address.h */
#define DATADIR_KEPT_IPV6 "node/ipv6"
#define DATADIR_KEPT_URL "node/server" /* the name by which a worker has last reached its cluster */

const char *datadir_path(struct arena *a, const struct host *host, const char *name);
/* What a printed command needs to act on this directory: " --data-dir=DIR", or "" by default. */
const char *datadir_flag(struct arena *a, const struct host *host);
/* These are files_exist, file_find and file_read of base/files.h, which describes their errors. */
bool datadir_has(struct arena *a, const struct host *host, const char *name);
bool datadir_find(struct arena *a, const struct host *host, const char *name, const char **error);
struct slice datadir_read(struct arena *a, const struct host *host, const char *name,
                          const char **error);
/* Whether the file is known to have exactly this content. */
bool datadir_holds(struct arena *a, const struct host *host, const char *name,
                   struct slice content);
/* Replace a file atomically. It is durable when the call returns. Missing folders are created. */
MUST_CHECK const char *datadir_write(struct arena *a, const struct host *host, const char *name,
                                     struct slice content);
MUST_CHECK const char *datadir_write_json(struct arena *a, const struct host *host,
                                          const char *name, const struct val *tree);
MUST_CHECK const char *private_file_write(struct arena *a, const char *path, struct slice content);
/* Like datadir_write, but a file that already has this content is left alone. */
MUST_CHECK const char *datadir_update(struct arena *a, const struct host *host, const char *name,
                                      struct slice content);
/* Durably remove a file or a whole folder. It is no error if it is absent. */
MUST_CHECK const char *datadir_remove(struct arena *a, const struct host *host, const char *name);
/* Create the data directory if need be, and lock it so that no server can use it until *fd is
 * closed. */
MUST_CHECK const char *datadir_lock(struct arena *a, const struct host *host, int *fd);
/* Create a restore's working folder, lock it until the process ends, and remove what a killed
 * restore has left in it. */
MUST_CHECK const char *datadir_take_folder(struct arena *a, const char *folder);
/* Whether the directory has a store's log or database file. */
bool datadir_has_store(struct arena *a, const struct host *host);

/* Read a cluster record. *out is NULL when the file is absent. A file that holds no valid record is
 * an error. */
MUST_CHECK const char *record_load(struct arena *a, const char *path, struct cluster_record **out);
/* A file with the same content is left alone. */
MUST_CHECK const char *record_save(struct arena *a, const char *path,
                                   const struct cluster_record *record);
/* This host's copy of the record; NULL when it is absent or damaged, and after a read error. */
struct cluster_record *datadir_read_record(struct arena *a, const struct host *host,
                                           const char **error);
/* The same, but it ignores read errors. It is for a caller that does nothing without a record, and
 * tries again later. */
struct cluster_record *datadir_record(struct arena *a, const struct host *host);

#endif
