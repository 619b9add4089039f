/* runtime_choice.h - which container runtime a host uses.
 *
 * What        A new host gets Pintle's own containerd. One whose containerd is in use for Kubernetes
 *             keeps that. The choice is made once. See docs/decisions/0068-runtime.md.
 * Callers     tools/lib/host/runtime.c gathers the facts, and keeps the choice.
 * Thread      the arena's owner.
 */
#ifndef CONTROLLERS_CLUSTER_RUNTIME_RUNTIME_CHOICE_H
#define CONTROLLERS_CLUSTER_RUNTIME_RUNTIME_CHOICE_H

#include "base/text.h"

enum runtime_kind {
    RUNTIME_NONE,   /* not chosen; the host runs no pods */
    RUNTIME_OWN,    /* `pintle-kube runtime` */
    RUNTIME_SYSTEM, /* the containerd at the usual socket */
    RUNTIME_NAMED,  /* by a flag or a configuration file of the node */
};

/* The system's containerd, running or not. */
struct system_runtime {
    bool is_installed, answers;
    bool has_cri;         /* its configuration does not switch that off */
    bool holds_pods;      /* running or not */
    bool has_served;      /* it has had pods, or has images for Kubernetes */
    const char *settings; /* what an operator has configured, such as "mirrors"; NULL: nothing */
};

struct runtime_facts {
    bool names_socket;      /* the node's flags or configuration */
    enum runtime_kind wish; /* by --runtime */
    enum runtime_kind kept; /* in the data directory */
    bool is_noted;          /* the data directory has the file for that; no earlier release does */
    bool has_joined, has_store;
    struct system_runtime system; /* needed only if runtime_settled gives RUNTIME_NONE */
};

struct runtime_choice {
    enum runtime_kind kind;
    const char *reason; /* a clause for people */
};

/* What follows without a look at the system's containerd; else RUNTIME_NONE. */
struct runtime_choice runtime_settled(const struct runtime_facts *facts);
/* Never RUNTIME_NONE. */
struct runtime_choice runtime_choose(struct arena *a, const struct runtime_facts *facts);

/* "own" and "system"; any other word is RUNTIME_NONE, and any other kind "none". */
enum runtime_kind runtime_kind_of(const char *word);
const char *runtime_kind_name(enum runtime_kind kind);

#endif
