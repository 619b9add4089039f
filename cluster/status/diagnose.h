/* diagnose.h - the rules of `status`: from the facts that one host can gather, to a row for each
 * host and a list of faults with their fixes.
 *
 * What        The caller fills `own`, probes the URLs of diagnose_unasked until none is left, reads
 *             the nodes from the server of diagnose_serving, and calls diagnose. A fault's fix is a
 *             list of typed steps, from which its text is made, so that the simulator can carry it
 *             out. See cluster/README.md, "status".
 * Callers     cluster/status/act/inspect.c, the simulator.
 * Thread      the arena's owner.
 * Invariants  A silent server may still be part of a majority. So a restore is advised only when
 *             each server has either answered, or been declared lost by the operator with --gone.
 *             Starting a host is advised only for this host, and only while it is stopped. This
 *             host is never taken to be switched off or lost.
 */
#ifndef CLUSTER_STATUS_DIAGNOSE_H
#define CLUSTER_STATUS_DIAGNOSE_H

#include "cluster/checks/findings.h"
#include "cluster/host/state.h"
#include "cluster/keys/damage.h"
#include "cluster/status/fault_kinds.h"
#include "cluster/status/report.h"

#define DIAGNOSE_PROBES_MAX 96u /* further URLs are not asked */
#define DIAGNOSE_WRITE_MAX_S 10 /* a disk that takes longer for one synced write has stalled */

/* --- facts. A string that is NULL counts as empty. --- */

struct disk_failure {
    enum { DISK_WORKS, DISK_READ_ONLY, DISK_BROKEN, DISK_STALLED } kind;
    const char *path;  /* of a folder on that disk */
    const char *error; /* of DISK_BROKEN */
};

struct own_facts {
    struct disk_failure disk;
    const char *backups;       /* the folder of the scheduled backups; may be NULL */
    const char *data_dir_flag; /* see datadir_flag */
    const struct host_state *state;
    /* The path of its copy of the record, if that can be read but not parsed; else NULL. */
    const char *damaged_record;
    bool runs;       /* the supervisor (`up`) is running */
    const char *url; /* of its server; NULL: none has run here */
    /* Its server's address, if that differs from the one in its copy of the record; else NULL. */
    const char *new_address;
    const char *const *urls; /* further ways to the cluster, such as its endpoint; may be NULL */
    int64_t now_s;           /* since 1970 */
    int64_t node_expiry_s;   /* of the node's certificate; 0: it has none */
    struct host_health health;
    struct key_damage damage;
    /* The host checks' findings, if this host's node does not report; else NULL. */
    const struct findings *findings;
};

/* What further calls have shown about the server of one probe. */
struct server_checks {
    bool store_listens;  /* its peer port is open; tested only if probe_may_await_quorum */
    const char *failing; /* the name of the first check of /readyz that fails */
    const char *failing_reason;
    bool controllers_stall;
    const char *secrets_error; /* why it cannot read the Secrets */
    /* When the probe began and ended, by this host's clock; 0 stands for `now_s`. */
    int64_t asked_s, answered_s;
};

enum node_readiness { NODE_READY, NODE_NOT_READY, NODE_UNHEARD };

struct node_facts {
    const char *name, *version, *address;
    enum node_readiness readiness; /* by its condition Ready */
    const char *message;           /* of that condition */
    const char *pressure;          /* "disk space", "memory" or "process ids" */
    const char *network_problem;
    const char *pod_problem;                       /* a line for each pod */
    const char *host_problem, *host_warning;       /* messages as in findings.h */
    const char *process_problem, *process_warning; /* likewise, from cluster/host/exits.h */
    const char *const *taints;                     /* those that keep pods away (checks_taints) */
    bool is_silent;                                /* it has the taint of quick failover */

    bool has_lease;      /* it has a Lease that this host may read */
    int64_t lease_age_s; /* by the servers' clocks */
    int64_t lease_life_s;
    /* How far the node's clock is ahead of the server that stored the last renewal. */
    int64_t clock_ahead_s;
};

