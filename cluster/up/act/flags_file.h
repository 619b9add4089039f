/* flags_file.h - flags in a YAML file, such as the flags.yaml that `up` keeps.
 *
 * What        A map from the flags' names to values or lists. Values keep their characters. A file
 *             with several documents counts as one map.
 * Callers     this folder, and tools/pintle-kube.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_UP_ACT_FLAGS_FILE_H
#define CLUSTER_UP_ACT_FLAGS_FILE_H

#include "api/kube/object/val.h"
#include "cluster/host/act/host.h"

MUST_CHECK const char *flags_file_read(struct arena *a, const char *path, struct val **out);
/* Like flags_file_read, for a file whose text has been read already. */
MUST_CHECK const char *flags_file_parse(struct arena *a, const char *path, struct slice text,
                                        struct val **out);
/* The host's flags.yaml, or a sandbox's flags; an empty map when there is none. */
MUST_CHECK const char *flags_file_load(struct arena *a, const struct host *host, struct val **out);
/* Writes flags.yaml, unless it already has these flags. */
MUST_CHECK const char *flags_file_save(struct arena *a, const struct host *host,
                                       const struct val *flags);
/* Call this once the host has started with its flags. It removes the flags of SCOPE_CLUSTER from
 * flags.yaml, since the cluster record now has their values, and removes DATADIR_PENDING. */
MUST_CHECK const char *flags_file_forget_cluster(struct arena *a, const struct host *host);

/* Joins the items of a list of flags, such as node-flag, with commas. A stored file may have a
 * single flag split at the commas in its value, and joining repairs that. */
const char *flags_file_join(struct arena *a, const struct val *list);
/* Returns the arguments for the command `node`, from node-flag in `flags`. The list ends with
 * NULL. */
const char *const *flags_file_node_words(struct arena *a, const struct val *flags);
/* Like flags_file_node_words, for any list of flags. A new word begins at each comma before a
 * dash. */
const char *const *flags_file_words(struct arena *a, const struct val *list);
bool flags_file_runs_node(struct arena *a, const struct host *host);

#endif
