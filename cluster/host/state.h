/* state.h - the state of a host as its data directory shows it, and its life-cycle phase.
 *
 *                ┌─► FOUNDING ───────────────────────────┐
 *      EMPTY ────┼─► PLAIN ──────────────────────────────┼─► SERVER
 *                └─► HALF_JOINED ─┬───────────► JOINING ─┘
 *                                 └─► WORKER ─► JOINING
 *
 *      SERVER ─► JOINING       it has lost its store, or has set it aside because the cluster was
 *                              restored on another server
 *      SERVER ─► STORE_LOST    it has lost its store, and there is no other server
 *      any ─► RESTORING ─► SERVER or PLAIN        any ─► RESETTING ─► EMPTY
 *      a host that has joined ◄─► REMOVED, CLONE
 *
 * What        The phase is never stored. It is derived from the files, so it cannot disagree with
 *             them after a crash.
 * Callers     the decisions in cluster read the state; act/state_files.c loads it from the files.
 * Thread      the arena's owner.
 */
#ifndef CLUSTER_HOST_STATE_H
#define CLUSTER_HOST_STATE_H

#include "cluster/restore/history.h"

enum host_phase {
    PHASE_EMPTY,       /* no cluster; a failed first start or join may have left keys */
    PHASE_PLAIN,       /* the data of a plain `server`; `up` has not run here */
    PHASE_HALF_JOINED, /* a join was cut short after the cluster had answered */
    PHASE_FOUNDING,    /* the first server, before its first start */
    PHASE_JOINING,     /* a server that has to get its store from the others */
    PHASE_SERVER,
    PHASE_STORE_LOST, /* a sole server without its store */
    PHASE_WORKER,
    PHASE_REMOVED,   /* the cluster has said that the host's name no longer belongs to it */
    PHASE_CLONE,     /* the directory is a copy of another machine's */
    PHASE_RESTORING, /* a restore was cut short; store, keys and record may not match */
    PHASE_RESETTING, /* a reset was cut short; some files are gone */
};

/* A command that has begun to change the data directory, and has not finished. */
enum host_task {
    TASK_NONE,
    TASK_RESTORE,       /* a restore whose stored note is empty, so its kind is unknown */
    TASK_RESTORE_FILE,  /* from a file; the backup's store may be installed without its keys */
    TASK_RESTORE_STORE, /* a restore from this host's own store */
    TASK_RESTORE_COPY,
    TASK_RESET,
};

/* The host's name and role, as in host.json. */
struct host_identity {
    const struct val *source;
    const char *name; /* of the Node; "": the host has not joined */
    const char *role; /* "server" or "worker" */
};

extern const struct shape_member host_identity_shape[];

/* The parts of the state that can be unreadable independently of each other. */
enum state_file {
    STATE_IDENTITY, /* host.json */
    STATE_RECORD,
    STATE_FLAGS,
    STATE_SERVED,
    STATE_TASK,
    STATE_MACHINE, /* the machine id, and the note that tells a clone from its original */
    STATE_OTHER,   /* keys, certificates, and tests of whether a file exists */
    N_STATE_FILES
};

/* No string is NULL, except in `unread`. */
struct host_state {
    struct host_identity identity;
    const struct cluster_record *record; /* this host's copy; NULL if there is none */
    struct service_note served;
    enum host_task unfinished;

    bool has_store, has_store_folder;
    const char *store_member; /* the member id in the store's log; "": unknown */
    const char *authority;    /* the fingerprint of the CA that the host trusts; "": none */
    bool has_keys;            /* it has the keys that all servers share */
    bool has_served;          /* a server has issued its own certificates here */
    bool has_host_key;
    bool has_credentials; /* a cluster has certified the host key, and sent its CA */
    bool has_flags;
    bool runs_node;    /* according to the saved flags */
    bool node_has_run; /* a node has run since the last cleanup */

    bool is_removed, is_clone;

    /* For each part, the error that kept it from being read, or NULL. A part that could not be read
     * counts as absent. See host_state_salvage. */
    const char *unread[N_STATE_FILES];
};

/* The state of a host whose data directory has no files. */
struct host_state host_state_empty(struct arena *a);
/* The first error in `unread`; NULL if the whole state is known. */
const char *host_unread_error(const struct host_state *state);
bool host_has_joined(const struct host_state *state);
bool host_is_server(const struct host_state *state);
/* Whether pods, mounts or network rules of its node may be on the machine. */
bool host_may_have_pods(const struct host_state *state);
/* Whether this host's copy of the record lists any server other than this host. */
bool host_knows_other_servers(const struct host_state *state);
/* Whether a server has run here, and its store is gone. Starting with an empty store would found a
 * new cluster with the old keys. The nodes would trust that cluster, find no pods in it, and remove
 * all of theirs. */
bool host_has_lost_store(const struct host_state *state);

/* Whether the cluster has removed this host, according to the servers' last answer or to the note
 * that the supervisor has left in the file `served`. */
bool host_was_removed(const struct host_state *state);

enum host_phase host_phase_of(const struct host_state *state);
/* If a restore or reset was cut short, the message that says why no server or node may start.
 * Otherwise NULL. */
const char *host_unfinished_error(const struct host_state *state);

#endif
