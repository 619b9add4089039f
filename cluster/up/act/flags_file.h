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
/* The same, with the file's text. */
MUST_CHECK const char *flags_file_parse(struct arena *a, const char *path, struct slice text,
                                        struct val **out);
/* The host's flags.yaml, or a sandbox's flags; an empty map when there is none. */
MUST_CHECK const char *flags_file_load(struct arena *a, const struct host *host, struct val **out);
/* A file with the same flags is left alone. */
MUST_CHECK const char *flags_file_save(struct arena *a, const struct host *host,
                                       const struct val *flags);
/* The host has started with its flags: drop those that the cluster has taken, and DATADIR_PENDING. */
MUST_CHECK const char *flags_file_forget_cluster(struct arena *a, const struct host *host);

/* The items of a list of flags, such as node-flag, with commas. Earlier releases have split the
 * items at the commas within them too. */
const char *flags_file_join(struct arena *a, const struct val *list);
/* The words for the command `node` among `flags`, and NULL. */
const char *const *flags_file_node_words(struct arena *a, const struct val *flags);
/* The same for any list of flags. */
const char *const *flags_file_words(struct arena *a, const struct val *list);
bool flags_file_runs_node(struct arena *a, const struct host *host);

#endif