/* Whether the node's Lease has expired. That shows a dead node sooner than its Ready condition,
 * which stays true for a while after the last heartbeat, and indefinitely if the controllers cannot
 * write. */
static inline bool node_is_overdue(const struct node_facts *node)
{
    return node->has_lease && node->lease_age_s > node->lease_life_s;
}

struct service_facts {
    /* The API's cluster IP and port, if the built-in kube-proxy is off and this host cannot
     * connect there. */
    const char *unreachable;
    /* The first Service that another load balancer has taken from the built-in one. */
    const char *yielded;
    size_t n_yielded;
};

/* An APIService whose server does not answer. */
struct api_facts {
    const char *name;
    const char *service; /* NAMESPACE/NAME */
    const char *message; /* of its condition Available */
    bool lacks_service;
};

/* A folder on a node, of the built-in local storage. */
struct volume_facts {
    const char *name, *node, *path;
    const char *namespace, *claim; /* `claim` is NULL unless the volume is bound */
    bool lacks_node, lacks_folder;
    bool is_kept; /* its node still keeps data of that name among the deleted volumes */
    struct volume_facts *next;
};

struct cluster_facts {
    struct own_facts own;
    const char *const *gone; /* hosts that the operator knows to be lost for good; may be NULL */

    /* What could not be checked, each with the reason; may be NULL. */
    const char *const *unchecked;

    struct server_probe probes[DIAGNOSE_PROBES_MAX];
    struct server_checks checks[DIAGNOSE_PROBES_MAX];
    size_t n_probes;

    /* From the server of diagnose_serving. */
    const char *nodes_error;
    const struct node_facts *nodes;
    size_t n_nodes;
    bool dns_is_unserved;      /* pods ask a Service kube-dns that has no ready endpoint */
    const char *lease_refusal; /* why a trial renewal of an overdue Lease has failed */
    const char *lease_webhook; /* the webhook configuration that has refused it, as KIND/NAME */
    struct service_facts services;
    const struct volume_facts *volumes;
    const struct api_facts *unavailable_apis;
    size_t n_unavailable_apis;
};

/* --- results --- */

enum fix_kind {
    FIX_NONE,

    /* Commands, on each of `hosts`. */
    FIX_STATUS,      /* run `status` there, and follow its advice */
    FIX_STATUS_GONE, /* the same, with --gone `names` */
    FIX_UP,
    FIX_STOP, /* the service */
    FIX_RESTART,
    FIX_RESET,
    FIX_RESET_FORCE,
    /* Join with a token from the server in `names` (NULL: any server), and with `text` as --name if
     * it is set. */
    FIX_JOIN_SERVER,
    FIX_JOIN_WORKER,
    FIX_REMOVE,  /* remove the host in `names` */
    FIX_RESTORE, /* restore from the host's own store, with --gone `names` */
    FIX_RESTORE_FORCE,
    FIX_RESTORE_FILE,  /* restore the newest backup, with --gone `names` */
    FIX_RESTORE_AGAIN, /* repeat the restore that was interrupted */
    FIX_SET_CLOCK,
    FIX_COMMAND, /* run `text`, which changes neither membership nor history */

    /* Things that the operator has to do by hand. */
    FIX_WAIT,       /* until `text` */
    FIX_BRING_BACK, /* switch `hosts` on, and repair the network between them and this host */
    FIX_CONNECT,    /* let `hosts` reach each other's peer port, which `text` names */
    FIX_MOUNT,      /* the volume of the store, at the path `text` */
    FIX_MOVE_STORE, /* move the store at `text` onto its unmounted volume, and mount that */
    FIX_FREE_DISK,  /* of the path `text` */
    FIX_ACT,        /* do what `text` says on `hosts`; no command of Pintle does it */
};

struct fix {
    enum fix_kind kind;
    const char *const *hosts; /* NULL: a host of the operator's choice; for a join, a new one */
    const char *const *names;
    const char *text;
    const char *data_dir_flag; /* as in own_facts, if only this host is to act; else NULL */
};

