/* privileges.h - decides whether a server can give up root, and what its parent then does for it.
 *
 * What        The server's flags, and the configuration files that they name, lead to a list of
 *             needs: paths outside the server's own folders, each with the access that it requires.
 *             If the unprivileged user cannot meet one of them, the server stays root. See
 *             cluster/README.md, "Giving up root".
 * Callers     cluster/system.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_PRIVILEGES_H
#define CLUSTER_HOST_PRIVILEGES_H

#include "cluster/settings/fileset.h"

#define PRIVILEGES_FLAG "server-as-root"

enum need_kind {
    NEED_READ,
    NEED_READ_IF_THERE, /* the file may be absent, like that of an unused kubeconfig context */
    NEED_LOG,           /* append to it, and rotate it */
    NEED_FOLDER,
    NEED_SOCKET,
    NEED_PROGRAM, /* a program to run; its own needs are unknown, so it counts as needing root */
    NEED_ROOT,    /* root is needed outright, and `path` holds the reason */
};

struct need {
    struct need *next;
    enum need_kind kind;
    const char *source; /* the flag that causes the need, such as "--audit-log-path" */
    const char *path;
    unsigned depth; /* how many files lie between that flag and this path */
};

struct needs {
    struct arena *arena;
    struct need *first, *last;
};

void needs_add(struct needs *needs, struct need need);
/* An empty path adds nothing. */
void needs_add_path(struct needs *needs, enum need_kind kind, const char *source, const char *path);
/* Add the needs of the server's flags. `flags` is a map as in flags.yaml. */
void needs_of_flags(struct needs *needs, const struct val *flags);
/* Add the paths that a configuration file names. `document` is the parsed content of `file`. */
void needs_of_document(struct needs *needs, const struct need *file, const struct val *document);
/* Add the paths that the servers' shared settings name outside the set of shared files itself. */
void needs_of_set(struct needs *needs, const struct fileset *set);
/* The message that says why the server stays root if `user` cannot meet the need. */
const char *need_explain(struct arena *a, const struct need *need, const char *user);

/* Whether root may bind this port for an unprivileged server. It may only if the host's own flags
 * name the port. */
bool privileges_allow_port(struct arena *a, const struct val *flags, uint16_t port);
/* Whether root may write this file of the data directory for an unprivileged server, with whatever
 * content the server gives. */
bool privileges_allow_file(const char *name);

#endif
