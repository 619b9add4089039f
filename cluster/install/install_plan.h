/* install_plan.h - which files `up` copies from a release archive, and which `reset` removes.
 *
 * What        INSTALL_LIST names each file that `up` has written, with a checksum. A systemd unit
 *             or a kubectl that does not match its checksum belongs to the administrator, and is
 *             left alone. See cluster/README.md, "Installation".
 * Callers     cluster/system/install.c gathers the facts and does the plan.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_INSTALL_INSTALL_PLAN_H
#define CLUSTER_INSTALL_INSTALL_PLAN_H

#include "base/text.h"

#define INSTALL_PREFIX "/usr/local"
#define INSTALL_PROGRAM INSTALL_PREFIX "/bin/pintle-kube"
#define INSTALL_KUBECTL INSTALL_PREFIX "/bin/kubectl"
#define INSTALL_UNITS "/etc/systemd/system"
/* Its lines are "version VERSION" and "CHECKSUM PATH". While files are being replaced, a path has
 * two lines, so that both its old and its new content count as ours after a crash. */
#define INSTALL_LIST INSTALL_PREFIX "/lib/pintle-kube/installed-files"

struct install_file {
    struct install_file *next;
    const char *path;
    const char *wanted;  /* the checksum of the archive's file; NULL if the archive lacks it */
    const char *present; /* the checksum of the file at `path`; NULL if there is none */
    bool is_loose;       /* the file at `path` has the wrong owner or mode */
    const char *source;  /* the path to copy from; if it is NULL, the content is `text` */
    const char *text;
};

struct install_facts {
    const struct install_file *files; /* the archive's files, the units, and those in the list */
    const char *list;                 /* the content of INSTALL_LIST; "" when there is none */
    const char *version;              /* of this program */
    const char *package;              /* a pintle-kube that a package has installed; or NULL */
    const char *other_kubectl;        /* one that INSTALL_KUBECTL would hide; may be NULL */
    bool has_service;                 /* systemd knows the unit */
    bool is_stale;                    /* the running service's program has been replaced */
    bool may_downgrade;
};

enum install_effect {
    INSTALL_NOTHING,
    INSTALL_QUIET, /* files change, but none that the service uses */
    INSTALL_FIRST,
    INSTALL_UPGRADE,
};

struct install_plan {
    const char *refusal; /* NULL: none */
    enum install_effect effect;
    struct install_file *changes; /* the files to write; one without `wanted` is removed */
    const char *list_before, *list_during, *list_after;
    const char *const *lines; /* for people: the changes */
    const char *const *notes; /* for people: what is left as it is, and why */
};

/* The paths in the content of INSTALL_LIST, except those in places where `up` never writes. */
const char *const *install_listed_paths(struct arena *a, const char *list);
struct install_plan install_plan(struct arena *a, const struct install_facts *facts);
/* The plan for `reset`. No file in the facts may have `wanted`. Only `changes` and `notes` are
 * set. */
struct install_plan install_plan_removal(struct arena *a, const struct install_facts *facts);

#endif