#define FIX_STEPS_MAX 3u

struct fault {
    enum fault_kind kind;
    const char *host; /* "": the whole cluster */
    const char *text;
    struct fix steps[FIX_STEPS_MAX]; /* in order, up to FIX_NONE */
    /* What to do in place of the steps if something that they need is lost for good. That is a
     * volume, or a host that was destroyed, was reset or has joined another cluster. FIX_NONE: the
     * steps always apply. */
    struct fix if_gone;
    /* The condition for `if_gone`, if it is a different one; else NULL. */
    const char *if_gone_means;
    /* An optional alternative to the steps, for another goal or another situation. */
    struct fix instead;
    /* When to choose `instead`, as in "to keep ..." or "if it has moved". */
    const char *instead_for;
    /* The outcome of the steps, if the operator has to choose between it and that of `instead`;
     * else NULL. */
    const char *steps_for;
};

enum store_role {
    STORE_NONE,    /* a worker */
    STORE_UNKNOWN, /* no answer, or one that does not show the role */
    /* Nothing listens on its ports, or it is this host and is stopped. */
    STORE_DOWN,
    STORE_WAITING, /* it runs, but waits for a quorum before it opens its API port */
    STORE_NO_LEADER,
    STORE_SPLIT, /* it belongs to another history, because one side was restored */
    STORE_LEARNER,
    STORE_VOTER,
    STORE_LEADER,
};

struct host_row {
    const char *name;
    enum store_role store;
    const struct server_entry *entry;   /* NULL for a worker, as are the next three fields */
    const struct server_probe *probe;   /* NULL also if the server has no URL */
    const struct server_checks *checks; /* NULL if `probe` is */
    const struct server_report *report; /* NULL unless this member has answered, in this history */
    const struct node_facts *node;      /* NULL: it has none, or the nodes are unknown */
    const char *node_state;             /* "Ready", "NotReady" or "unknown"; NULL: it has no Node */
};

enum quorum { QUORUM_UNKNOWN, QUORUM_NO, QUORUM_YES };

/* Something that may be intended or may be a mistake, and so is not reported as a fault. */
struct warning {
    const char *host; /* "": the whole cluster */
    const char *text, *fix;
    struct warning *next;
};

struct diagnosis {
    /* The newest record of a history that this host may follow; or NULL. */
    const struct cluster_record *record;
    enum quorum quorum;
    size_t n_voters, n_voters_up; /* 0 unless a server has answered */
    struct host_row *hosts;       /* the servers come first */
    size_t n_hosts, n_servers;
    struct fault *faults; /* causes come before their effects */
    size_t n_faults;
    struct warning *warnings;
    const char *const *unchecked;       /* as in the facts, with what the reports leave open */
    const struct bucket_report *bucket; /* of the best informed server; NULL: none knows one */
};

/* Whether `status` may call the servers from this host. It may not after an interrupted join or
 * reset, which can leave the host with only some of its credentials. */
bool diagnose_may_call(const struct host_state *state);
/* Returns the URLs that have yet to be probed, ending with NULL. Call it again after probing them,
 * because an answer can name further servers. */
const char *const *diagnose_unasked(struct arena *a, const struct cluster_facts *facts);
/* Returns a server that has a leader and belongs to the history that this host is in or would
 * follow. Returns NULL if there is none. */
const struct server_probe *diagnose_serving(struct arena *a, const struct cluster_facts *facts);
/* The result borrows `facts`. */
struct diagnosis diagnose(struct arena *a, const struct cluster_facts *facts);

bool diagnosis_lists(const struct diagnosis *diagnosis, const char *host);

/* Such as "disk-full". */
const char *fault_kind_name(enum fault_kind kind);
const char *store_role_name(enum store_role role);
/* The fix as text, without the final full stop. Each command is in backquotes and is followed by
 * "on HOSTS", so that tests can extract and run it. */
const char *fault_fix_text(struct arena *a, const struct fault *fault);

#endif
