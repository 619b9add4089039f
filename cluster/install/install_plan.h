/* install_plan.h - which files `up` copies from a release archive, and which `reset` removes.
 *
 * What        INSTALL_LIST names each file that `up` has written, with a checksum. A unit or a
 *             kubectl that does not match it belongs to the administrator.
 *             See docs/decisions/0072-systemd.md.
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
/* Its lines are "version VERSION" and "CHECKSUM PATH". During a change a path has two lines. */
#define INSTALL_LIST INSTALL_PREFIX "/lib/pintle-kube/installed-files"

struct install_file {
    struct install_file *next;
    const char *path;
    const char *wanted;  /* the checksum of the archive's file; NULL: it has none */
    const char *present; /* that of the file at `path`; NULL: there is none */
    bool is_loose;       /* that file has the wrong owner or mode */
    const char *source;  /* where the content is; NULL: it is `text` */
    const char *text;
};

struct install_facts {
    const struct install_file *files; /* of the archive, the units, and those of the list */
    const char *list;                 /* its text; "" when there is none */
    const char *version;              /* of this program */
    const char *package;              /* the path of a package's program; NULL: there is none */
    const char *other_kubectl;        /* one that INSTALL_KUBECTL would hide; may be NULL */
    bool has_service;                 /* systemd knows the unit */
    bool is_stale;                    /* the running service's program has been replaced */
    bool may_downgrade;
};

enum install_effect {
    INSTALL_NOTHING,
    INSTALL_QUIET, /* it changes no file that the service uses */
    INSTALL_FIRST,
    INSTALL_UPGRADE,
};

struct install_plan {
    const char *refusal; /* NULL: none */
    enum install_effect effect;
    struct install_file *changes; /* one without `wanted` is removed */
    const char *list_before, *list_during, *list_after;
    const char *const *lines; /* for people: the changes */
    const char *const *notes; /* for people: what is left as it is, and why */
};

/* The paths in the text of INSTALL_LIST, but for those that `up` could not have written. */
const char *const *install_listed_paths(struct arena *a, const char *list);
struct install_plan install_plan(struct arena *a, const struct install_facts *facts);
/* Only `changes` and `notes` are set. No file of the facts is wanted. */
struct install_plan install_plan_removal(struct arena *a, const struct install_facts *facts);

#endif
