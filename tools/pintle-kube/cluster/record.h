/* record.h - what a cluster is, whatever the flags of one start say.
 *
 * What        TRANSITION: the record as a tree. controllers/hosts/record.h replaces it.
 * Callers     the commands `server`, `node`, and those of this folder.
 * Thread      the arena's owner.
 */
#ifndef TOOLS_PINTLE_KUBE_CLUSTER_RECORD_H
#define TOOLS_PINTLE_KUBE_CLUSTER_RECORD_H

#include "controllers/hosts/record.h"
#include "tools/pintle-kube/program.h"

/* NULL unless it is a record. */
struct val *tree_record_parse(struct arena *a, struct slice json);
/* NULL when the file is absent. A file that is no record ends the program. */
struct val *tree_record_load(struct arena *a, const char *path);
/* Returns NULL, or the fault. A file with the same content is left alone. */
MUST_CHECK const char *tree_record_save(struct arena *a, const char *path,
                                        const struct val *record);

bool tree_record_has(const struct val *record, const char *feature);
/* Whether `x` is a later state of the cluster of `y`. */
bool tree_record_is_newer(const struct val *x, const struct val *y);
/* Whether a program that has started with one of them runs as the other one says. */
bool tree_record_same_settings(const struct val *x, const struct val *y);
struct val *tree_record_server(const struct val *record, const char *name);
/* `first`, which may be NULL, and the URLs of the servers. The list ends with NULL. */
const char *const *tree_record_urls(struct arena *a, const struct val *record, const char *first);

/* record_flags.c, for `server`. A wrong flag ends the program with a message. */

/* TRANSITION: wishes_seed and wishes_apply for a tree. */
struct val *tree_record_seed(struct program *p, const char *id, bool is_new);
void record_meet_flags(struct program *p, struct val *record);
/* Ranges and domain that no flag gives are the record's. */
void record_give_defaults(struct program *p, const struct cluster_record *record);
/* The same, and switch the server's parts of the record's features on. Once. */
void record_switch_features(struct program *p, const struct cluster_record *record);

#endif
