/* privileges.h - what a server needs beyond its own folders, and what root does for it.
 *
 * What        Flags, and the files that they name, lead to a list of paths with their use. If the
 *             server's user cannot use one, the server stays root. See docs/decisions/0073.
 * Callers     cluster/system.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_PRIVILEGES_H
#define CLUSTER_HOST_PRIVILEGES_H

#include "cluster/settings/fileset.h"

#define PRIVILEGES_FLAG "server-as-root"

enum need_kind {
    NEED_READ,
    NEED_READ_IF_THERE, /* a file of an unused context, say, may be absent */
    NEED_LOG,           /* append to it, and rotate it */
    NEED_FOLDER,
    NEED_SOCKET,
    NEED_PROGRAM, /* nobody knows what it needs, so it counts as needing root */
    NEED_ROOT,    /* `path` says why */
};

struct need {
    struct need *next;
    enum need_kind kind;
    const char *source; /* such as "--audit-log-path" */
    const char *path;
    unsigned depth; /* of the files that have led here */
};

struct needs {
    struct arena *arena;
    struct need *first, *last;
};

void needs_add(struct needs *needs, struct need need);
/* An empty path adds nothing. */
void needs_add_path(struct needs *needs, enum need_kind kind, const char *source, const char *path);
/* `flags` is a map as in flags.yaml. */
void needs_of_flags(struct needs *needs, const struct val *flags);
/* The paths in a configuration file, which is that of `file`. */
void needs_of_document(struct needs *needs, const struct need *file, const struct val *document);
/* What a set of shared files names but does not hold. */
void needs_of_set(struct needs *needs, const struct fileset *set);
/* Why the server stays root if `user` cannot meet the need. */
const char *need_explain(struct arena *a, const struct need *need, const char *user);

/* Whether the host's own flags name this port for the server. */
bool privileges_allow_port(struct arena *a, const struct val *flags, uint16_t port);
/* Whether root writes this file of the data directory as the server gives it. */
bool privileges_allow_file(const char *name);

#endif
