/* fileset.h - one version of the files that all servers share: settings, and keys that change.
 *
 * What        A set that was offered never changes; a change is a new set. The record names the
 *             current one by version and digest. The digest covers a random salt, so it
 *             does not help to guess a weak password in a file.
 * Callers     this folder, the act folders and system.
 * Thread      the arena's owner.
 * Invariants  Files are sorted by name. A name is directly below authority/ or settings/.
 *             A set never enters the store, and never reaches a worker.
 */
#ifndef CLUSTER_SETTINGS_FILESET_H
#define CLUSTER_SETTINGS_FILESET_H

#include "cluster/record/shape.h"

#define FILESET_FILES_MAX 128u                /* over: a change is refused */
#define FILESET_BYTES_MAX ((size_t)256 << 10) /* of all contents, so a backup has room; likewise */

#define FILESET_AUTHORITY "authority/"
#define FILESET_SETTINGS "settings/"
#define FILESET_INSTALLED FILESET_AUTHORITY "shared.json" /* has the set itself, so is in none */
#define FILESET_FLAGS FILESET_SETTINGS "flags.json" /* with it, the servers share their settings */
#define FILESET_LIVE ".live" /* ends the name of a file that a running server reads again */

struct shared_file {
    const struct val *source;
    const char *name;
    const char *base64;
    bool has_paths; /* it names other files of the set, so it differs with the data directory */
};

struct fileset {
    const struct val *source;
    int64_t version; /* from 1. After a restore it may recur, so only the digest tells sets apart */
    const char *salt;
    struct shared_file files[FILESET_FILES_MAX];
    size_t n_files;
    bool overflowed; /* a file found no room */
};

/* NULL unless it is a set within the bounds. The result borrows `tree`. */
struct fileset *fileset_decode(struct arena *a, const struct val *tree);
struct val *fileset_encode(struct arena *a, const struct fileset *set);
/* A copy to change. NULL gives an empty set. */
struct fileset *fileset_copy(struct arena *a, const struct fileset *set);
/* NULL, or why this set cannot be shared. */
const char *fileset_refusal(struct arena *a, const struct fileset *set);

/* These take NULL for an empty set. */
const struct shared_file *fileset_find(const struct fileset *set, const char *name);
/* With a final NUL; empty for a file that is absent. */
struct slice fileset_content(struct arena *a, const struct fileset *set, const char *name);
/* The bytes of a padded base64 text, with a final NUL; empty if it is malformed. */
struct slice base64_content(struct arena *a, struct slice text);
/* Those that begin with `prefix`. The list ends with NULL. */
const char *const *fileset_names(struct arena *a, const struct fileset *set, const char *prefix);
/* The names of the files that differ, or that only one of them has. The list ends with NULL. */
const char *const *fileset_changes(struct arena *a, const struct fileset *x,
                                   const struct fileset *y);
/* Whether a server that runs by one of them has to restart to run by the other. */
bool fileset_needs_restart(struct arena *a, const struct fileset *x, const struct fileset *y);

/* Add or replace a file. The result is NULL if the set is full, and valid until the next change. */
struct shared_file *fileset_put(struct arena *a, struct fileset *set, const char *name,
                                struct slice content);
void fileset_remove(struct fileset *set, const char *name);

#endif
